package dataplane

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// A peer has one goroutine while it is needed. It dials the hop's addresses in turn, waits for the
// end of the connection, and starts again after a pause that grows from 100 ms to 5 s:
//
//	ensureConnected  starts the goroutine
//	  redial         repeats serveOnce for as long as isNeeded
//	    connect      tries each address
//	      connectBy  dials one, and returns when its connection has ended
//
// While a connection to a failover address lasts, connectBy checks whether the first address is back.

// ensureConnected keeps the peer connected while it is needed, unless the other end dials. The caller
// holds the lock.
func (p *peer) ensureConnected() {
	mayDial := p.neighbour == nil || (p.neighbour.Dial != nil && p.leaving == 0)
	if mayDial && !p.running {
		p.lastUse = now()
		p.dialBegan = p.lastUse
		p.running = p.node.start(func() { p.node.hops.redial(p.node.ctx, 5*time.Second, p.wake, p.serveOnce) })
	}
}

// hurryRedial ends the pause before the next dial, at most once a second. Any goroutine may call it.
func (p *peer) hurryRedial() {
	if at := now(); at-p.wokenAt.Load() >= int64(time.Second) {
		p.wokenAt.Store(at)
		wake.Signal(p.wake)
	}
}

// serveOnce dials the peer, and returns when the connection has ended. It reports whether the peer is
// still needed.
func (p *peer) serveOnce(retry *backoff.Backoff) (again bool) {
	started := time.Now()
	var opened bool
	var err error
	if p.neighbour != nil {
		opened, err = p.connectBy(p.node.ctx, []amqp.DialOptions{{Open: p.neighbour.Dial, Engine: p.node.engineConfig()}}, 0, func(error) {})
	} else {
		opened, err = p.connect(p.node.ctx, p.ownContainerID())
	}
	wasDown := p.markDown(p.outageAfter(opened, err))

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.recovery.redial || time.Since(started) > stableAfter {
		retry.Reset()
	}
	if p.isHub() { // The hub waits only a few seconds for its sites.
		retry.Max = time.Second
	}
	p.failure = quarantine.RefusalOf(err)
	p.dialBegan = now()
	p.recovery.redial = false
	if !p.isNeeded() {
		p.running = false
		p.silence.verdict = silence.Verdict{}
		// After a refusal, the next copy triggers a new dial.
		p.down.Store(p.isUnreachable())
		return false
	}
	level := slog.LevelDebug // An outage gets only one warning.
	if (opened && !retry.Failing()) || !wasDown {
		level = slog.LevelWarn
	}
	p.node.log.Log(p.node.ctx, level, "hop unreachable", "hop", p.endpoint.Text, "reason", reasonOf(err))
	return true
}

// outageAfter says what the end of a connection, or a failed dial, shows about the hop.
func (p *peer) outageAfter(opened bool, err error) outage {
	switch {
	case quarantine.IsSilence(err) && p.settings().IdleTimeout > 0:
		return hopIsSilent
	case !opened && p.isHop() && p.node.ctx.Err() == nil:
		return hopIsUnreachable
	}
	return hopIsInterrupted
}

// markDown marks the peer as down, and moves its copies to other routes where possible. The caller
// holds no lock.
func (p *peer) markDown(why outage) (wasDown bool) {
	wasDown = p.down.Swap(true)
	for _, q := range p.allQueues() {
		q.failOver(why)
	}
	return wasDown
}

// isNeeded reports whether the peer is to be dialled again. The caller holds the lock.
func (p *peer) isNeeded() bool {
	isWanted := p.neighbour != nil || p.isHub() || now()-p.lastUse < int64(p.node.options.DeliveryTimeout)
	return p.node.ctx.Err() == nil && ((isWanted && p.leaving == 0) || !p.isQuiet())
}

func reasonOf(err error) string {
	if err == nil {
		return "closed by the peer"
	}
	return quarantine.RefusalOf(err).Reason
}

// connect dials the hop's addresses in turn, with a container id. It returns when the connection or
// ctx has ended, and reports whether one was opened.
func (p *peer) connect(ctx context.Context, id string) (opened bool, err error) {
	addresses, err := p.node.hops.dialOptions(&p.endpoint)
	for i, report := range p.node.hops.addresses.Attempts(p.node.hops.failoverHop(&p.endpoint), addresses) {
		addresses[i] = p.node.hops.withContainerID(addresses[i], id)
		opened, err = p.connectBy(ctx, addresses, i, report)
		if opened || ctx.Err() != nil {
			break
		}
	}
	return opened, err
}

// connectBy dials addresses[i] and returns when the connection has ended. It reports whether the peer
// accepted the connection. report gets the result of the dial.
func (p *peer) connectBy(ctx context.Context, addresses []amqp.DialOptions, i int, report func(error)) (opened bool, err error) {
	o := addresses[i]
	c, err := p.dial(ctx, o, false)
	if ctx.Err() == nil {
		report(err)
	}
	if err != nil {
		if i > 0 || len(addresses) > 1 {
			err = fmt.Errorf("%s: %w", o.Address, err)
		}
		return false, err
	}
	var checkPrimary <-chan time.Time
	if i > 0 && !p.settings().Spread && !p.isHub() { // A site that changes members may cost its subscribers a gap.
		t := time.NewTicker(p.node.options.ReturnEvery)
		defer t.Stop()
		checkPrimary = t.C
	}
	for renewal := renewalTimer(c); ; {
		select {
		case <-renewal:
			c, renewal = p.renew(ctx, c, i, o.Engine.ContainerID)
		case <-c.Done():
			return p.takeServed(), c.Err()
		case <-checkPrimary:
			if p.mayReturnFrom(o.Address) && reachable(ctx, p.node.hops.asProbe(addresses[0]), c.Done()) && p.mayReturnFrom(o.Address) {
				p.node.hops.addresses.Note(endpointText(&p.endpoint), addresses[0].Address, nil)
				c.Close(nil)
				<-c.Done()
				return true, errPrimaryBack
			}
		case <-ctx.Done():
			c.Close(nil)
			<-c.Done()
			return true, c.Err()
		}
	}
}

// dial opens a connection to the peer. The peer uses it at once, unless isSuccessor is set.
func (p *peer) dial(ctx context.Context, o amqp.DialOptions, isSuccessor bool) (*amqp.Conn, error) {
	by := o
	by.Replaces = amqp.Token{}
	if _, err := o.LookUp(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, failover.DialTimeout(&o))
	defer cancel()
	o.Lock = &p.mu
	return amqp.Dial(ctx, o, func(ac *amqp.Conn) amqp.Owner {
		return &conn{node: p.node, transport: ac, id: p.node.nextID.Add(1), dialled: p, dialledBy: &by, isSuccessor: isSuccessor}
	})
}

// mayReturnFrom reports whether the peer may leave a failover address for the first one. It stays with
// any other connection there, which may be the sender or the consumer of its messages.
func (p *peer) mayReturnFrom(address string) bool {
	return p.owner.isQuiet() && p.node.hops.addresses.Connections(endpointText(&p.endpoint), address) <= 1
}

// takeServed returns peer.served and clears it.
func (p *peer) takeServed() (served bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	served = p.served
	p.served = false
	return served
}

var errPrimaryBack = errors.New("its primary address is reachable again")

// reachable reports whether a peer accepts a connection. It gives up when over is closed.
func reachable(ctx context.Context, o amqp.DialOptions, over <-chan struct{}) bool {
	ctx, cancel := context.WithTimeout(ctx, amqp.HandshakeTimeout)
	defer cancel()
	go func() {
		select {
		case <-over:
			cancel()
		case <-ctx.Done():
		}
	}()
	c, err := amqp.Dial(ctx, o, func(*amqp.Conn) amqp.Owner { return amqp.IdleOwner{} })
	if err != nil {
		return false
	}
	c.Close(nil)
	<-c.Done()
	_, refused := errors.AsType[*engine.ConnectionError](c.Err()) // AMQP refuses by an open and a close.
	return !refused
}

// stableAfter is how long a connection to a hop or a source's broker must last to reset the back-off.
const stableAfter = 5 * time.Second

// redial calls attempt until it returns false or ctx ends. The pauses between attempts grow up to
// longest, unless attempt resets them. SetHops cuts a pause short, and so does wake, which may be
// nil.
func (hs *hopSet) redial(ctx context.Context, longest time.Duration, wake <-chan struct{}, attempt func(*backoff.Backoff) (again bool)) {
	retry := backoff.Backoff{First: 100 * time.Millisecond, Max: longest}
	for hops := hs.settings.Load(); attempt(&retry); hops = hs.settings.Load() {
		select {
		case <-time.After(retry.Next()):
		case <-hops.changed:
		case <-wake:
		case <-ctx.Done():
			return
		}
	}
}
