package forwarder

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// These message annotations say why a message is a dead letter. Their values are strings.
const (
	deadReasonKey  = "x-opt-dead-letter-reason"
	deadAddressKey = "x-opt-dead-letter-address"
	deadHopKey     = "x-opt-dead-letter-hop"
	deadErrorKey   = "x-opt-dead-letter-error"
)

// maxPeerText bounds, in bytes, a text from a peer that a dead letter or a trace repeats.
const maxPeerText = 1 << 10

// peerText returns a copy of a peer's text that is bounded and valid as an AMQP string.
func peerText(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxPeerText)], "\uFFFD"))
}

// isDeadLetter reports whether this router or another has made the message a dead letter.
func (m *Message) isDeadLetter() bool {
	return hasAnnotation(m.scan.MessageAnnotations.Of(m.Payload), deadReasonKey)
}

// isRoutedAsDeadLetter reports whether the message is a dead letter that goes by a given name, as one
// from another router does.
func (m *Message) isRoutedAsDeadLetter() bool { return m.extras().givenName != "" && m.isDeadLetter() }

// appendDeadLetter appends the message as a dead letter. It has no ttl. It also has no record of its
// way so far, since the loop guard would stop the letter of a message that has looped.
func (m *Message) appendDeadLetter(dst []byte, x *deadLetter) []byte {
	if section := m.scan.Header.Of(m.Payload); len(section) > 0 {
		var h wire.Header
		if _, err := h.Parse(section); err == nil {
			h.TTL, h.HasTTL = 0, false
			h.FirstAcquirer = h.FirstAcquirer && x.hop == ""
			dst = h.Append(dst)
		}
	}
	dst = m.appendDeliveryAnnotations(dst, onward{}, "", true)
	annotations := m.appendPlainMessage(nil)
	for _, a := range [...]struct{ key, text string }{
		{deadReasonKey, x.cause.Rule().Letter.String()}, {deadAddressKey, masked(x.address)}, {deadHopKey, masked(x.hop)}, {deadErrorKey, x.problem},
	} {
		var value []byte // nil removes what the sender may have written
		if a.text != "" || a.key != deadHopKey {
			value, _ = wire.AppendValue(nil, peerText(a.text)) // A valid string always encodes.
		}
		annotations = appendWith(nil, annotations, wire.CodeMessageAnnotations, a.key, value)
	}
	return append(append(dst, annotations...), m.Payload[m.scan.Bare:]...)
}
