package dataplane

import "github.com/fingerpost/fingerpost/internal/amqp/wire"

// A request for a broker names its reply queue as reply-to. That is the only change that the node makes to a
// bare message. Two message annotations let a source undo it, so that a service behind the source replies
// straight to the caller. They are two because a program may send a received message on with a new reply-to.
const (
	callerKey     = "x-opt-fingerpost-reply-to"    // the reply-to that the caller has given
	replyQueueKey = "x-opt-fingerpost-reply-queue" // the name that has replaced it
)

// jmsReplyToKey is the message annotation in which JMS clients name the kind of their reply-to.
const jmsReplyToKey = "x-opt-jms-reply-to"

// repliesToTopic reports whether a JMS service would send its reply as to a temporary topic.
func (m *Message) repliesToTopic() bool {
	const temporaryTopic = 3 // AMQP JMS Mapping 1.0, "Destinations"
	raw, ok, err := wire.LookupAnnotation(m.scan.MessageAnnotations.Of(m.Payload), jmsReplyToKey)
	return ok && err == nil && len(raw) == 2 && raw[1] == temporaryTopic
}

// appendWithReplyTo appends a head and the message's properties, with another reply-to. The annotations get caller,
// or lose both entries if that is empty. head may be a part of dst.
func (m *Message) appendWithReplyTo(dst, head []byte, replyTo, caller string) []byte {
	var s wire.Sections
	_ = wire.ScanHead(head, &s) // The head was scanned, or the node has written it.
	dst = append(dst, s.Header.Of(head)...)
	dst = append(dst, s.DeliveryAnnotations.Of(head)...)

	dst, start := wire.BeginSection(dst, wire.CodeMessageAnnotations)
	var entries wire.Entries
	entries.Reset(s.MessageAnnotations.Of(head))
	n := 0
	for entries.Next() {
		if key := view(entries.Key()); key != callerKey && key != replyQueueKey {
			dst = append(dst, entries.Entry()...)
			n++
		}
	}
	if caller != "" {
		dst, n = appendTextEntry(dst, n, callerKey, caller)
		dst, n = appendTextEntry(dst, n, replyQueueKey, replyTo)
	}
	dst = wire.EndSection(dst, start, n)
	return wire.AppendWithProperty(dst, m.scan.Properties.Of(m.Payload), "reply-to", replyTo)
}

// restoreReplyTo gives a pulled request its caller's address back, if this node has a way there. A stream keeps
// the queue's name, since its bytes are counted already. The caller holds the lock.
func (d *delivery) restoreReplyTo() {
	caller := d.annotationText(callerKey)
	if caller == "" || d.stream != nil || d.annotationText(replyQueueKey) != view(d.replyTo()) {
		return
	}
	if n := d.conn.node; !n.isOwnReplyAddress(caller) && n.replies.linkTo(caller) == nil {
		return
	}
	restored := make([]byte, 0, len(d.Payload))
	restored = d.appendWithReplyTo(restored, d.Payload[:d.scan.Bare], caller, "")
	d.Payload = append(restored, d.Payload[d.scan.Properties.End:]...)
	d.owned = true
	_ = wire.ScanHead(d.Payload, &d.scan) // It has the sections that were scanned before.
}
