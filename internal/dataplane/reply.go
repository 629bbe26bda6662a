package dataplane

import (
	"container/list"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// Replies return on the connection that carries the requests, whichever router has dialled it. A node that
// sends to another attaches a receiver on $reply/<its id>/*. Over that link the other node sends the replies
// for the first and for the nodes behind it. The other node learns their ids from the requests that
// arrive on the connection. For each id it adds a route $reply/<id>/* → link:N with the origin
// link:N/<id>. Such a route is called a path. If A sends to B, and B to C:
//
//	a request with reply-to $reply/A/x     A ──▶ B ──▶ C    C learns the path $reply/A/* → B's reply link
//	its reply                              A ◀── B ◀── C    at B, A's own reply link has that route
//
// reply_link.go has the receiving end of such a link, and reply_path.go the paths. This file has the
// answering end, which decides what link holds each node's route. reply_successor.go tells a router that has
// restarted from its clone. reply_broker.go adds paths to the callers at a source's broker.

// replyPrefix begins the addresses of dynamic sources: $reply/<node id>/<random>.
const replyPrefix = "$reply/"

// nodeIDLen is the length of a node id in hexadecimal digits.
const nodeIDLen = 16

// keyProperty is the property of a reply link that proves two connections to be from the same node.
// Only the two ends know its value.
const keyProperty = wire.Symbol("fingerpost-reply-key")

// towardKey is a delivery annotation between nodes. It holds the address that a reply was routed by,
// if that is not the reply's own.
const towardKey = "x-opt-fingerpost-to"

func isNodeID[T string | []byte](s T) bool {
	if len(s) != nodeIDLen {
		return false
	}
	for i := range len(s) {
		if c := s[i]; (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}

// replyNode returns the node id in a reply address, and false for any other address.
func replyNode(address []byte) (id []byte, ok bool) {
	const end = len(replyPrefix) + nodeIDLen
	if len(address) <= end+1 || string(address[:len(replyPrefix)]) != replyPrefix || address[end] != '/' {
		return nil, false
	}
	id = address[len(replyPrefix):end]
	return id, isNodeID(id)
}

func replyPattern(id string) string { return replyPrefix + id + "/*" }

// replyRoutes tracks the table's routes for replies: which link holds each route, and which routes
// were used last.
type replyRoutes struct {
	node   *Node
	secret []byte // lasts as long as the node id: see reply_secret.go

	// mu guards the fields below. It is taken under a connection's lock, and held to queue edits.
	mu      sync.Mutex
	nodes   map[string]*replyHolder
	callers map[string]*replyPath // the paths to brokers, by the names of their temporary queues
	recent  list.List             // *replyPath values, most recently used first

	containers      map[string]*conn // the clients whose container id has routes, keyed by that id
	containerRoutes atomic.Int32     // the number of routes for container ids
}

// connReplies is the state for replies that go back over a connection. The connection's lock guards
// it.
type connReplies struct {
	link  *receiver             // the link on which another router receives replies, or nil
	paths map[string]*replyPath // the learned paths that lead to the other end, by replyPath.id

	awaitsEcho bool // another process has claimed the same replies: see reply_successor.go

	puller *pullerReplies // nil unless a source of the other end has asked for a reply link

	broker *brokerReplies // nil unless the node has dialled a broker

	container *containerReplies // the routes for replies to the client's container id
	warned    bool              // a duplicate container id has been logged
}

// replyHolder says where the replies for one node go: to that node's own links, or else to the
// connection on which its requests arrive. Invariant: len(own) == 0 or path == nil.
type replyHolder struct {
	key  string
	own  []*receiver // the last one gets the replies
	path *replyPath
	// order is the order of the next own link's route. The newest link goes first, since older
	// connections may be dead.
	order int
}

func (x *replyRoutes) init(n *Node) {
	x.node = n
	x.secret = loadReplySecret(n.table, n.id, n.log)
	x.nodes = map[string]*replyHolder{}
	x.callers = map[string]*replyPath{}
	x.containers = map[string]*conn{}
}

// key returns the value of keyProperty that this node shows to a peer.
func (x *replyRoutes) key(peer string) string {
	h := hmac.New(sha256.New, x.secret)
	h.Write([]byte(peer))
	return hex.EncodeToString(h.Sum(nil))
}

// replyTo returns the message's reply-to, or nil. It decodes the properties only if they have enough
// fields.
func (m *Message) replyTo() []byte {
	p := m.scan.Properties.Of(m.Payload)
	if !mayHaveField(p, replyToField) {
		return nil
	}
	raw, _, _ := wire.LookupProperty(p, "reply-to")
	text, _ := textOf(raw)
	return text
}

// textOf returns the content of an encoded string, symbol or binary that was already scanned. It aliases raw.
func textOf(raw []byte) (text []byte, ok bool) {
	const variableOne, variableFour = 0xa, 0xb // the subcategories of AMQP 1.0 part 1, 1.2
	switch {
	case len(raw) >= 2 && raw[0]>>4 == variableOne:
		return raw[2:], true
	case len(raw) >= 5 && raw[0]>>4 == variableFour:
		return raw[5:], true
	}
	return nil, false
}

// isDead reports whether an unrouted address is one of this node's reply addresses. Such an address
// never comes back, so no message waits for it. Only a dynamic target may yet get a receiver.
func (n *Node) isDead(address string) bool {
	return n.isOwnReplyAddress(address) && !n.dynamic.isTarget(address)
}

func (n *Node) isOwnReplyAddress(address string) bool {
	id, ok := replyNode(bytesOf(address))
	return ok && string(id) == n.id
}

// linkTo returns the link that takes the replies to an address at another router, or nil.
func (x *replyRoutes) linkTo(address string) *receiver {
	id, ok := replyNode(bytesOf(address))
	x.mu.Lock()
	defer x.mu.Unlock()
	switch h := x.nodes[string(id)]; {
	case !ok || h == nil:
		return nil
	case h.path != nil:
		return h.path.to
	default:
		return h.first()
	}
}

// first returns the own link whose route goes first. The node must have one.
func (h *replyHolder) first() *receiver { return h.own[len(h.own)-1] }

// learnReplyRoute learns where the replies to a message go. The caller holds the lock.
func (c *conn) learnReplyRoute(d *delivery) {
	switch {
	case c.replies.link != nil:
		if id, ok := replyNode(d.replyTo()); ok {
			c.learnPath(id)
		}
	case d.link.kind == sourceLink && !c.claimsRouter():
		d.link.source().learnBrokerPath(c, d.replyTo(), d.extras().pull.attempt.beganAt == 0)
	case c.client.accepted && !c.claimsRouter():
		if to := d.replyTo(); to != nil {
			c.learnContainerRoute(to)
		}
	}
}

// handleReplyAttach answers a node that asks for its own replies and for the replies to the nodes
// whose requests it forwards. Its id cannot be verified, so the first connection to claim an id
// gets it. A later connection must have the same key.
func (c *conn) handleReplyAttach(l *engine.Link) *engine.LinkError {
	key, _ := l.Remote().Properties.Get(string(keyProperty))
	text, _ := key.(string)
	if !c.isRouter() || !c.mayTakeReplies() {
		return unauthorized("to receive replies, a router needs a unique node id, a login if there are users, and $reply/* on its receive list if it has one")
	}
	if c.replies.link != nil || text == "" {
		return &engine.LinkError{Condition: wire.CondNotAllowed, Text: "a connection may have one reply link, which needs a key"}
	}
	if len(l.Remote().Source.Filter) > 0 {
		return badFilter("the link for a router's replies takes no filter")
	}
	r := c.newReceiver(l, replyPattern(c.peerID))
	r.farEnd = endsAtRouter
	r.paths = list.New()
	if err := c.node.replies.claim(r, text); err != nil {
		return err
	}
	l.Context = r
	c.replies.link = r
	c.node.stats.count.by.links[linkReceiver].Add(1)
	l.Accept(l.Remote().Source, l.Remote().Target, 0, engine.AttachOptions{})
	return nil
}

// claimsOtherNode reports whether the peer has named a node id other than this node's.
func (c *conn) claimsOtherNode() bool { return c.claimsRouter() && c.peerID != c.node.id }

// isRouter reports whether a peer that claims a node id is treated as a router. If the node has
// logins, the peer must be logged in, a neighbour, local, its hub, or one that a source pulls from.
func (c *conn) isRouter() bool {
	a := c.node.access.Load()
	if !c.claimsOtherNode() {
		return false
	}
	isKnown := c.isToNeighbour() || c.isOfSource() || c.isToHub() || c.caller.User != ""
	return isKnown || !a.hasLogins() || a.trust.Local(c.arrival())
}

// isToHub reports whether the node has dialled the connection to join the other end.
func (c *conn) isToHub() bool { return c.dialled != nil && c.dialled.isHub() }

// isOfSource reports whether the node has dialled the connection for a source.
func (c *conn) isOfSource() bool {
	if c.dialled == nil {
		return false
	}
	_, ok := c.dialled.owner.(*source)
	return ok
}

// claim routes a node's replies to the link r, and moves the paths of its older links there too.
func (x *replyRoutes) claim(r *receiver, key string) *engine.LinkError {
	x.mu.Lock()
	defer x.mu.Unlock()
	h := x.nodes[r.conn.peerID]
	if isHeldByOther := h != nil && len(h.own) > 0 && h.key != key; isHeldByOther {
		if r.conn.member == nil {
			return &engine.LinkError{
				Condition: wire.CondNotAllowed,
				Text:      "the replies of this router go to another connection, which has a different key",
			}
		}
		for _, old := range h.own { // A member has proven its id.
			r.conn.withdraw(old.origin())
		}
		h.own = nil
		h.key = key
	}
	if h != nil { // A node's own link outranks a learned path.
		x.drop(r.conn, h.path)
	}
	if h == nil || h.path != nil {
		h = &replyHolder{key: key}
	}
	x.putFirst(h, r)
	x.nodes[r.conn.peerID] = h
	h.askOtherProcesses(r)
	return nil
}

// putFirst adds r to a node's own links, and gives it the first route and the paths of the others. The caller
// holds x.mu and r's lock.
func (x *replyRoutes) putFirst(h *replyHolder, r *receiver) {
	r.addRoute(admin.Subscribe{Origin: r.origin(), Pattern: r.address, Address: r.origin(), Pick: routetable.PickAny, Order: h.order})
	for _, old := range h.own {
		x.movePaths(r.conn, old, r)
	}
	h.own = append(h.own, r)
	h.order--
}

// isOwnLink reports whether r is one of the links that hold a node's own route. The caller holds x.mu.
func (x *replyRoutes) isOwnLink(r *receiver, id string) bool {
	h := x.nodes[id]
	return h != nil && slices.Contains(h.own, r)
}

// release moves the paths over a detached reply link to another link of the same node, or removes them.
// The caller holds the connection's lock.
func (x *replyRoutes) release(r *receiver) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if h := x.nodes[r.conn.peerID]; h != nil {
		wasOwn := x.isOwnLink(r, r.conn.peerID)
		h.own = slices.DeleteFunc(h.own, func(own *receiver) bool { return own == r })
		if wasOwn && len(h.own) > 0 {
			x.movePaths(r.conn, r, h.first())
		}
		if len(h.own) == 0 && h.path == nil {
			delete(x.nodes, r.conn.peerID)
		}
	}
	for e := r.paths.Front(); e != nil; e = r.paths.Front() {
		x.forget(e.Value.(*replyPath))
	}
	if r.conn.replies.link == r {
		r.conn.replies.link = nil
		r.conn.replies.paths = nil
	}
	r.conn.withdraw(r.origin() + "/")
}
