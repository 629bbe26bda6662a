package dataplane

import (
	"context"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
)

const (
	// probePoll is how often an idle prober looks for a copy that has become due.
	probePoll = 20 * time.Millisecond

	// probeCreditWait is how long a prober waits for its link and for credit.
	probeCreditWait = 5 * time.Second
)

// prober is a goroutine that sends the copies of a quarantine one at a time. sendQueue.isolate starts
// it, and Node.Stop waits for it.
type prober struct {
	quarantine *peerQuarantine
	conn       *probeConn // nil if none is open
}

// probe is one copy, prepared for sending under the peer's lock.
type probe struct {
	dial       amqp.DialOptions
	link       engine.AttachOptions // link.Context is the send queue
	format     uint32
	head, body []byte
	timeout    time.Duration // how long to wait for the outcome
}

// probeResult is the result of sending a probe.
type probeResult struct {
	sent    bool // the hop gave a link and credit
	cause   cause.Cause
	outcome Outcome            // zero if the hop gave none
	refusal quarantine.Refusal // why the link ended, if it did
}

func (w *prober) run() {
	qu := w.quarantine
	p := w.quarantine.peer
	defer w.hangUp()
	for p.node.ctx.Err() == nil {
		p.mu.Lock()
		if len(qu.groups) < qu.probers {
			qu.probers--
			if qu.probers == 0 {
				p.quarantine = nil
			}
			p.mu.Unlock()
			return
		}
		s := qu.next(now())
		if s == nil {
			p.mu.Unlock()
			w.rest()
			continue
		}
		pr := qu.prepare(s)
		p.mu.Unlock()

		result := w.send(&pr)

		p.mu.Lock()
		over := qu.judge(s, result, now())
		s.queue.unlock()
		p.node.settle(over)
	}
}

// rest sleeps for probePoll. It then renews the token of the idle connection if that is due, and
// closes the connection if the token cannot be renewed.
func (w *prober) rest() {
	time.Sleep(probePoll)
	if w.conn == nil {
		return
	}
	select {
	case <-w.conn.renewal:
		w.conn.renew(w.quarantine.peer.node.ctx)
	default:
	}
	if w.conn.isOutdated {
		w.hangUp()
	}
}

// prepare encodes the copy that a group probes next. The caller holds the peer's lock.
func (qu *peerQuarantine) prepare(s *suspects) probe {
	cp := s.Probing.Copy
	m := &cp.delivery.Message
	pr := probe{dial: qu.dial, link: s.queue.attachOptions(), format: m.Format, body: cp.bareMessage(), timeout: cp.plannedTarget().timeout}
	if !m.isOpaque() {
		pr.head = s.queue.appendHead(nil, cp, now())
	}
	return pr
}

// send sends a probe and waits for its result. If the probe is released or gets no outcome, the
// connection is closed, so that a late error is not blamed on the next probe.
func (w *prober) send(pr *probe) (r probeResult) {
	n := w.quarantine.peer.node
	if w.conn != nil && !w.conn.isUsable() {
		w.hangUp()
	}
	if w.conn == nil {
		ctx, cancel := context.WithTimeout(n.ctx, failover.DialTimeout(&pr.dial))
		defer cancel()
		var pc *probeConn
		_, err := amqp.Dial(ctx, n.hops.asProbe(pr.dial), func(c *amqp.Conn) amqp.Owner {
			pc = &probeConn{conn: c, changed: make(chan struct{}, 1)}
			return pc
		})
		if err != nil {
			return r
		}
		w.conn = pc
		pc.scheduleRenewal()
	}
	r = w.conn.send(n.ctx, pr)
	if r.outcome.Kind == wire.StateNone || r.outcome.Kind == wire.Released {
		w.hangUp()
	}
	return r
}

// hangUp closes the connection. The next probe does not wait for the hop to answer the close.
func (w *prober) hangUp() {
	if pc := w.conn; pc != nil {
		pc.conn.Close(nil)
		w.quarantine.peer.node.running.Go(func() { <-pc.conn.Done() })
		w.conn = nil
	}
}

// probeConn is a prober's connection, with at most one link and one delivery.
type probeConn struct {
	amqp.IdleOwner
	conn    *amqp.Conn
	changed chan struct{}

	// Only the prober uses these.
	renewal    <-chan time.Time // fires when the token is due; nil if it does not expire
	isOutdated bool             // the token is due, so the next probe needs a new connection

	// The connection's lock guards these.
	session *engine.Session
	link    *engine.Link
	out     engine.OutDelivery
	cause   cause.Cause
	outcome Outcome
	ended   error // why the link ended
}

// scheduleRenewal starts the timer for renewing the connection's token. If the renewal is already
// due, the token is used for a while longer, because its issuer may be down.
func (pc *probeConn) scheduleRenewal() {
	if t := pc.conn.Token(); !t.RenewAt.IsZero() {
		pc.renewal = time.After(max(time.Until(t.RenewAt), t.RetryDelay()))
	}
}

// renew gives the connection a new token, or else makes it outdated.
func (pc *probeConn) renew(ctx context.Context) {
	if !pc.conn.TakesNewToken() {
		pc.isOutdated = true
		return
	}
	err := pc.conn.RenewToken(ctx)
	pc.isOutdated = err != nil
	pc.scheduleRenewal()
}

// isUsable reports whether the connection, its token and its link have lasted since the last probe.
func (pc *probeConn) isUsable() (ok bool) {
	pc.conn.Do(func() { ok = !pc.link.Gone() })
	return ok && !pc.isOutdated
}

func (pc *probeConn) send(ctx context.Context, pr *probe) (r probeResult) {
	var err error
	pc.conn.Do(func() { err = pc.attach(pr.link) })
	if err != nil {
		return r
	}
	pc.await(ctx, probeCreditWait, func() bool {
		if limit := pc.link.MaxMessage(); limit > 0 && uint64(len(pr.head)+len(pr.body)) > limit {
			pc.cause = cause.TooLarge
			pc.outcome = outcomeOf(cause.TooLarge, nil)
			r.sent = true
		} else {
			pc.outcome = Outcome{}
			r.sent = pc.link.Send(&pc.out, false, pr.format, pr.head, pr.body) != engine.Refused
		}
		return r.sent || pc.isOutdated
	})
	if r.sent {
		pc.await(ctx, pr.timeout, func() bool { return pc.outcome.Kind != wire.StateNone })
		pc.await(ctx, releaseGrace, func() bool { return pc.outcome.Kind != wire.Released }) // An error may follow.
		pc.conn.Do(func() {
			r.cause = pc.cause
			r.outcome = pc.outcome
			r.refusal = quarantine.RefusalOf(pc.ended)
		})
	}
	return r
}

// attach attaches the connection's link to the probe's target, unless it already is. The caller
// holds the lock.
func (pc *probeConn) attach(o engine.AttachOptions) (err error) {
	if pc.link != nil && pc.link.Context == o.Context {
		return nil
	}
	if pc.link != nil {
		pc.link.Detach(nil)
	} else if pc.session, err = pc.conn.Engine.Begin(); err != nil {
		return err
	}
	if pc.link, err = pc.session.Attach(o); err == nil {
		pc.link.NeverAbort()
	}
	return err
}

// await calls done under the lock after each event, until it returns true, the link ends, or the
// timeout expires.
func (pc *probeConn) await(ctx context.Context, timeout time.Duration, done func() bool) {
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for over := false; waiting.Err() == nil; {
		pc.conn.Do(func() { over = pc.link.Gone() || done() })
		if over {
			return
		}
		select {
		case <-pc.changed:
		case <-pc.renewal:
			pc.renew(ctx)
		case <-waiting.Done():
		}
	}
}

func (pc *probeConn) Attached(l *engine.Link) {
	if !l.Local() {
		pc.IdleOwner.Attached(l)
	}
}

func (pc *probeConn) Flow(*engine.Link) { wake.Signal(pc.changed) }

func (pc *probeConn) Settled(_ *engine.OutDelivery, kind wire.StateKind, state []byte) {
	why, said := readOutcome(kind, state, brokerKind(pc.conn.Engine))
	pc.cause = why
	pc.outcome = outcomeOf(why, said)
	wake.Signal(pc.changed)
}

func (pc *probeConn) Detached(l *engine.Link, err error) {
	if l == pc.link {
		pc.ended = err
		wake.Signal(pc.changed)
	}
}
