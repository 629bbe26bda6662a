package canary

import (
	"context"

	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// check is one run of Options.Check. It has a goroutine of its own, since the routes are read meanwhile.
// A nil check has not begun.
type check struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done is closed
}

func startCheck(run func(context.Context) error) *check {
	ctx, cancel := context.WithCancel(context.Background())
	c := &check{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		c.err = run(ctx)
	}()
	return c
}

func (c *check) isDone() bool { return wake.IsClosed(c.done) }

func (c *check) hasPassed() bool { return c.isDone() && c.err == nil }

func (c *check) failure() error {
	if c == nil || !c.isDone() {
		return nil
	}
	return c.err
}

func (c *check) stop() {
	if c != nil {
		c.cancel()
		<-c.done
	}
}
