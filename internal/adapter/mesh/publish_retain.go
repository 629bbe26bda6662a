package mesh

import (
	"bytes"
	"cmp"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// A replay reads the retention log by topic, so a publish must be in the log under each topic that a
// subscriber gets it by. With the route topic:old -> route:topic:new, a publish of old is appended
// twice: under old when it arrives (retainPublish), and under new when its first copy reaches a
// subscription (retainCopy). A message from another protocol is appended only in the second way.
// Further copies for the same topic find the first one's record.

// A stamp is the time of a record in the log, in nanoseconds, and identifies the record.
// notRetained is the stamp of a publish that has no record.
const notRetained = 0

// retainPublish appends a publish to the retention log and returns its stamp, or notRetained.
func (m *Mesh) retainPublish(by *retain.Publisher, s *session, f *wire.Frame) int64 {
	log := m.retained
	if log == nil || m.opts.Server { // a server relays nothing between its components
		return notRetained
	}
	if s.isNative() && isRoutersOnly(f.Flags, f.ID) {
		plain := *f
		plain.Flags = 0
		plain.HasID = false
		return log.Append(by, s.escapedName, &plain, f.ID)
	}
	return log.Append(by, s.escapedName, f, wire.ID{})
}

// retainCopy returns the stamp under which a replay finds a copy, or notRetained.
func (sub *subscription) retainCopy(cp *dataplane.Copy, e *envelope, from *session) int64 {
	log := sub.session.mesh.retained
	if log == nil || !sub.isTopic {
		return notRetained
	}
	if from == nil {
		key := retain.CopyKey{Message: cp.Serial(), Topic: sub.name}
		return log.AppendOnce(key, "", func() (*wire.Frame, wire.ID) { return sub.foreignFrame(cp, e) })
	}
	stamp := cp.Message().Tag() // The publish got this stamp when it arrived.
	topic, isTopic := bytes.CutPrefix(e.to, []byte("topic:"))
	isRedirected := !isTopic || string(topic) != sub.name
	if stamp == notRetained || !isRedirected {
		return stamp
	}
	key := retain.CopyKey{Message: cp.Serial(), Topic: sub.name}
	publisher := retain.EscapeName(from.translatorName())
	return log.AppendOnce(key, publisher, func() (*wire.Frame, wire.ID) { return sub.redirectedFrame(e, from) })
}

// foreignFrame returns the frame to retain for a message from another protocol. If the frame carries
// no id, id is the id by which members know the message.
func (sub *subscription) foreignFrame(cp *dataplane.Copy, e *envelope) (f *wire.Frame, id wire.ID) {
	f = &wire.Frame{Type: wire.Publish, Name: []byte(sub.name), Data: e.appendPayload(nil)}
	id = sub.meshID(cp)
	if cp.Message().Settled {
		return f, id
	}
	f.Flags = wire.FlagQoS1
	f.HasID = true
	f.ID = cmp.Or(id, serialID(cp))
	return f, wire.ID{}
}

// meshID returns the id under which all members retain a message from another protocol. It returns
// the zero id if the message has not been sent between members.
func (sub *subscription) meshID(cp *dataplane.Copy) wire.ID {
	stamp := cp.Message().Stamp()
	if !sub.session.mesh.opts.InCluster || stamp == [16]byte{} {
		return wire.ID{}
	}
	id, _ := wire.MakeID(foldStamp(stamp))
	return sub.session.mesh.idForTopic(id, sub.name)
}

// redirectedFrame returns the frame to retain for a publish that a route redirected to another
// topic. If the frame carries no id, id is the id by which routers know the publish.
func (sub *subscription) redirectedFrame(e *envelope, from *session) (f *wire.Frame, id wire.ID) {
	f = &wire.Frame{Type: wire.Publish, Flags: e.flags &^ wire.FlagReplayed, Name: []byte(sub.name), Data: e.appendPayload(nil)}
	if e.hasID {
		id = e.idUnder(sub.name)
	}
	if from.isNative() && isRoutersOnly(f.Flags, id) {
		f.Flags = 0
	}
	if f.Flags != 0 {
		f.HasID = true
		f.ID = id
		id = wire.ID{}
	}
	return f, id
}
