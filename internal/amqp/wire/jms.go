package wire

// JMSHeader says where a message holds a JMS header, by the AMQP JMS mapping. field is the name of a
// standard property, or is empty for a header that derives from the header section. absent is the
// encoded value for a message that lacks the field or the section. ok is false for any other name.
func JMSHeader(name string) (field, absent string, ok bool) {
	h, ok := jmsHeaders[name]
	return h.field, h.absent, ok
}

var jmsHeaders = map[string]struct{ field, absent string }{
	"JMSMessageID":      {"message-id", EncodedNull},
	"JMSCorrelationID":  {"correlation-id", EncodedNull},
	"JMSType":           {"subject", EncodedNull},
	"JMSDestination":    {"to", EncodedNull},
	"JMSReplyTo":        {"reply-to", EncodedNull},
	"JMSTimestamp":      {"creation-time", encodedZero},
	"JMSExpiration":     {"absolute-expiry-time", encodedZero},
	"JMSXGroupID":       {"group-id", EncodedNull},
	"JMSXGroupSeq":      {"group-sequence", EncodedNull},
	"JMSXUserID":        {"user-id", EncodedNull},
	"JMSPriority":       {"", "\x50\x04"}, // DefaultPriority
	"JMSDeliveryMode":   {"", "\xa1\x0eNON_PERSISTENT"},
	"JMSRedelivered":    {"", encodedFalse},
	"JMSXDeliveryCount": {"", "\x53\x01"},
}

// EncodedNull is the encoding of null.
const EncodedNull = "\x40"

const (
	encodedTrue       = "\x41"
	encodedFalse      = "\x42"
	encodedZero       = "\x44"
	encodedPersistent = "\xa1\x0aPERSISTENT"
)

// jmsFields holds the encoded JMS headers that derive from a header section.
type jmsFields struct {
	durable, redelivered bool
	priority             [2]byte
	deliveryCount        [9]byte
}

// parse reads a header section. A malformed section gives the defaults.
func (f *jmsFields) parse(section []byte) {
	var h Header
	if _, err := h.Parse(section); err != nil {
		h = Header{Priority: DefaultPriority}
	}
	f.durable = h.Durable
	f.redelivered = h.DeliveryCount > 0
	f.priority = [2]byte{fmtUbyte, h.Priority}
	appendUlong(f.deliveryCount[:0], uint64(h.DeliveryCount)+1)
}

// get returns the encoded value of a JMS header for which JMSHeader returns no field. absent is the
// default that JMSHeader returned.
func (f *jmsFields) get(name, absent string) string {
	switch {
	case name == "JMSPriority":
		return view(f.priority[:])
	case name == "JMSXDeliveryCount":
		return view(f.deliveryCount[:1+minWidth(f.deliveryCount[0])])
	case name == "JMSDeliveryMode" && f.durable:
		return encodedPersistent
	case name == "JMSRedelivered" && f.redelivered:
		return encodedTrue
	}
	return absent
}
