package load

import (
	"bytes"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// Number is a placeholder in the address or a property of a Routed message. It is replaced with the
// message's number.
const Number = "########"

// Routed describes messages whose path to the receiver depends on the peer's routes. It needs one
// sender and one receiver, and replaces Options.Address.
type Routed struct {
	To         string     // the target of the link, or on an anonymous link the message's address
	Properties wire.Map   // application properties
	Next       func() int // returns the number of the next message; nil if no text has a Number

	Source string // where the messages must arrive; a pattern if it ends in *
	Decoy  string // an address or pattern at which no message may arrive; may be empty
}

// head returns the bytes before the stamp, and the part of them that holds the Number.
func (x *Routed) head(o *Options) (head, number []byte, err error) {
	m := wire.Message{ApplicationProperties: x.Properties}
	if o.Anonymous {
		m.Properties = &wire.Properties{To: x.To, HasTo: true}
	}
	if head, err = m.Append(nil); err != nil {
		return nil, nil, err
	}
	head = appendHead(head, "", o.Size)
	if i := bytes.Index(head, []byte(Number)); i >= 0 {
		number = head[i : i+len(Number)]
	}
	return head, number, nil
}

// putNumber fills b with the last decimal digits of n.
func putNumber(b []byte, n int) {
	for i := len(b) - 1; i >= 0; i-- {
		b[i] = byte('0' + n%10)
		n /= 10
	}
}

// Scatter returns a function that yields each number below n once in n calls, with successive
// numbers far apart, and then starts again.
func Scatter(n int) func() int {
	at := 0
	step := pick.Stride(n)
	return func() int {
		at = (at + step) % n
		return at
	}
}
