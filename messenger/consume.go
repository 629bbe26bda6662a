package messenger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// ConsumeOptions configures [Messenger.Consume]. Nil and the zero value are usable.
type ConsumeOptions struct {
	// SubscribeOptions configures the subscription. Its default Prefetch is at least Workers.
	SubscribeOptions

	// Workers is how many handlers may run at once. Zero means one, which keeps the order.
	Workers int
}

const (
	// A worker's pause after an error doubles between these.
	firstErrorPause = 100 * time.Millisecond
	lastErrorPause  = 5 * time.Second

	// drainWait is how long a peer gets to confirm that it has stopped sending.
	drainWait = 2 * time.Second
)

// Consume subscribes to an address as [Messenger.Subscribe] does, and calls handler for each message
// until ctx ends. These messages never appear in [Messenger.Get].
//
// Unless the handler has settled or forwarded the delivery, nil accepts it, and an error returns it
// to its sender as a failed attempt. The worker pauses before that, for 100 ms at first and for up
// to 5 s while its errors last. Reject a message that can never succeed.
//
// When ctx ends, running handlers finish: their context has the values of ctx, and is never
// cancelled. Pre-settled messages that have come are still handled, and the other prefetched ones
// are released. Forwarded deliveries get up to [Options.DeliveryTimeout] for their outcomes. Consume
// then returns nil. If the subscription cannot be made or ends for good, it returns the reason.
func (m *Messenger) Consume(ctx context.Context, address string, o *ConsumeOptions, handler func(context.Context, *Delivery) error) error {
	options := *cmp.Or(o, &ConsumeOptions{})
	if options.Workers < 0 || handler == nil {
		return errors.New("consume: Workers may not be negative, and the handler may not be nil")
	}
	if options.Prefetch <= 0 {
		options.Prefetch = max(m.options.Prefetch, options.Workers)
	}
	s, err := m.newSubscription(address, options.SubscribeOptions)
	if err != nil {
		return fmt.Errorf("consume: %w", err)
	}
	s.inbox = newInbox()
	c := &consumer{sub: s, handler: handler, handlerContext: context.WithoutCancel(ctx), workers: max(options.Workers, 1)}
	err = s.start(ctx)
	if err == nil {
		err = c.run(ctx)
	} else if ctx.Err() != nil {
		err = nil
	}
	c.handleRest()
	if err != nil {
		return fmt.Errorf("consume: %w", err)
	}
	return nil
}

// consumer is one call of Consume.
type consumer struct {
	sub            *Subscription
	handler        func(context.Context, *Delivery) error
	handlerContext context.Context
	workers        int

	presettled []*Delivery // taken from the inbox, and still to be handled
}

// run handles messages until ctx or the subscription ends, and then closes the subscription.
func (c *consumer) run(ctx context.Context) (err error) {
	s := c.sub
	defer s.Close(ctx)
	working, stop := context.WithCancel(ctx)
	var workers sync.WaitGroup
	for range c.workers {
		workers.Go(func() { c.work(working) })
	}
	select {
	case <-ctx.Done():
	case <-s.done:
		err = s.Err()
	}
	stop()
	// Without the drain, released messages would come again, and pre-settled ones be lost in transit.
	links := s.drain()
	s.await(links, (*inlink).isDrained, drainWait)
	c.releasePrefetched()
	workers.Wait()
	c.releasePrefetched()
	s.await(links, (*inlink).isSettled, s.messenger.options.DeliveryTimeout)
	return err
}

func (c *consumer) work(ctx context.Context) {
	pause := firstErrorPause
	for {
		d, err := c.sub.inbox.get(ctx)
		if err != nil {
			return
		}
		// Settling fails only if the handler has done it, or if the sender has the message back.
		if err := c.handle(d); err == nil {
			d.Accept()
			pause = firstErrorPause
			continue
		}
		if d.needsOutcome() {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
			pause = min(2*pause, lastErrorPause)
		}
		// If the sender has settled the delivery meanwhile, this only returns its credit.
		d.Modify(Modification{DeliveryFailed: true})
	}
}

func (c *consumer) handle(d *Delivery) error {
	err := c.handler(c.handlerContext, d)
	if err != nil {
		c.sub.messenger.log.Warn("handler failed", "address", routetable.MaskUserinfo(c.sub.lookup.address), "error", err)
	}
	return err
}

// releasePrefetched empties the inbox, and keeps the messages that their sender has forgotten.
func (c *consumer) releasePrefetched() {
	for _, d := range c.sub.inbox.takeAll() {
		d.Release()
		if d.Settled() {
			c.presettled = append(c.presettled, d)
		}
	}
}

// handleRest handles the pre-settled messages of the closed subscription.
func (c *consumer) handleRest() {
	c.releasePrefetched()
	rest := make(chan *Delivery)
	var workers sync.WaitGroup
	for range c.workers {
		workers.Go(func() {
			for d := range rest {
				c.handle(d)
			}
		})
	}
	for _, d := range c.presettled {
		if err := d.open(); err == nil {
			rest <- d
		}
	}
	close(rest)
	workers.Wait()
}

// drain asks the peers to stop sending, and returns the subscription's links, which no longer change.
func (s *Subscription) drain() []*subLink {
	s.following.Lock()
	defer s.following.Unlock()
	s.isDraining.Store(true)
	for _, l := range s.links {
		l.endpoint.mu.Lock()
		if in := l.receiver; in != nil && in.link.Credit() > 0 {
			in.link.Drain()
		}
		l.endpoint.unlock()
	}
	return s.links
}

// await returns when each link of a draining subscription passes a test or has ended, or after limit.
func (s *Subscription) await(links []*subLink, passes func(*inlink) bool, limit time.Duration) {
	isAwaited := func(l *subLink) bool {
		l.endpoint.mu.Lock()
		defer l.endpoint.mu.Unlock()
		return l.receiver != nil && !passes(l.receiver)
	}
	timeout := time.After(limit)
	for slices.ContainsFunc(links, isAwaited) {
		select {
		case <-s.progress:
		case <-timeout:
			return
		}
	}
}

func (l *inlink) isDraining() bool { return l.sub != nil && l.sub.sub.isDraining.Load() }
func (l *inlink) isDrained() bool  { return l.link.Credit() == 0 && l.parts == nil }
func (l *inlink) isSettled() bool  { return l.received == l.finished }

// reportProgress makes await test the link again.
func (l *inlink) reportProgress() {
	if l.isDraining() {
		notify(l.sub.sub.progress)
	}
}
