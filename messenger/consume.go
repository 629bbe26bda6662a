package messenger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/routetable"
)

// ConsumeOptions configures [Messenger.Consume]. Nil and the zero value are usable.
type ConsumeOptions struct {
	// SubscribeOptions configures the subscription. If neither it nor [Options] sets a Prefetch,
	// Consume takes up to 100 messages ahead, or Workers. At a queue, and as a competing consumer at
	// a router, it begins with one for each worker, and takes more only while handlers are quick.
	SubscribeOptions

	// Workers is how many handlers may run at once. Zero means one. Later messages pass one whose
	// handler has failed, so a strict order needs one worker and a Prefetch of 1.
	Workers int
}

// drainWait is how long a peer gets to confirm that it has stopped sending.
const drainWait = 2 * time.Second

// Consume subscribes to an address as [Messenger.Subscribe] does, and calls handler for each message
// until ctx ends. These messages never appear in [Messenger.Get].
//
// Unless the handler has settled or forwarded the delivery, nil accepts it, and an error returns it
// to its sender as a failed attempt. The delivery waits before that, for 100 ms at first and longer
// while errors last, and the worker goes on with other messages. Reject a message that can never
// succeed. A stream does not repeat a message, so its handler must retry by itself.
//
// When ctx ends, running handlers finish: their context has the values of ctx, and is never
// cancelled. Pre-settled messages that have come are still handled, and the other prefetched ones
// are released, as are the failed ones that still wait and those that Forward keeps. Other forwarded
// deliveries get up to [Options.DeliveryTimeout] for their outcomes. Consume then returns nil. If the
// subscription cannot be made or ends for good, it returns the reason.
func (m *Messenger) Consume(ctx context.Context, address string, o *ConsumeOptions, handler func(context.Context, *Delivery) error) error {
	options := *cmp.Or(o, &ConsumeOptions{})
	if options.Workers < 0 || handler == nil {
		return errors.New("consume: Workers may not be negative, and the handler may not be nil")
	}
	hasPrefetch := options.Prefetch > 0 || m.hasPrefetch
	if options.Prefetch <= 0 {
		options.Prefetch = max(m.options.Prefetch, options.Workers)
	}
	s, err := m.newSubscription(address, options.SubscribeOptions)
	if err != nil {
		return fmt.Errorf("consume: %w", err)
	}
	s.inbox = newInbox()
	c := &consumer{sub: s, handler: handler, handlerContext: context.WithoutCancel(ctx), workers: max(options.Workers, 1)}
	c.failed.workers = c.workers
	if !hasPrefetch {
		s.firstWindow = c.workers
	}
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

	failed     failedJobs
	presettled []*Delivery // taken from the inbox, and still to be handled
}

// run handles messages until ctx or the subscription ends, and then closes the subscription.
func (c *consumer) run(ctx context.Context) (err error) {
	s := c.sub
	defer s.Close(ctx)
	working, stop := context.WithCancel(ctx)
	pausing, endPauses := context.WithCancel(c.handlerContext)
	var workers sync.WaitGroup
	for range c.workers {
		workers.Go(func() { c.work(working, pausing) })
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
	endPauses()
	for _, l := range links {
		l.releaseKept()
	}
	c.releasePrefetched()
	workers.Wait()
	c.failed.waiting.Wait()
	c.releasePrefetched()
	s.await(links, (*inlink).isSettled, s.messenger.options.DeliveryTimeout)
	return err
}

// work handles messages until working ends. Failed deliveries wait at most until pausing ends.
func (c *consumer) work(working, pausing context.Context) {
	pause := firstErrorPause
	for {
		d, err := c.sub.inbox.get(working)
		if err != nil {
			return
		}
		began := time.Since(c.sub.began) // This reads one clock, and time.Now reads two.
		err = c.handle(d)
		took := time.Since(c.sub.began) - began
		mustReturn := d.endHandling(took, err)
		switch {
		case mustReturn && !d.link.readsInPlace:
			c.failed.add(pausing, d, took)
		case mustReturn, errors.Is(err, ErrClosed):
			// Going on would skip a stream's messages, or let a closed messenger's Forward release
			// the same ones without end.
			wake.After(working.Done(), pause)
			pause = min(2*pause, lastErrorPause)
			d.Modify(Modification{DeliveryFailed: true})
		case err == nil:
			c.failed.noteSuccess()
			pause = firstErrorPause
		}
	}
}

// endHandling accepts the delivery if that is due, and updates its link's credit. It reports whether
// the delivery has failed and still needs its outcome.
func (d *Delivery) endHandling(took time.Duration, handlerErr error) (mustReturn bool) {
	l := d.link
	l.conn.transport.Lock()
	defer l.release()
	l.resizeWindow(took)
	hasFailed := handlerErr != nil || d.hadInvalidOutcome
	if d.incoming != nil && (hasFailed || d.isForwarded) {
		d.setAside()
	} else {
		_ = d.settleLocked(&wire.State{Kind: wire.Accepted}) // If it is settled or lost, this sends nothing.
	}
	l.grant()
	if !d.settled { // A stop would not wait for pre-settled messages that used withdrawn credit.
		l.withdrawSurplus()
	}
	return d.incoming != nil && !d.isForwarded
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
		wake.Signal(l.sub.sub.progress)
	}
}
