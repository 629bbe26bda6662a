package api

import (
	"context"
	"time"
)

// answerGrace is how long writing a response may continue after the caller's token has expired.
const answerGrace = 5 * time.Second

// endAtExpiry makes a call end when the token of its caller expires, if there is one.
func (c *call) endAtExpiry() (release func()) {
	if c.account == nil || !c.account.HasToken() {
		return func() {}
	}
	c.expires = c.account.Expires
	ctx, cancel := context.WithDeadline(c.request.Context(), c.expires)
	c.request = c.request.WithContext(ctx)
	return cancel
}

// transferDeadline returns the deadline for transferring one part of a request or a response. It is
// at most grace after the caller's token expires.
func (c *call) transferDeadline(grace time.Duration) time.Time {
	deadline := time.Now().Add(transferTimeout)
	if last := c.expires.Add(grace); !c.expires.IsZero() && last.Before(deadline) {
		return last
	}
	return deadline
}
