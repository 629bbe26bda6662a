package forwarder

import (
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/health"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// The clock judges every dialled hop and source, and the receivers that have work, by the rule of
// package silence. This file notices a silent peer and closes it. silentcopies.go finds other ways
// for its copies.

// peerSilence is the clock's latest judgement of a dialled peer. The peer's lock guards it.
type peerSilence struct {
	// verdict stays silent after the connection has ended, until another one opens.
	verdict  silence.Verdict
	judgedAt int64

	hasStandby  bool // another route has answered since the latest judgement
	isReplacing bool // a goroutine runs peer.replace
}

// checkSilence judges a hop or the broker of a source. The caller holds the lock.
func (p *peer) checkSilence(at int64) {
	x := &p.silence
	if p.conn == nil || (at-x.judgedAt < int64(silence.Every) && !x.hasStandby) {
		return
	}
	c := p.conn.transport
	v := c.Judge()
	switch {
	case v.IsSilent() && !x.verdict.IsSilent():
		p.node.log.Warn("hop silent", "hop", endpointText(&p.endpoint), "for", time.Since(v.Since).Round(time.Second))
	case x.verdict.IsSilent() && !v.IsSilent():
		p.node.log.Info("hop no longer silent", "hop", endpointText(&p.endpoint), "after", time.Since(x.verdict.Since).Round(time.Second))
	}
	address := p.conn.dialledBy.Address
	if v.IsSilent() != x.verdict.IsSilent() {
		p.node.hops.addresses.SetSilent(endpointText(&p.endpoint), address, v.IsSilent())
	}
	hasStandby := x.hasStandby
	x.hasStandby = false
	x.verdict = v
	x.judgedAt = at
	if v.IsSilent() && !x.isReplacing && c.MayCloseEarly(v, p.isBroker()) {
		x.isReplacing = p.node.start(func() { p.replace(c, address, v, hasStandby) })
	}
}

// isBroker reports whether the connected peer is known to be a broker or a router. The caller holds
// the lock.
func (p *peer) isBroker() bool {
	isKnownProduct := survey.ReadOpen(p.conn.transport.Engine.Remote()).Product != ""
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
	if !isClient || at-q.silence.workedAt > int64(watchAfterWork) {
		q.setState(health.Watched, 0)
		return v
	}
	q.setState(health.Watched, health.Watched)
	v = q.conn.transport.Judge()
	if v.State != silence.Answering {
		q.silence.workedAt = at
	}
	return v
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
