package pick

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// hashKey names the property that a hash balance reads.
type hashKey struct {
	name   string
	header string // the name as a selector asks for it, if it is a JMS header
}

func newHashKey(name string) hashKey {
	if _, _, ok := wire.JMSHeader(name); ok {
		return hashKey{name: name, header: wire.TypedPrefix + name}
	}
	return hashKey{name: name}
}

// hash returns the hash of a message's key, as text. So JMSXGroupID chooses as group-id does. If the
// message lacks a JMS header, an application property of that name counts.
func (k hashKey) hash(property func(string) (string, bool)) uint64 {
	if property == nil {
		return hashText("")
	}
	if k.header != "" {
		encoded, _ := property(k.header)
		value := wire.ParseScalar(encoded)
		if value.Text != "" {
			return hashText(value.Text)
		}
		if text, ok := wire.AppendText(make([]byte, 0, 32), []byte(encoded)); ok {
			return hashText(string(text))
		}
	}
	text, _ := property(k.name)
	return hashText(text)
}

// seedOf identifies a route in a hash balance. An address with captures counts as written, so that
// the key alone chooses. Its login does not count, since routers may differ in that.
func seedOf(m *routetable.Match) uint64 {
	if !m.Route.HasCaptures() {
		return hashText(m.Hop.Key)
	}
	written, err := routetable.ParseHop(m.Route.Address)
	if err != nil {
		return hashText(routetable.MaskUserinfo(m.Route.Address))
	}
	server := mix(hashText(written.Scheme) ^ mix(hashText(written.Host)+uint64(written.Port)))
	return server ^ hashText(written.Name)
}
