package mesh

import (
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// handoverCommand carries a handoverFrame between native peers.
const handoverCommand = "fingerpost-handover"

// handoverOverhead bounds what a handover adds to the size of its publish.
const handoverOverhead = 256

// handoverFrame is a handover on its way from one router to another, or the answer to a handover.
type handoverFrame struct {
	_        struct{} `cbor:",toarray"`
	From, To uint64
	Hops     uint8 // links crossed so far; ends a routing loop while paths change
	ID       []byte
	Flags    uint8
	Topic    []byte // empty in an answer
	Data     []byte
}

func (h *handoverFrame) answer() handoverFrame {
	return handoverFrame{From: h.To, To: h.From, ID: h.ID}
}

// forNextHop returns the admin frame for the next link, or nil if the hop limit is reached.
func (h handoverFrame) forNextHop() *wire.Frame {
	h.Hops++
	if h.Hops == 0 {
		return nil
	}
	data, _ := cbor.Marshal(map[string]any{"cmd": handoverCommand, "handover": h})
	return &wire.Frame{Type: wire.Admin, ID: wire.NewFastID(), Name: []byte(configTopic), Data: data}
}

// handleHandover handles a handover or its answer, and forwards it if it is for another router.
func (c *conn) handleHandover(_ *wire.Frame, cmd *command) (wire.Status, []byte) {
	m := c.mesh
	s := c.session.Load()
	h := cmd.Handover
	if !s.isNative() || h == nil {
		return wire.StatusUnknownCommand, nil
	}
	mayCross := c.member == nil || len(h.Topic) == 0 || c.takeSender(&h.Topic)
	id, ok := wire.MakeID(h.ID)
	switch {
	case !ok:
		return wire.StatusError, wire.AppendText(nil, "the id of a publish has at most 16 bytes")
	case len(h.Topic) == 0:
		m.passAnswer(*h)
	case !mayCross || m.checkTopic(s, string(h.Topic)) != "": // The publish itself is dropped here too.
		m.passAnswer(h.answer())
	case h.To != m.routerID:
		m.passHandover(*h, c.source.session.tenant)
	case h.Flags&wire.QoSMask == 0 || !isOneItem(h.Data):
		return wire.StatusError, wire.AppendText(nil, "a handover needs a QoS, and one item of CBOR")
	default:
		c.takeHandover(s, &wire.Frame{Type: wire.Publish, ID: id, HasID: true, Flags: h.Flags, Name: h.Topic, Data: h.Data}, h.answer())
	}
	return wire.StatusOK, nil
}

func isOneItem(data []byte) bool {
	n, err := wire.SkipItem(data)
	return err == nil && n == len(data)
}

// mayCross reports whether a link may carry a tenant's publishes on a topic. The empty tenant means
// another protocol.
func (m *Mesh) mayCross(link, tenant, topic string) bool {
	hasTenant := tenant == "" || tenant == wire.TenantOf(link) || m.isMemberName(link)
	return hasTenant && m.linkMayUse(link, topic)
}

// passHandover sends a handover toward its taker, or drops it if the next link is missing or busy.
// The handover goes through the send queue, so that it overtakes no publish. If the link may not
// carry the topic, passHandover answers the handover itself, because the publish cannot reach the
// taker either.
func (m *Mesh) passHandover(h handoverFrame, tenant string) {
	s := m.native.nextSession(h.To)
	sent := h
	if s != nil && s.isMember.Load() {
		sent.Topic = []byte(m.withSender(string(h.Topic), senderOfTenant(tenant)))
	}
	f := sent.forNextHop()
	switch {
	case s == nil || f == nil:
	case !m.mayCross(s.name, tenant, string(h.Topic)):
		m.passAnswer(h.answer())
	case s.hasHandoverCapacity():
		s.mu.Lock()
		s.enqueue(queuedPublish{frame: wire.AppendFrame(nil, f), isHandover: true}, time.Now())
		s.mu.Unlock()
		s.flush(nil)
	}
}

// passAnswer confirms a handover if the answer is for this router, and otherwise forwards the
// answer. If an answer is lost, the handover is resent.
func (m *Mesh) passAnswer(h handoverFrame) {
	if h.To == m.routerID {
		m.takers.Confirm(linkstate.FormatID(h.From), string(h.ID))
		wake.Signal(m.handoversDue)
	} else if s, f := m.native.nextSession(h.To), h.forNextHop(); s != nil && f != nil {
		s.send(nil, f)
	}
}

// hasHandoverCapacity reports whether a handover may be queued. It is false during a replay, whose
// publishes are not in the send queue yet.
func (s *session) hasHandoverCapacity() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replay == nil && s.hasReplayCapacity()
}

// nextSession returns the first link of the path to a router, or nil.
func (np *nativePeers) nextSession(router uint64) *session {
	np.mu.Lock()
	defer np.mu.Unlock()
	if p, ok := np.nextHops[router]; ok {
		return np.mesh.findSession(p.name)
	}
	return nil
}
