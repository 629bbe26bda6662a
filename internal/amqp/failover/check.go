package failover

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// checkEvery is the pause between two checks of a hop. An address that was dialled within that time
// needs no check, so its return is noticed within twice that time.
const checkEvery = 5 * time.Second

// Tick starts the checks that are due. Call it at least once a second. start runs a function in a
// goroutine, which ends soon after ctx does.
func (t *Tracker) Tick(ctx context.Context, start func(func()) bool) {
	t.mu.Lock()
	isDue := len(t.hops) > 0 && !t.isChecking && time.Since(t.checkedAt) >= time.Second
	if isDue {
		t.isChecking = true
		t.checkedAt = time.Now()
	}
	t.mu.Unlock()
	if isDue {
		start(func() { t.check(ctx) })
	}
}

func (t *Tracker) takeDueHops() (due []Hop) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.hops {
		if time.Until(h.checkAt) <= 0 {
			h.checkAt = time.Now().Add(checkEvery)
			due = append(due, h.Hop)
		}
	}
	return due
}

func (t *Tracker) check(ctx context.Context) {
	t.forgetUnwanted()
	var checks sync.WaitGroup
	for _, hop := range t.takeDueHops() {
		addresses, _ := hop.Addresses() // After an error there is none to check.
		failed, unused := t.toCheck(hop.Name, addresses)
		run := func(o amqp.DialOptions, try func(context.Context, amqp.DialOptions) error) {
			_, err := o.LookUp(ctx)
			if err == nil {
				err = try(ctx, o)
			}
			if ctx.Err() != nil {
				return
			}
			hasRecovered := t.setFailure(hop.Name, o.Address, err)
			if hasRecovered {
				t.options.Cleared(hop.Name)
			}
		}
		for _, o := range failed {
			checks.Go(func() { run(o, amqp.Probe) })
		}
		for _, o := range unused {
			checks.Go(func() { run(o, connect) })
		}
	}
	checks.Wait()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isChecking = false
}

// connect checks an address without sending a byte of AMQP, since brokers log a handshake that is
// not finished.
func connect(ctx context.Context, o amqp.DialOptions) error {
	ctx, cancel := context.WithTimeout(ctx, silence.TryFor)
	defer cancel()
	nc, err := amqp.DialTransport(ctx, o)
	if err == nil {
		nc.Close()
	}
	return err
}

// toCheck applies a hop's present settings. It returns the addresses that have failed, and, if the
// hop has several, those whose health no connection shows.
func (t *Tracker) toCheck(hop string, addresses []amqp.DialOptions) (failed, unused []amqp.DialOptions) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.hops[hop]
	if h == nil {
		return nil, nil
	}
	h.list(addresses)
	for _, o := range addresses {
		switch a := h.at(o.Address); {
		case a.dials > 0 || time.Since(a.dialledAt) < checkEvery:
		case a.failure != nil:
			failed = append(failed, o)
		case a.connections == a.relayed && len(addresses) > 1:
			unused = append(unused, o)
		}
	}
	return failed, unused
}

// isUnused reports whether the hop has no connection, and has not been dialled lately.
func (h *trackedHop) isUnused() bool {
	for _, a := range h.addresses {
		if a.load() > 0 || time.Since(a.dialledAt) < checkEvery {
			return false
		}
	}
	return true
}

// forgetUnwanted drops the unused hops that the owner no longer needs. It does not wait until their
// checks are due, so that the outage of a hop ends soon after its last route is deleted.
func (t *Tracker) forgetUnwanted() {
	var names []string
	t.mu.Lock()
	for name, h := range t.hops {
		if h.isUnused() {
			names = append(names, name)
		}
	}
	t.mu.Unlock()
	if len(names) == 0 || t.options.Wanted == nil {
		return
	}
	isWanted := t.options.Wanted(names)
	t.mu.Lock()
	names = slices.DeleteFunc(names, func(name string) bool { return isWanted[name] || !t.hops[name].isUnused() })
	for _, name := range names {
		delete(t.hops, name)
	}
	t.mu.Unlock()
	for _, name := range names {
		t.options.Cleared(name)
	}
}
