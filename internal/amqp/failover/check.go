package failover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/net/socket"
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
		addresses, err := hop.Addresses()
		if err != nil { // The earlier addresses stay listed, since their connections go on.
			continue
		}
		failed, unused := t.beginChecks(hop.Name, addresses)
		for _, o := range failed {
			checks.Go(func() { t.checkAddress(ctx, hop.Name, o, amqp.ProbeWithin) })
		}
		for _, o := range unused {
			checks.Go(func() { t.checkAddress(ctx, hop.Name, o, connect) })
		}
	}
	t.mu.Lock()
	t.isChecking = false // A slow address must not delay the next checks of the others.
	t.mu.Unlock()
	checks.Wait()
}

// addressCheck returns an error unless an address answers within a time.
type addressCheck func(context.Context, amqp.DialOptions, time.Duration) error

// checkAddress gives a check the time of a dial, and records its result unless a dial has a newer one.
func (t *Tracker) checkAddress(ctx context.Context, hop string, o amqp.DialOptions, try addressCheck) {
	began := time.Now()
	_, err := o.LookUp(ctx)
	if err == nil {
		limit := DialTimeout(&o)
		err = try(ctx, o, min(limit, cmp.Or(t.options.CheckTimeout, limit)))
	}
	var isOutdated bool
	t.update(hop, o.Address, func(a *address) {
		a.isChecking = false
		isOutdated = a.dialledAt.After(began)
	})
	if ctx.Err() == nil && !isOutdated {
		t.setFailure(hop, o.Address, err)
	}
}

// hangsUpWithin is how long a TCP proxy may take to hang up if nothing listens behind it.
const hangsUpWithin = time.Second

// connect checks an address without sending a byte of AMQP, since brokers log a handshake that is
// not finished.
func connect(ctx context.Context, o amqp.DialOptions, limit time.Duration) error {
	dialling, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	nc, err := amqp.DialTransport(dialling, o)
	if err != nil {
		return err
	}
	defer nc.Close()
	nc.SetReadDeadline(time.Now().Add(hangsUpWithin))
	stop := context.AfterFunc(ctx, func() { socket.Lowest(nc).Close() })
	defer stop()
	if _, err := nc.Read(make([]byte, 1)); amqp.IsHangUp(err) {
		return errors.New("it accepts connections, and hangs up at once")
	}
	return nil
}

// watchFor is how long a call of Watch lasts.
const watchFor = 3 * checkEvery

// Watch has a hop checked for the next 15 s, even if it has only one address and that has not failed.
func (t *Tracker) Watch(hop string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.hops[hop]; h != nil {
		h.watchedAt = time.Now()
	}
}

// Add is Watch for a hop that may never have been dialled. A new hop is checked at the next Tick.
func (t *Tracker) Add(hop Hop) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.hops[hop.Name]
	if h == nil {
		h = &trackedHop{addresses: map[string]*address{}}
		t.hops[hop.Name] = h
	}
	h.Hop = hop
	h.watchedAt = time.Now()
}

// beginChecks applies a hop's present settings. It returns the addresses that have failed, and, if the
// hop has several or is watched, those whose health no connection shows. The caller checks them.
func (t *Tracker) beginChecks(hop string, addresses []amqp.DialOptions) (failed, unused []amqp.DialOptions) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.hops[hop]
	if h == nil {
		return nil, nil
	}
	h.list(addresses)
	checksUnused := len(addresses) > 1 || time.Since(h.watchedAt) < watchFor
	for _, o := range addresses {
		switch a := h.at(o.Address); {
		case a.isChecking || a.dials > 0 || time.Since(a.dialledAt) < checkEvery:
		case a.failure != nil:
			a.isChecking = true
			failed = append(failed, o)
		case checksUnused && !a.isInUse():
			a.isChecking = true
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
