package forwarder

import (
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The no-local filter keeps the messages of a connection from that connection's receiver. It becomes a
// selector on a property that only those messages seem to have:
//
//	"fingerpost:sent-on:<node id>/<connection id>" IS NULL
//
// So consumers, fallback routes, outcomes and the members of a cluster need no rule of their own.

// sentOnPrefix begins the name of the property.
const sentOnPrefix = "fingerpost:sent-on:"

// encodedTrue is the AMQP encoding of the property's value.
const encodedTrue = "\x41"

// noLocalSelector returns the selector for a receiver of the connection. It returns "" for an address
// whose adapter passes messages on as its own, so that their connection is not known.
func (c *conn) noLocalSelector(address string) string {
	if outlet, _ := c.n.owned(address, ""); outlet != nil {
		return ""
	}
	return `"` + sentOnPrefix + c.n.id + "/" + strconv.FormatUint(c.id, 10) + `" IS NULL`
}

// readSentOn returns the encoded value of such a property for a message of the connection. The name
// begins with wire.TypedPrefix.
func (c *conn) readSentOn(name string) string {
	var digits [20]byte
	node, id, _ := strings.Cut(name[len(wire.TypedPrefix+sentOnPrefix):], "/")
	if node == c.n.id && id == string(strconv.AppendUint(digits[:0], c.id, 10)) {
		return encodedTrue
	}
	return wire.EncodedNull
}
