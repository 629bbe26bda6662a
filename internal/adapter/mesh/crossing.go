package mesh

import (
	"encoding/binary"
	"strings"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
)

// A publish crosses a partition because it is in the retention log. An acknowledged message that a route leads to a
// topic is put there too, as a publish with QoS that is replayed only to routers after an outage.

// forRouters ends the publisher's name in such a record. No component has a control character in its name. To an
// older release it is another tenant, whose publishes nobody gets.
const forRouters = ".\x01"

// retainForRouters is the node's forwarder.Retainer.
func (m *Mesh) retainForRouters(address string, stamp [16]byte, message *forwarder.Message) bool {
	topic := strings.TrimPrefix(address, "topic:")
	if m.native.reached.Load() == nil || wire.NameProblem(topic) != "" {
		return false
	}
	var e envelope
	from, bad := e.openMessage(message)
	if bad != "" || from != nil && string(e.to) == address { // The log has a publish under its own topic.
		return false
	}
	f := &wire.Frame{Type: wire.Publish, Flags: wire.FlagQoS1, HasID: true, Name: []byte(topic), Data: e.appendPayload(nil)}
	publisher := ""
	if from == nil {
		node, number := binary.BigEndian.Uint64(stamp[:]), binary.BigEndian.Uint64(stamp[8:])
		e.id = binary.BigEndian.AppendUint64(nil, node^number)
	} else {
		publisher, f.Flags = from.name, e.flags&^wire.FlagReplayed
	}
	id, _ := wire.MakeID(e.id)
	f.ID = m.idForTopic(id, topic)

	var by retain.Publisher
	isStored := m.retained.Append(&by, retain.EscapeName(publisher+forRouters), f, wire.ID{}) != 0
	m.retained.Flush()
	m.retained.Delivered(&by)
	return isStored
}
