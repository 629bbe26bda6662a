package forwarder

import (
	"errors"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// InletOptions say what an inlet is for. The zero value is usable.
type InletOptions struct {
	Account    *admin.Account // what may be sent to; nil is all plain names, and no scheme
	Source     any            // given back by Message.Source: an outlet knows by it where a message came from
	Own        string         // the scheme of the adapter's own hops: what it sends reaches them by their outlets, though they are neighbours
	Inside     string         // the scheme whose outlet the adapter is: for this inlet its names are looked up in the table
	MaxMessage int            // bytes of a message; 0 is 1 MiB, with Inside 16 MiB, the most
	Asides     bool           // what it sends is said by the way: what finds no row is nobody's loss, and not told among what is unrouted
	Window     int            // messages without an outcome that the adapter lets its connection have; 0 is Options.LinkCredit
}

// PropertySource is an InletOptions.Source that gives its messages further properties, for `when`
// and `hash-key`. It is asked for names that the message itself lacks, from any goroutine.
type PropertySource interface {
	MessageProperty(m *Message, name string) (text string, ok bool)
}

// Inlet is the way in for the messages of one connection of another protocol. Its methods are not safe for concurrent use, as those of a
// connection's reader need not be. What it sends goes out in the order that it was sent in, to each hop.
//
// An inlet has no credit: the adapter stops reading its connection while Window messages have no outcome. What wants no outcome is
// dropped and counted at the hard limit of a hop.
type Inlet struct {
	Tag int64 // given back by Message.Tag of what is sent from now on

	c    *conn
	l    *inboundLink
	most int // bytes of a message

	given []directResult // scratch of SendStraight
}

// inletTraits holds the InletOptions that routing needs. It is zero for the other kinds of link.
type inletTraits struct {
	quiet       bool // InletOptions.Asides
	source      any
	inside, own string
}

// NewInlet makes an inlet. It needs no closing: it is gone when what it sent has its outcomes.
func (n *Node) NewInlet(o InletOptions) *Inlet {
	if o.Account == nil {
		o.Account = &admin.Account{}
	}
	if o.Window == 0 {
		o.Window = n.options.LinkCredit
	}
	if o.MaxMessage == 0 {
		if o.MaxMessage = streamThreshold; o.Inside != "" {
			o.MaxMessage = maxWhole // what has its place in an order is not left out of it
		}
	}
	c := &conn{n: n, account: o.Account}
	l := &inboundLink{c: c, kind: inletLink, inlet: inletTraits{quiet: o.Asides, source: o.Source, inside: o.Inside, own: o.Own}}
	l.credit.window.Store(int32(o.Window))
	return &Inlet{c: c, l: l, most: min(o.MaxMessage, maxWhole)}
}

// MaxMessage is the most bytes of a message that the inlet takes.
func (in *Inlet) MaxMessage() int { return in.most }

// ErrTooLarge refuses a message that an inlet does not take: they do not cut through.
var ErrTooLarge = errors.New("the message is too large")

// Send takes a whole AMQP message, which has its address as `to`, and works out who gets it. The copies leave with Flush, up to which
// payload must stay as it is. told gets the outcome once, from any goroutine and perhaps before Send returns: a lock of the inlet is held, so
// it may only enqueue, and Send must not be called with what it locks. Where told is nil the message is pre-settled.
//
// An address that matches nothing is rejected, amqp:not-found. An error says that the payload is no message, or too large: told is not
// called. Cost: that of a transfer without the AMQP, no allocation in steady state.
func (in *Inlet) Send(payload []byte, onOutcome func(Outcome)) error {
	return in.SendAs("", payload, onOutcome)
}

// SendAs is Send of a message that is looked up by another address than its own; empty is its own.
func (in *Inlet) SendAs(address string, payload []byte, onOutcome func(Outcome)) error {
	if len(payload) > in.most {
		return ErrTooLarge
	}
	c, l := in.c, in.l
	c.mu.Lock() // and not release: the clock and what is counted serve all that is sent up to Flush
	defer c.mu.Unlock()
	d := newDelivery(c, l, nil)
	d.Payload, d.Settled = payload, onOutcome == nil
	x := d.ensureExtras()
	x.onOutcome, x.source, x.tag, x.lookupAs = onOutcome, l.inlet.source, in.Tag, address
	if err := wire.ScanHead(payload, &d.scan); err != nil {
		d.recycle()
		return err
	}
	d.retainIfUnsettled()
	l.take(d)
	c.forward(l, d)
	return nil
}

// Flush hands the copies of what was sent to their outlets.
func (in *Inlet) Flush() {
	in.c.lock()
	in.c.release()
	in.c.AfterInput(false)
}

// Send sends a message of the node's own to an address. It reports whether somebody gets it.
func (n *Node) Send(to string, payload []byte) bool { return n.sendOwn(to, payload, nil) }

// sendOwn sends a message of the node's own to an address. It reports whether somebody gets it; told, where not nil, hears what became of
// it then, under a lock: it may only enqueue.
func (n *Node) sendOwn(to string, payload []byte, onOutcome func(Outcome)) bool {
	l := &inboundLink{c: n.self, target: to, hasTarget: true}
	var scan wire.Sections
	if wire.ScanHead(payload, &scan) != nil {
		return false
	}
	var b batch
	n.self.lock()
	d := newDelivery(n.self, nil, nil)
	d.Payload, d.owned, d.scan = payload, true, scan
	d.ensureExtras().onOutcome = onOutcome
	p := n.findPlan(l, &d.Message, &n.self.reader.groups)
	sent := p.found && p.problem.text == "" && !p.discarded && n.makeCopies(d, p, &b) > 0
	if !sent {
		d.recycle()
		n.count.managementUnanswered.Add(1)
	}
	n.self.release()
	b.deliver(n, false)
	return sent
}
