package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// A host that has died closes no connection, and TCP takes minutes to notice. So the clock judges every
// dialled hop and source, and the receivers that have work, by the rule of package silence:
//
//	the peer is    its copies                               its connection
//	answering      are sent                                 stays
//	late           are sent                                 stays
//	silent         look for other ways: silent_copies.go     may be closed early, if another route or
//	                                                        another of its addresses answers
//
// With no other way, closing gains nothing, and the peer may only be pausing. This file notices a silent
// peer, and closes its connection.

// peerSilence is the clock's latest judgement of a dialled peer. The peer's lock guards it.
type peerSilence struct {
	// verdict stays silent after the connection has ended, until another one opens.
	verdict  silence.Verdict
	judgedAt int64

	hasStandby  bool // another route has answered since the latest judgement
	isReplacing bool // a goroutine runs peer.replace
}

// isDue reports whether the peer should be judged now. A standby's answer does not wait for the interval.
func (x *peerSilence) isDue(at int64) bool {
	return at-x.judgedAt >= int64(silence.Every) || x.hasStandby
}

// record stores a judgement, and reports whether a standby has answered since the one before.
func (x *peerSilence) record(v silence.Verdict, at int64) (hadStandby bool) {
	hadStandby = x.hasStandby
	x.hasStandby = false
	x.verdict = v
	x.judgedAt = at
	return hadStandby
}

// checkSilence judges a hop or the broker of a source. The caller holds the lock.
func (p *peer) checkSilence(at int64) {
	x := &p.silence
	if p.conn == nil || !x.isDue(at) {
		return
	}
	c := p.conn.transport
	address := p.conn.dialledBy.Address
	v := c.Judge()
	if v.IsSilent() != x.verdict.IsSilent() {
		p.reportSilence(address, v)
	}
	hasStandby := x.record(v, at)
	if v.IsSilent() && !x.isReplacing && c.MayCloseEarly(v, p.isBroker()) {
		x.isReplacing = p.node.start(func() { p.replace(c, address, v, hasStandby) })
	}
}

// reportSilence logs and publishes that the peer has become silent, or has ceased to be.
func (p *peer) reportSilence(address string, v silence.Verdict) {
	hop := endpointText(&p.endpoint)
	if v.IsSilent() {
		p.node.log.Warn("hop silent", "hop", hop, "for", time.Since(v.Since).Round(time.Second))
	} else {
		p.node.log.Info("hop no longer silent", "hop", hop, "after", time.Since(p.silence.verdict.Since).Round(time.Second))
	}
	p.node.hops.addresses.SetSilent(hop, address, v.IsSilent())
}

// isBroker reports whether the connected peer is known to be a broker or a router. The caller holds
// the lock.
func (p *peer) isBroker() bool {
	isKnownProduct := product.IsBroker(p.conn.transport.Engine.Remote())
	return p.nodeID != "" || isKnownProduct || p.node.passing.links.HasPassedTo(endpointText(&p.endpoint))
}

// replace closes the connection to a silent peer, if another route or another of the peer's
// addresses answers.
func (p *peer) replace(c *amqp.Conn, address string, v silence.Verdict, hasStandby bool) {
	var addresses []amqp.DialOptions
	if !hasStandby {
		addresses, _ = p.node.hops.dialOptions(&p.endpoint) // After an error there is none to try.
	}
	next := c.FindReplacement(p.node.ctx, addresses)
	if (hasStandby || next >= 0) && c.ConfirmSilence(p.node.ctx, v) {
		hop := endpointText(&p.endpoint)
		p.node.hops.addresses.Note(hop, address, amqp.SilenceError(v))
		if next >= 0 {
			p.node.hops.addresses.Note(hop, addresses[next].Address, nil)
		}
		c.AbortSilent(v)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silence.isReplacing = false
}

// watchAfterWork is how long a competing consumer is watched after its last copy. A pre-settled copy
// leaves no other trace, and a dead host is late by then.
const watchAfterWork = 4 * time.Second

// queueSilence is what a send queue remembers between ticks. The queue's lock guards it.
type queueSilence struct {
	standby  *planTarget // the route that has answered in place of the silent peer, or nil
	workedAt int64       // the latest tick at which a receiver had work
}

func (x *queueSilence) hasWorkedLately(at int64) bool { return at-x.workedAt <= int64(watchAfterWork) }

// judge returns the verdict on the queue's peer at a tick, and whether its copies should look for
// other ways. The caller holds the lock.
func (q *sendQueue) judge(at int64) (v silence.Verdict, needsStandby bool) {
	if q.peer != nil {
		v = q.peer.silence.verdict
		needsStandby = v.IsSilent()
	} else {
		v = q.judgeReceiver(at)
		// The standby must be watched before TCP's next try: see Verdict.IsStillDeadBeside.
		needsStandby = v.State != silence.Answering
	}
	if !v.IsSilent() || q.conn == nil {
		q.silence.standby = nil
		q.setAvoidance(0)
	}
	return v, needsStandby
}

// judgeReceiver judges a client's receiver if that has work, and keeps its queue on the clock for
// as long as there is doubt.
func (q *sendQueue) judgeReceiver(at int64) (v silence.Verdict) {
	isClient := !q.gone.Load() && q.conn.client.accepted && q.conn.member == nil
	isWaitedFor := q.Busy() > 0 && q.is(health.SlowToSettle|health.Stuck)
	if isWaitedFor || (q.competes && q.sent != q.sentAtTick) {
		q.silence.workedAt = at
	}
	if !isClient || !q.silence.hasWorkedLately(at) {
		q.setState(health.Watched, 0)
		return v
	}
	q.setState(health.Watched, health.Watched)
	v = q.conn.judgeOnce(at)
	if v.State != silence.Answering {
		q.silence.workedAt = at
	}
	return v
}

// tickVerdict is the verdict on a client's connection at one tick.
type tickVerdict struct {
	at      int64
	verdict silence.Verdict
}

// judgeOnce returns the verdict on the connection at a tick. That costs a system call, which the connection's
// receivers share. The caller holds the lock.
func (c *conn) judgeOnce(at int64) silence.Verdict {
	if c.judged == nil {
		c.judged = &tickVerdict{at, c.transport.Judge()}
	} else if c.judged.at != at {
		*c.judged = tickVerdict{at, c.transport.Judge()}
	}
	return c.judged.verdict
}

// watchConsumer puts a competing consumer that gets a copy on the clock. The caller holds the lock.
func (q *sendQueue) watchConsumer() {
	q.setState(health.Watched, health.Watched)
	q.node.clock.activate(q)
}

// closeDeadReceiver closes the connection of a receiver whose standby answers, unless its listener
// has an idle timeout of its own. The caller holds no lock.
func (q *sendQueue) closeDeadReceiver(v, standby silence.Verdict) {
	listener := q.conn.client.listener
	if v.IsStillDeadBeside(standby) && (listener == nil || listener.IdleTimeout == 0) {
		q.node.log.Warn("receiver disconnected", "connection", q.conn.id, "from", q.conn.transport.RemoteAddr().String(), "reason", amqp.SilenceError(v))
		q.conn.transport.AbortSilent(v)
	}
}
