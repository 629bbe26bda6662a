package dataplane

import (
	"cmp"
	"errors"
	"slices"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// InletOptions configures an Inlet. The zero value is usable.
type InletOptions struct {
	// Account says which addresses the inlet may send to. Nil allows all names without a scheme.
	Account *access.Account
	// Source is returned by Message.Source, so that an outlet can tell where a message came from.
	Source any
	// Own is the scheme of the adapter's own hops. The inlet's messages reach these hops through
	// their outlets, even if the hops are neighbours.
	Own string
	// Inside is a scheme whose names are normally passed to the adapter (see [Node.Handle]). For
	// this inlet's messages the node looks those names up in the table instead.
	Inside string
	// MaxMessage is the size in bytes of the largest message, at most 16 MiB. Zero means 1 MiB, or
	// 16 MiB if Inside is set.
	MaxMessage int
	// Asides marks the inlet's messages as needing no receiver. A message without a route is then
	// not counted as unrouted.
	Asides bool
	// IsClient makes a fan-out need each of its routes, as it does for a client's message.
	IsClient bool
	// Window is the most messages that the adapter lets wait for an outcome at one time. Zero means
	// [Options.LinkCredit].
	Window int
	// Filter, unless it is nil, limits the routes that apply.
	Filter RouteFilter
}

// RouteFilter selects the routes for messages that another member of the cluster has already
// routed. The node caches its results, so they must depend only on the arguments, and an adapter
// must use a single filter.
type RouteFilter interface {
	// Follows reports whether a route, which leads to the given hop, applies.
	Follows(*routetable.Route, *routetable.Hop) bool
}

// PropertySource is an [InletOptions.Source] that gives its messages further properties, for the
// route options "when" and "hash-key".
type PropertySource interface {
	// MessageProperty returns a property that the message itself lacks. It may be called from any
	// goroutine.
	MessageProperty(m *Message, name string) (text string, ok bool)
}

// Inlet passes the messages of one connection of another system into the node. Its methods are
// not safe for concurrent use. Messages reach each hop in the order in which they were sent.
//
// An inlet has no credit: the adapter stops reading its connection while Window messages have no
// outcome. Pre-settled messages are dropped and counted at a hop's hard limit.
type Inlet struct {
	// Tag is what [Message.Tag] returns for the messages sent from now on.
	Tag int64

	// Publish identifies the next message that is sent. Sending clears it.
	Publish Publish

	// Sender is shown in traces of the messages sent from now on. If it is zero, traces show the
	// inlet's account.
	Sender Sender

	conn *conn
	link *inboundLink
	most int // the largest message in bytes

	given []directResult // scratch for SendStraight
}

// Sender identifies an adapter's client in a trace. Name is the client's own name, User is its
// login, and Remote is its network address.
type Sender struct{ Name, User, Remote string }

// inletTraits holds the InletOptions that routing needs. Other kinds of link have at most a filter.
type inletTraits struct {
	quiet       bool // InletOptions.Asides
	isClient    bool
	source      any
	inside, own string
	filter      RouteFilter
}

func (x *inletTraits) sharesPlans() bool { return x.inside == "" && x.filter == nil }

// NewInlet returns a new inlet. An inlet does not need to be closed.
func (n *Node) NewInlet(o InletOptions) *Inlet {
	if o.Account == nil {
		o.Account = &access.Account{}
	}
	o.Window = cmp.Or(o.Window, n.options.LinkCredit)
	if o.MaxMessage == 0 {
		o.MaxMessage = maxAdapterMessage
		if o.Inside != "" {
			o.MaxMessage = maxWhole // An ordered stream must not have gaps.
		}
	}
	c := &conn{node: n, account: o.Account}
	l := &inboundLink{
		conn:  c,
		kind:  inletLink,
		inlet: inletTraits{quiet: o.Asides, isClient: o.IsClient, source: o.Source, inside: o.Inside, own: o.Own, filter: o.Filter},
	}
	l.credit.window.Store(int32(o.Window))
	return &Inlet{conn: c, link: l, most: min(o.MaxMessage, maxWhole)}
}

// MaxMessage returns the size in bytes of the largest message that the inlet accepts.
func (in *Inlet) MaxMessage() int { return in.most }

// ErrTooLarge is returned for a message larger than MaxMessage. An inlet does not stream.
var ErrTooLarge = errors.New("the message is too large")

var errNodeStopped = errors.New("the node is stopped")

// Send routes a complete encoded AMQP message by its "to" address. Its copies are delivered by
// [Inlet.Flush], and payload must not change until then. Message.MarshalBinary of go-amqp makes such
// a payload.
//
// If onOutcome is nil, the message is pre-settled. Otherwise onOutcome is called once, from any
// goroutine and possibly before Send returns. It runs under a lock of the inlet, so it should only
// queue the result. Do not call Send while holding a lock that onOutcome acquires.
//
// An address without a route is rejected with amqp:not-found. An error means that the payload is
// malformed or too large, or that the node has stopped, and onOutcome is not called.
// Send does not allocate in steady state.
func (in *Inlet) Send(payload []byte, onOutcome func(Outcome)) error {
	return in.SendAs("", payload, onOutcome)
}

// SendAs is like [Inlet.Send], but routes the message by the given address. An empty address means
// the message's own. The next hop is not told the address, so a message without a "to" needs a route
// whose hop has a name.
func (in *Inlet) SendAs(address string, payload []byte, onOutcome func(Outcome)) error {
	if in.conn.node.ctx.Err() != nil {
		return errNodeStopped
	}
	return in.send(address, payload, onOutcome, durableRole{}, stamp{})
}

// send routes a message. role is zero unless the message is durable, and id is zero unless it is
// also retained.
func (in *Inlet) send(address string, payload []byte, onOutcome func(Outcome), role durableRole, id stamp) error {
	publish := in.Publish
	in.Publish = Publish{}
	if len(payload) > in.most {
		return ErrTooLarge
	}
	c := in.conn
	l := in.link
	c.mu.Lock() // Unlike release, Unlock keeps the cached time and the counts until Flush.
	defer c.mu.Unlock()
	d := newDelivery(c, l, nil)
	d.Payload = payload
	d.Settled = onOutcome == nil
	x := d.ensureExtras()
	x.onOutcome.set(onOutcome)
	x.origin.source = l.inlet.source
	x.origin.tag = in.Tag
	x.naming.lookupAs = address
	x.mesh.Publish = publish
	if err := wire.ScanHead(payload, &d.scan); err != nil {
		d.recycle()
		return err
	}
	x.durable.set(role)
	x.identity.stamp = id
	if role.receipt != nil {
		x.onOutcome.set(role.receipt.endUnrouted)
	}
	d.copyIfUnsettled()
	l.take(d)
	if s := &in.Sender; s.Name != "" && c.node.traces.Any() {
		l.beginTrace(d)
		if d.traced {
			x.trace.setSender(s.Name, s.User, s.Remote)
		}
	}
	c.forward(l, d)
	return nil
}

// Flush hands the copies of the messages sent so far to their outlets.
func (in *Inlet) Flush() {
	in.conn.lock()
	in.conn.release()
	in.conn.AfterInput(false)
	in.conn.node.embedding.releaseIfStopped()
}

// Send sends an encoded AMQP message from the node itself to an address, and reports whether any
// copy was made. The address outranks the message's "to", and the caller may reuse payload. A node
// that has stopped makes no copy.
func (n *Node) Send(to string, payload []byte) bool {
	return n.ctx.Err() == nil && n.sendOwn(to, slices.Clone(payload), nil)
}

// sendOwn is like Send, but takes the payload over. onOutcome may be nil. It runs under a lock, so it
// should only queue the result.
func (n *Node) sendOwn(to string, payload []byte, onOutcome func(Outcome)) bool {
	l := &inboundLink{conn: n.self, target: to, hasTarget: true}
	var scan wire.Sections
	if wire.ScanHead(payload, &scan) != nil {
		return false
	}
	var b batch
	n.self.lock()
	d := newDelivery(n.self, nil, nil)
	d.receivedAt = n.self.clock()
	d.Payload = payload
	d.owned = true
	d.scan = scan
	d.ensureExtras().onOutcome.set(onOutcome)
	if to != "" && to != string(scan.ToText(payload)) {
		d.extra.naming.give(to, false)
	}
	p := n.plans.find(l, &d.Message)
	sent := p.isFound() && p.problem.text == "" && !p.isDiscarded() && n.makeCopies(d, p, &b) > 0
	if !sent {
		d.recycle()
		n.stats.count.managementUnanswered.Add(1)
	}
	n.self.release()
	b.deliver(n, false)
	return sent
}

// inletOrigin is what an adapter has attached to a message, for its outlets to read.
type inletOrigin struct {
	source any   // InletOptions.Source
	tag    int64 // Inlet.Tag
}
