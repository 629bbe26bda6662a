package mesh

import (
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/handover"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// A publish with QoS stays in the outbox of its first router until every taker has stored or
// delivered it. A taker is a remote router that forwards the topic to a broker. The publish crosses
// the mesh like any other. A second copy, the handover, follows it, and the taker answers the
// handover (takeover.go). Routers in between only forward handovers and answers (handover_frame.go),
// so they need no state.

// deposit puts a publish into the node's outbox for each taker of its topic. It skips the takers that
// table already routes the topic to. table may be nil. The subject of e is the publisher's tenant.
func (m *Mesh) deposit(topic string, e *envelope, retry dataplane.Retry, table *routetable.Snapshot) []*dataplane.Receipt {
	needs := func(t handover.Candidate) bool {
		return !isRoutedBy(table, t, topic) && m.mayCross(t.Via, string(e.subject), topic)
	}
	defer wake.Signal(m.handoversDue)
	return m.takers.Deposit(string(e.id), topic, retry, needs, func() []byte { return appendEnvelope(nil, "topic:", []byte(topic), e) })
}

// isRoutedBy reports whether table has a learned route that leads the topic to the taker t. A known
// taker may lack such a route, because the list of takers is updated before their routes are, and
// because a message may have been routed by an older table.
func isRoutedBy(table *routetable.Snapshot, t handover.Candidate, topic string) bool {
	return table != nil && t.HasPattern(topic, func(pattern string) bool {
		return table.Find("topic:"+pattern, hopOf(t.Via), learnedOrigin(nextHop{name: t.Via}, t.Run)) != nil
	})
}

// isOutboxFull reports whether the outbox is full for a taker of a topic.
func (m *Mesh) isOutboxFull(topic string) bool {
	isFull, _ := m.takers.IsFull(topic)
	return isFull
}

// restoreDeposit restores a deposit that an earlier run left in the outbox.
func (m *Mesh) restoreDeposit(hop string, message []byte, r *dataplane.Receipt) {
	var e envelope
	if err := e.open(message); err != nil {
		m.opts.Log.Error("a stored publish for another router cannot be read, and stays in the outbox", "hop", hop, "error", err)
		return
	}
	name := strings.TrimPrefix(hop, takerScheme+":")
	topic := strings.TrimPrefix(string(e.to), "topic:")
	m.takers.Restore(handover.Record{Identity: takerIdentity(name, name, ""), Hop: hop}, handover.Message{ID: string(e.id), Name: topic, Payload: message}, r)
}

// runHandovers sends the handovers and the answers that are due, and persists the takers.
func (m *Mesh) runHandovers() {
	for {
		select {
		case <-m.ctx.Done():
			m.takers.Save()
			return
		case <-m.handoversDue:
		}
		for _, answer := range m.takeovers.takeAnswers() {
			m.passAnswer(answer)
		}
		m.takers.Sweep(time.Now())
		for _, taker := range m.takers.Waiting() {
			if s := m.native.nextSession(taker.Run); s != nil && s.hasHandoverCapacity() {
				m.sendHandovers(taker)
			}
		}
		m.takers.Save()
	}
}

func (m *Mesh) sendHandovers(to handover.Identity) {
	now := time.Now()
	for _, due := range m.takers.TakeDue(to, now) {
		var e envelope
		e.open(due.Payload)
		f := handoverFrame{From: m.routerID, To: to.Run, ID: e.id, Flags: e.flags, Topic: []byte(due.Name), Data: e.appendPayload(nil)}
		if now.Sub(due.Since) >= m.opts.AckTimeout { // It may be older than the taker's window of recent ids.
			f.Flags |= wire.FlagReplayed
		}
		m.passHandover(f, string(e.subject))
	}
}
