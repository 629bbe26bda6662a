package mesh

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Routers drop duplicates by a publish's id, so between them each publish has one. A component must
// see the flags and the id that the publisher gave. The header therefore depends on who gets it:
//
//	the publish                         a component gets          a native peer gets
//	has QoS 0 and no id                 no id                     FlagSlot, and an id that a router added
//	has QoS 1 or 2                      its flags and id          its flags and id
//	is an unsettled AMQP message        QoS 1, and a new id       QoS 1, and an id made from the message
//
// The subscriber of a pattern gets neither flags nor an id. A publish that a route has redirected to
// another topic gets an id of its own, so that it is not taken for a duplicate of the original.

// setHeader sets the flags and id that the subscriber gets. senderWaits means that an AMQP sender
// waits for the subscriber's ack. The caller holds the session's lock.
func (sub *subscription) setHeader(f *wire.Frame, cp *dataplane.Copy, e *envelope, from *session, senderWaits bool) {
	if sub.kind == toTopic {
		f.ID, _ = wire.MakeID(e.id)
		f.Flags = e.flags
		f.HasID = e.hasID
		isRedirected := from != nil && !e.isFor(sub.name)
		if f.HasID && isRedirected {
			f.ID = e.idUnder(sub.name)
		}
	}
	if sub.session.isNative() {
		sub.completeForNative(f, cp, from, senderWaits)
	} else {
		completeForComponent(f, from, senderWaits)
	}
	if f.Flags != 0 {
		sub.session.adaptHeader(f)
	}
}

// completeForNative gives the publish an id by which the other routers recognise it.
func (sub *subscription) completeForNative(f *wire.Frame, cp *dataplane.Copy, from *session, senderWaits bool) {
	replayed := f.Flags & wire.FlagReplayed
	f.Flags &^= wire.FlagReplayed
	if sub.kind == toTopic && f.Flags == 0 {
		f.Flags = wire.FlagSlot
		f.HasID = true
	}
	if from == nil {
		f.ID = sub.session.mesh.idForTopic(serialID(cp), sub.name)
	}
	if senderWaits {
		f.Flags = wire.FlagQoS1
		f.HasID = true
	}
	if f.HasID {
		f.Flags |= replayed
	}
}

// completeForComponent removes what only native peers understand.
func completeForComponent(f *wire.Frame, from *session, senderWaits bool) {
	f.Flags &^= wire.FlagReplayed
	if from != nil && from.isNative() && isRoutersOnly(f.Flags, f.ID) {
		f.Flags = 0
		f.HasID = false
	}
	if senderWaits {
		f.Flags = wire.FlagQoS1
		f.HasID = true
		f.ID = wire.NewID()
	}
}

// sendPublish writes or queues a publish. Its ack settles cp, if given. The caller holds s.mu.
func (s *session) sendPublish(sub *subscription, f *wire.Frame, e *envelope, cp *dataplane.Copy, stamp int64, now *time.Time) {
	if s.isBroker() && sub.kind == toTopic {
		s.expectEcho(sub.name, e)
	}
	s.frame = sub.appendPublish(s.frame[:0], f, e)
	if f.QoS() == 0 && len(s.out.waiting) == 0 && !s.closing {
		s.writeScratch()
		return
	}
	if now.IsZero() {
		*now = time.Now()
	}
	s.enqueue(queuedPublish{frame: bytes.Clone(s.frame), id: f.ID, qos: f.QoS(), copy: cp, stamp: stamp}, *now)
}

func (sub *subscription) appendPublish(b []byte, f *wire.Frame, e *envelope) []byte {
	b = wire.AppendPublishHeader(b, f)
	if sub.kind == toPattern {
		return e.appendPatternPayload(wire.AppendText(b, sub.pattern), sub.name)
	}
	if s := sub.session; s.isMember.Load() {
		return e.appendPayload(wire.AppendText(b, s.mesh.withSender(sub.name, e.sender)))
	}
	return e.appendPayload(wire.AppendText(b, sub.name))
}

// writeScratch buffers the frame in s.frame for sending. The caller holds s.mu.
func (s *session) writeScratch() {
	if s.conn.json.Load() {
		var f wire.Frame
		if wire.ParseFrame(s.frame, &f) == nil {
			s.write(&f, s.frame)
		}
		return
	}
	s.conn.sent.Add(1)
	tr := s.conn.transport
	tr.Lock()
	tr.append(false, s.frame)
	s.wroteWithinLimit = tr.Pending() < s.mesh.opts.HardQueue
	tr.Unlock()
}

// idForTopic returns the id of another protocol's message under a topic, and records it as seen.
func (m *Mesh) idForTopic(id wire.ID, topic string) wire.ID {
	id = mixName(id, topic)
	m.markSeen(id)
	return id
}

func serialID(cp *dataplane.Copy) (id wire.ID) {
	id, _ = wire.MakeID(binary.LittleEndian.AppendUint64(nil, cp.Serial()))
	return id
}
