package amqp

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/internal/store/spool"
)

// The subscription of a slow consumer is never empty, so it has no proof for a changeover, and the broker deletes it
// when the token expires. As the last resort the router reads the backlog into its memory and its spool, which empties
// the link. When the link has ended, the router stands in for the subscription: it delivers these messages before those
// of the new link, and takes their outcomes.
//
// Messages stay unsettled at the broker, unless it seems to have reached its limit of those (see Silence). The
// router then accepts them. Such a subscription would not have outlived a crash of the router either.
// An idle address of unknown kind is read ahead too, but only around the expiry, and never accepted.

// NamesSubscription reports whether a receiver's source and the broker's answer name a subscription that ends with
// the link.
func NamesSubscription(asked, answer *wire.Source) bool {
	mayOutlast := func(s *wire.Source) bool { return outlastsLinks(s) || slices.Contains(s.Capabilities, "shared") }
	return (NamesTopic(asked) || NamesTopic(answer)) && !mayOutlast(asked) && !mayOutlast(answer)
}

// outlastsLinks reports whether a topic's source may name a subscription that is kept without any link. "::" names the
// queue of a subscription at Artemis, and "/subscriptions/" at Service Bus.
func outlastsLinks(s *wire.Source) bool {
	return s.Durable != 0 || s.ExpiryPolicy == wire.ExpireNever ||
		strings.Contains(s.Address, "::") || strings.Contains(strings.ToLower(s.Address), "/subscriptions/")
}

// ReadAhead holds the messages that one receiver keeps. The lock of its link guards it.
type ReadAhead struct {
	Account *memory.Account // nil for no bound
	Shelf   spool.Shelf

	bytes   int   // of memory
	spooled int   // counts messages
	largest int   // of the messages so far, with its overhead
	typical int   // is the moving average of their sizes
	refusal error // of the latest message that the spool was given, or nil
}

// Kept is the payload of a message in a ReadAhead.
type Kept struct {
	Payload []byte // nil while it is spooled

	item spool.Item
	size int // as counted in ReadAhead.bytes
}

// IsSpooled reports whether the payload is on disk.
func (k *Kept) IsSpooled() bool { return k.item != spool.Item{} }

// Read returns the payload, from wherever it is.
func (k *Kept) Read() ([]byte, error) {
	if k.IsSpooled() {
		return k.item.Read()
	}
	return k.Payload, nil
}

const (
	// keptOverhead is the memory of a kept message besides its payload, about.
	keptOverhead = 512

	// readAheadCredit hides the round trip to the broker.
	readAheadCredit = 256
)

// share returns how many more bytes may stay in memory. A receiver gets as much as stays free before the budget is tight,
// so one alone has a quarter of the budget, and many together slow no sender.
func (r *ReadAhead) share() int {
	if r.Account == nil {
		return 1 << 30
	}
	b := r.Account.Budget()
	return int(min(b.Limit()/2-b.Used()-int64(r.bytes), 1<<30))
}

// room returns how many more bytes may be kept. Messages on their way to the spool may use a budget that is tight.
func (r *ReadAhead) room() int {
	if r.Account == nil || r.refusal != nil {
		return r.share()
	}
	b := r.Account.Budget()
	return int(min(b.Limit()/4*3-b.Used(), b.Limit()/2-2*int64(r.bytes), 1<<30))
}

// MaxSize returns the size in bytes up to which messages can be read ahead. Each passes through memory whole.
func (r *ReadAhead) MaxSize() int { return int(min(r.Account.Budget().Limit()/8, 512<<20)) }

// Spools reports whether messages may go to the spool one at a time, whatever the budget: others may hold that for longer
// than the token lasts. Only their overhead stays in memory, and once the limit is reached, it has to be small.
func (r *ReadAhead) Spools() bool {
	if r.Account == nil || r.refusal != nil {
		return false
	}
	b, most := r.Account.Budget(), r.MaxSize()
	allowed := most
	if b.Used() >= b.Limit() {
		allowed /= 16
	}
	return r.largest <= 2*most && r.spooled*keptOverhead <= allowed // A buffer may have twice its message's size.
}

// HasRoom reports whether n more bytes of a message may be kept.
func (r *ReadAhead) HasRoom(n int) bool { return r.room() >= n || r.Spools() }

// Credit returns the credit with which a link that has some reads ahead. It is 0 if there is no room.
func (r *ReadAhead) Credit(have int) int {
	want := 1 // The size of messages is not known yet.
	if r.largest > 0 {
		want = max(min(r.room()/(2*r.largest), readAheadCredit), 0)
	}
	if r.Spools() { // Then messages that are larger than expected cost no memory.
		want = max(want, 1, min(r.MaxSize()/cmp.Or(r.typical, math.MaxInt), readAheadCredit))
	}
	if have > want/2 { // More is not worth a flow frame.
		return min(have, want)
	}
	return want
}

// IsFull reports whether the link has stopped reading ahead for want of memory.
func (r *ReadAhead) IsFull() bool { return r.Credit(0) == 0 }

// Keep counts the memory of a message whose Payload has changed.
func (r *ReadAhead) Keep(k *Kept) {
	r.NoteSize(cap(k.Payload))
	r.setSize(k, cap(k.Payload)+keptOverhead)
}

// NoteSize has later credit allow for a payload of that size.
func (r *ReadAhead) NoteSize(size int) { r.largest = max(r.largest, size+keptOverhead) }

func (r *ReadAhead) setSize(k *Kept, size int) {
	r.bytes += size - k.size
	r.Account.Add(int64(size - k.size))
	k.size = size
}

// Spill moves a whole message to the spool if the receiver has used a third of its memory. The other two thirds are for
// the overhead of spooled messages, and for the next to arrive. A message that the spool refuses stays in memory.
func (r *ReadAhead) Spill(k *Kept) {
	if k.IsSpooled() {
		return
	}
	r.typical = (3*cmp.Or(r.typical, k.size) + k.size) / 4
	if max(r.bytes, 2*r.largest) <= r.share()/4 {
		return
	}
	item, err := r.Shelf.Put(k.Payload)
	if r.refusal = err; err == nil {
		k.Payload, k.item, r.spooled = nil, item, r.spooled+1
		r.setSize(k, keptOverhead)
	}
}

// Drop frees the memory and the spool of a message. It does not change the Payload.
func (r *ReadAhead) Drop(k *Kept) {
	if r.Shelf.Remove(k.item); k.IsSpooled() {
		r.spooled--
	}
	k.item = spool.Item{}
	r.setSize(k, 0)
}

// Clear frees all messages.
func (r *ReadAhead) Clear() {
	r.Shelf.Clear()
	r.Account.Add(-int64(r.bytes))
	r.bytes, r.spooled = 0, 0
}

// Largest returns the size of the largest message so far.
func (r *ReadAhead) Largest() int { return r.largest }

// Bytes returns the memory of what is kept.
func (r *ReadAhead) Bytes() int { return r.bytes }

// WhyFull returns the reason that operators are given for a receiver that IsFull. It is the same at each try.
func (r *ReadAhead) WhyFull() error {
	why := "check limits.memory"
	if r.refusal != nil {
		cause := r.refusal
		if e, ok := errors.AsType[*fs.PathError](cause); ok {
			cause = e.Err
		}
		why = cause.Error() + "; check limits.spool and TMPDIR"
	}
	return fmt.Errorf("the backlog of the subscription does not fit into the router, and the broker may delete the rest when the token expires: "+
		"%s, or give the consumer a queue", why)
}
