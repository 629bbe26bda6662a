package dataplane

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// Connection describes an open connection for operators.
type Connection struct {
	// ID identifies the connection, as [Node.CloseConnection] expects it in decimal.
	ID uint64
	// Class is "client", "websocket", "router", "hop" or "other-protocol".
	Class string
	// Container is the other end's container id or, for a Fingerpost router, its name.
	Container string
	// Remote is the other end's network address.
	Remote string
	// Transport is "tcp", "tls", "websocket" or "websocket+tls".
	Transport string
	// User is the name that the client logged in with. It is empty for ANONYMOUS.
	User string
	// Mechanism is the SASL mechanism, or empty if there was none.
	Mechanism string
	// Role is the name of the client's role at $management.
	Role string
	// NodeID is the other end's node id if it is a Fingerpost router, and otherwise empty.
	NodeID string
	// Hop names the dialled hop, the neighbour, or the broker of another protocol. It is empty for
	// an AMQP client.
	Hop string
	// Since is when the connection opened.
	Since time.Time
	// Links is the number of attached links.
	Links int
	// Received counts the messages received or, for another protocol, the bytes.
	Received uint64
	// Sent counts the copies sent or, for another protocol, the bytes.
	Sent uint64

	// PassedLinks is how many of Links are passed to a broker by link routes.
	PassedLinks int
	// PassedTo lists, separated by spaces, the brokers that the client is connected to through the
	// router.
	PassedTo string

	brokerUser string // the name in User, if only a broker checks it
}

// Link describes a link for operators.
type Link struct {
	// Connection is the ID of the link's connection.
	Connection uint64
	// Container is the [Connection.Container] of the link's connection.
	Container string
	// Name is the link's AMQP name.
	Name string
	// Class is "sender", "anonymous", "management", "receiver", "hop", "passed-sender" or
	// "passed-receiver".
	Class string
	// Address is a sender's target, a receiver's source, or the target at a hop.
	Address string
	// Credit is the sending end's credit.
	Credit uint32
	// InFlight counts the messages without an outcome, or the copies that are queued or unsettled.
	InFlight int
	// Messages counts the messages received, or the copies sent.
	Messages uint64
	// Limited reports that no route matches the link's target. A sender without a store may then send
	// only one message at a time.
	Limited bool
	// AwaitsRoute is how long a sender's oldest message has waited for a route. It is zero until that
	// time exceeds 10 seconds, or the delivery timeout if that is shorter.
	// A link between two routers has it while the later one hands messages back, or says why they wait there.
	AwaitsRoute time.Duration
	// Lack is the later router's reason for that, at the earlier one.
	Lack string
	// PausesSession is how long a sender's waiting messages have kept its session's other links from
	// sending, for lack of memory.
	PausesSession time.Duration
	// UnreadReplies counts the replies that wait for the link's dynamic address. It is zero unless a
	// further one was refused in the last minute.
	UnreadReplies int
	// Backlog describes the send queue of a receiver. It is zero for other links.
	Backlog
	// Origin is the origin of a receiver's route. It is empty for other links.
	Origin string

	// State is "attaching", "attached" or "moving". It and the fields below are set only for a
	// passed link.
	State string
	// Hop names the link's broker.
	Hop string
	// Remote is the link's address at the broker.
	Remote string
	// MovingTo names the broker that a moving link is going to.
	MovingTo string
	// Reason says what the link is waiting for.
	Reason string
	// VirtualHost is the virtual host that the link uses at Hop, if its connection names one.
	VirtualHost string
	// Standby is "ready", or the reason why the standby is not ready. It is empty if no standby
	// route matches.
	Standby string
}

// connections returns the connections in the order of their ids.
func (n *Node) connections() []*conn {
	n.mu.Lock()
	all := slices.Collect(maps.Values(n.conns))
	n.mu.Unlock()
	slices.SortFunc(all, func(a, b *conn) int { return cmp.Compare(a.id, b.id) })
	return all
}

// listedConnections returns the connections that operators see.
func (n *Node) listedConnections() []*conn {
	return slices.DeleteFunc(n.connections(), func(c *conn) bool { return c.client.front != nil })
}

// Connections returns the open connections, oldest first. It takes their locks one at a time.
func (n *Node) Connections() []Connection {
	all := n.passing.otherConnections()
	for _, c := range n.listedConnections() {
		c.transport.Lock()
		x := Connection{
			ID: c.id, Class: c.class.String(), Container: c.container(), Remote: c.transport.RemoteAddr().String(), Transport: c.transport.Transport(),
			User: c.transport.Engine.User(), Mechanism: string(c.transport.Engine.Mechanism()), Role: c.caller.Role.String(), NodeID: c.peerID,
			Since: wallTime(c.since), Received: c.counters.received, Sent: c.counters.sent,
		}
		if c.dialled != nil {
			x.Role = access.RoleNone.String()
			x.Hop = endpointText(&c.dialled.endpoint)
		}
		if c.passed != nil {
			received, sent := c.passed.Messages()
			x.Received += received
			x.Sent += sent
			if name := c.passed.LoginName(); name != "" {
				x.User = name + " (at the broker)"
				x.brokerUser = name
			}
			c.passed.EngineLinks(func(*engine.Link) { x.PassedLinks++ })
			x.PassedTo = c.passed.BrokerNames()
		}
		c.transport.Engine.Links(func(*engine.Link) { x.Links++ })
		c.transport.Mutex().Unlock()
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b Connection) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

func (c *conn) container() string {
	open := c.transport.Engine.Remote()
	id := open.ContainerID
	if c.claimsRouter() {
		id = routerName(open)
	}
	return id[:min(len(id), 200)]
}

const maxListedLinks = 10_000

// Links returns at most 10,000 attached links, starting with the oldest connection.
func (n *Node) Links() []Link {
	all := slices.Grow([]Link(nil), int(min(n.stats.count.attachedLinks(), maxListedLinks)))
	for _, c := range n.listedConnections() {
		if len(all) >= maxListedLinks {
			break
		}
		all = c.appendLinks(all)
	}
	return all
}

func (c *conn) appendLinks(links []Link) []Link {
	first := len(links)
	c.transport.Lock()
	defer c.transport.Mutex().Unlock()
	c.transport.Engine.Links(func(l *engine.Link) {
		if len(links) >= maxListedLinks {
			return
		}
		x := Link{Connection: c.id, Container: c.container(), Name: l.Name(), Credit: l.Credit()}
		switch own := l.Context.(type) {
		case *inboundLink:
			x.Class = own.class().String()
			x.Address = own.target
			x.InFlight = own.credit.inFlight
			x.Messages = own.messages
			x.Limited = own.credit.limited
			x.AwaitsRoute = own.awaitsRouteFor(now())
			x.showLack(c.node, &own.handBack.lack, nil)
			x.PausesSession = own.pausesSessionFor(now())
			if own.isDynamic {
				x.UnreadReplies = c.node.dynamic.countIfRefusing(own.target)
			}
		case *receiver:
			x.Class = linkReceiver.String()
			x.Address = own.address
			x.InFlight = own.Busy()
			x.Messages = own.sent
			x.Backlog = own.describeBacklog()
			x.Silent = c.transport.SilentFor()
			x.Origin = own.origin()
			if own.isDynamic {
				x.UnreadReplies = c.node.dynamic.countIfRefusing(own.address)
			}
		case *sendQueue:
			x.Class = linkHop.String()
			x.Address = own.target
			x.InFlight = own.Busy()
			x.Messages = own.sent
			x.showLackAhead(own)
		default:
			return
		}
		x.Address = masked(x.Address)
		links = append(links, x)
	})
	if c.passed != nil {
		c.passed.EngineLinks(func(l *engine.Link) {
			if len(links) < maxListedLinks {
				links = append(links, describePassed(Link{
					Connection: c.id,
					Container:  c.container(),
					Name:       l.Name(),
					Credit:     l.Credit(),
				}, l))
			}
		})
	}
	slices.SortFunc(links[first:], func(a, b Link) int { return cmp.Compare(a.Name, b.Name) })
	return links
}

// showLackAhead shows why a later router cannot deliver the copies of a queue. The caller holds the lock.
func (x *Link) showLackAhead(q *sendQueue) {
	if q.is(health.HandedBack) {
		x.showLack(q.node, &q.offers.lack, q.offers.reason)
	} else if q.outage != nil && q.Busy() > 0 {
		x.showLack(q.node, &q.outage.lack, q.outage.reason)
	}
}

func (x *Link) showLack(n *Node, lack *lackShown, reason *wire.State) {
	if age := lack.age(n, now()); age > 0 {
		x.AwaitsRoute = age
		x.Address = lack.address
		if reason != nil {
			x.Lack = peerText(reason.Error.Description)
		}
	}
}

// Backlog describes the copies that are queued for a hop.
type Backlog struct {
	// Depth is the number of queued copies.
	Depth int
	// Bytes is the total size of the queued copies.
	Bytes int
	// Slow reports that the queue exceeded its soft limit, and has not been empty since.
	Slow bool
	// Stalled is how long copies have waited while the hop accepted none. It is updated
	// periodically. For a receiver that holds unsettled copies, or for which only a source's
	// messages or only accepted replies wait, it is zero unless a copy has timed out in the last minute.
	Stalled time.Duration
	// Paused is how long a source's messages have waited for a receiver that holds none, and asks
	// for none. It is zero unless Stalled is.
	Paused time.Duration

	// Unanswered is how long the hop has had unsettled copies without settling any. It is zero
	// until that time reaches the delivery timeout and, for a receiver, three times the longest
	// time that it has taken before.
	Unanswered time.Duration

	// Overloaded reports that a copy has waited beyond its timeout in the last minute, while the hop
	// was taking others.
	Overloaded bool

	// Silent is how long a connected peer has been silent, as after a power loss or a freeze. It is
	// zero until the node has noticed that.
	Silent time.Duration
}

// describeBacklog returns the queue's Backlog. The caller holds the lock.
func (q *sendQueue) describeBacklog() (b Backlog) {
	if q.backlog == nil {
		return b
	}
	b = Backlog{Depth: q.waiting.count + len(q.delayed), Bytes: q.bytes, Slow: q.is(health.Slow), Unanswered: q.unansweredFor(now())}
	b.Overloaded = q.isOverloaded(now())
	since := q.factsNow().WaitingSince
	hasFailed := q.pace.failedAt != 0 && now()-q.pace.failedAt < int64(overloadShownFor)
	switch waited := time.Duration(now() - since); {
	case since == 0, q.is(health.Drained):
	case !q.isClientReceiver() || q.link == nil || hasFailed:
		b.Stalled = waited
	case q.countUnsettled() > 0: // The receiver is busy, or else Unanswered says so.
	case q.waiting.hasOnly(func(c *Copy) bool { return c.delivery.isAcceptedReply() }): // A caller may read late.
	case q.waiting.hasOnly((*Copy).isJob):
		b.Paused = waited
	default:
		b.Stalled = waited
	}
	return b
}

func (r *ring) hasOnly(is func(*Copy) bool) bool {
	for i := range r.count {
		if !is(r.at(i)) {
			return false
		}
	}
	return true
}

// add adds the backlog of another queue of the same hop.
func (b *Backlog) add(x Backlog) {
	b.Depth += x.Depth
	b.Bytes += x.Bytes
	b.Slow = b.Slow || x.Slow
	b.Overloaded = b.Overloaded || x.Overloaded
	b.Stalled = max(b.Stalled, x.Stalled)
	b.Unanswered = max(b.Unanswered, x.Unanswered)
}

// name names the hop for operators.
func (q *sendQueue) name() string {
	switch {
	case q.peer != nil:
		return endpointText(&q.peer.endpoint)
	case q.link != nil:
		if r, ok := q.link.Context.(*receiver); ok {
			return r.origin() + ", of " + label(r.address)
		}
	}
	return "a receiver"
}

// CloseConnection closes the connection whose [Connection.ID] is id, in decimal, and reports
// whether it existed. It sends a close frame. A hop is dialled again when it is needed.
func (n *Node) CloseConnection(id string) bool {
	number, err := strconv.ParseUint(id, 10, 64)
	if err != nil {
		return false
	}
	n.mu.Lock()
	c := n.conns[number]
	n.mu.Unlock()
	if c == nil {
		return n.passing.others.CloseConnection(number)
	}
	c.transport.Close(&engine.ConnectionError{
		Condition: wire.CondConnectionForced,
		Text:      fmt.Sprintf("connection %d was closed by an operator", number),
	})
	return true
}
