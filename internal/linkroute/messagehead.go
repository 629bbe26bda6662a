package linkroute

import (
	"errors"

	"github.com/fingerpost/fingerpost/internal/amqp/brokername/inframe"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// An anonymous sender's address, and the names whose rights are checked, are inside the message,
// and may be spread over several frames. The functions here read them from the first part if they
// can, and otherwise join the parts that are queued.
//
// For example, a client with frames of 512 bytes sends 700 bytes of annotations before the
// properties. addressOf says "not yet" for the first part, which is therefore queued. When the second
// part arrives, link.pump asks again, and joinHead supplies both.

// A message's address must be within its first maxHead bytes.
const maxHead = 256 << 10

// addressIn returns the address of a message that begins with head. ok is false if more of the
// message is needed.
func addressIn(head []byte, isWhole bool) (to []byte, ok bool) {
	var s wire.Sections
	err := wire.ScanHead(head, &s)
	if err == nil && s.HeadComplete {
		return s.ToText(head), true
	}
	bad, _ := errors.AsType[*wire.DecodeError](err)
	return nil, isWhole || len(head) > maxHead || (bad != nil && !bad.Short)
}

// addressOf returns the address of the delivery that p begins. It is valid until the next call.
func (l *link) addressOf(p *part) (to []byte, ok bool) {
	to, ok = addressIn(p.payload, p.isLast())
	if ok || l.queue.isEmpty() {
		return to, ok
	}
	return addressIn(l.joinHead())
}

// headOf returns the head of the message that p begins, once enough of it has arrived.
func (l *link) headOf(p *part) (_ inframe.Head, isKnown bool) {
	head := inframe.ReadHead(p.payload, p.isLast())
	if !head.IsShort() || l.queue.isEmpty() {
		return head, !head.IsShort()
	}
	payload, isWhole := l.joinHead()
	head = inframe.ReadHead(payload, isWhole)
	return head, !head.IsShort() || len(payload) > maxHead
}

// joinHead joins the waiting frames of the first delivery in the queue, up to about maxHead bytes.
func (l *link) joinHead() (head []byte, isWhole bool) {
	isWhole = l.isClosing()
	for _, x := range l.queue.parts[l.queue.head:] {
		head = append(head, x.payload...)
		isWhole = isWhole || x.isLast()
		if x.isLast() || len(head) > maxHead {
			break
		}
	}
	return head, isWhole
}
