package mesh

import (
	"encoding/binary"
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// A publish survives a network partition because it is in the retention log. An acknowledged
// message that a route redirects to a topic is retained too, as a publish with QoS that is replayed
// only to routers after an outage. Like any publish, it also gets a handover (see handover.go).

// forRouters is appended to the publisher's name in such a record. No component name contains a
// control character. The suffix is part of the stored format.
const forRouters = ".\x01"

// crossing is the node's dataplane.Retainer.
type crossing struct{ mesh *Mesh }

// Retain deposits a publish in the outbox for every taker of a topic. A taker is a remote router
// that forwards the topic to a broker. A message from another protocol normally reaches a router
// over AMQP, with its properties. It is therefore deposited only for takers that the table has no
// route to.
func (x crossing) Retain(address string, stamp [16]byte, message *dataplane.Message, retry dataplane.Retry, table *routetable.Snapshot) ([]*dataplane.Receipt, bool) {
	f, from := x.publishOf(address, stamp, message)
	if f == nil {
		return nil, false
	}
	x.mesh.takeovers.noteRouted(f.ID)
	publisher := ""
	if from != nil {
		publisher = from.translatorName()
		table = nil
	}
	deposits := x.deposit(f, from, retry, table)
	return deposits, x.mesh.retainForRouters(publisher, f) || len(deposits) > 0
}

func (x crossing) Rescue(address string, stamp [16]byte, message *dataplane.Message, retry dataplane.Retry, table *routetable.Snapshot) []*dataplane.Receipt {
	if f, from := x.publishOf(address, stamp, message); f != nil {
		return x.deposit(f, from, retry, table)
	}
	return nil
}

func (x crossing) IsFull(address string) bool {
	return x.mesh.isOutboxFull(strings.TrimPrefix(address, "topic:"))
}

func (x crossing) deposit(f *wire.Frame, from *session, retry dataplane.Retry, table *routetable.Snapshot) []*dataplane.Receipt {
	e := envelope{id: f.ID.Bytes(), hasID: true, flags: f.Flags, data: f.Data}
	if from != nil {
		e.subject = []byte(from.tenant)
	}
	return x.mesh.deposit(string(f.Name), &e, retry, table)
}

// publishOf converts a message for a topic to a publish. It returns nil if no other router needs
// the publish. from is nil for a message from another protocol.
func (x crossing) publishOf(address string, stamp [16]byte, message *dataplane.Message) (f *wire.Frame, from *session) {
	topic := strings.TrimPrefix(address, "topic:")
	if (x.mesh.native.reached.Load() == nil && x.mesh.takers.IsEmpty()) || wire.NameProblem(topic) != "" {
		return nil, nil
	}
	var e envelope
	from, bad := e.openMessage(message)
	// The log already has this publish under its own topic.
	if bad != "" || (from != nil && string(e.to) == address) {
		return nil, nil
	}
	f = &wire.Frame{Type: wire.Publish, Flags: wire.FlagQoS1, HasID: true, Name: []byte(topic), Data: e.appendPayload(nil)}
	if from == nil {
		id, _ := wire.MakeID(foldStamp(stamp))
		f.ID = x.mesh.idForTopic(id, topic)
		return f, nil
	}
	x.mesh.claimTopic(&e, topic) // Once it is retained, the publish would look like a repeat.
	f.Flags = e.flags &^ wire.FlagReplayed
	f.ID = e.idUnder(topic)
	return f, from
}

// foldStamp derives a publish id from a message's stamp.
func foldStamp(stamp [16]byte) []byte {
	node := binary.BigEndian.Uint64(stamp[:])
	number := binary.BigEndian.Uint64(stamp[8:])
	return binary.BigEndian.AppendUint64(nil, node^number)
}

// retainForRouters appends a publish that is replayed only to routers, and reports whether the
// retention log stored it.
func (m *Mesh) retainForRouters(publisher string, f *wire.Frame) bool {
	if m.retained == nil {
		return false
	}
	var by retain.Publisher
	isStored := m.retained.Append(&by, retain.EscapeName(publisher+forRouters), f, wire.ID{}) != 0
	m.retained.Flush()
	m.retained.Delivered(&by)
	return isStored
}
