package mesh

import (
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Some publishes are made by the router, on a session's behalf: component_info announces a component
// that has logged in, and the subscribers of a method's name get the arguments of each successful
// call. They are retained and routed like a component's publish, but one at a time, without a batch.

// publishNotice publishes a message of the router on behalf of a session.
func (c *conn) publishNotice(s *session, topic string, data []byte) {
	c.flushBatch()
	c.noticeSource.session = s
	c.mesh.publishAs(c.noticeInlet, &c.noticeSource, topic, data)
}

// publishAs publishes on behalf of src.session. If that is nil, the subscriptions retain the
// publish, as they do for AMQP messages.
func (m *Mesh) publishAs(in *dataplane.Inlet, src *source, topic string, data []byte) {
	in.Tag = 0
	if src.session != nil {
		in.Tag = m.retainPublish(&src.publisher, src.session, &wire.Frame{Type: wire.Publish, Name: []byte(topic), Data: data})
	}
	if m.retained != nil {
		m.retained.Flush()
		defer m.retained.Delivered(&src.publisher)
	}
	e := m.noticeEnvelope(data, in.Tag)
	in.Publish = m.identify(&e, in.Tag)
	if src.session != nil {
		e.to = []byte("topic:" + topic)
		m.sendToMembers(src, topic, func(yield func(*envelope, int64) bool) { yield(&e, in.Tag) })
	}
	if in.Send(appendEnvelope(nil, "topic:", []byte(topic), &e), nil) == nil {
		in.Flush()
	}
}

// noticeEnvelope returns the envelope of a notice, with an id if there are native peers.
func (m *Mesh) noticeEnvelope(data []byte, stamp int64) envelope {
	e := envelope{data: data}
	if m.native.count.Load() > 0 {
		id := m.idOfStamp(stamp)
		e.id = id.Bytes()
		e.hasID = true
	}
	return e
}
