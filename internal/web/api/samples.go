package api

import (
	"net/http"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// listSamples responds with the samples of the last hour, or the samples after the time in the
// parameter since. It appends a fresh sample.
func (c *call) listSamples() error {
	all := c.node.Samples()
	if text := c.text("since"); text != "" {
		since, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return admin.Refuse(http.StatusBadRequest, "since is %.100q: give a time such as 2030-01-31T12:00:00Z", text)
		}
		all = slices.DeleteFunc(all, func(s dataplane.Sample) bool { return !s.Time.After(since) })
	}
	return c.reply(http.StatusOK, append(all, c.node.Sample()))
}
