package forwarder

import (
	"bytes"
	"container/list"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// Replies return across routers without any router dialling back. A node that dials another
// attaches a receiver on $reply/<its id>/*. Over that link the other node sends the replies for the
// dialler and for the nodes behind it. The other node learns their ids from the requests that
// arrive on the connection. For each id it adds a route $reply/<id>/* → link:N with the origin
// link:N/<id>. Such a route is called a path.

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

// These bound the learned paths.
const (
	maxPathsOfConn = 1000
	maxPaths       = 10_000
	pathLife       = 30 * time.Minute // a path without requests is removed after this
	pathHold       = 10 * time.Second // no other connection gets a path this soon after a request
)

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
	secret [32]byte // new for each process: see key

	// mu guards the fields below. It is taken under a connection's lock, and held to queue edits.
	mu     sync.Mutex
	nodes  map[string]*replyHolder
	recent list.List // *replyPath values, most recently used first

	containers      map[string]*conn // the clients whose container id has routes, keyed by that id
	containerRoutes atomic.Int32     // the number of routes for container ids
}

// connReplies is the state for replies that go back over a connection. The connection's lock guards
// it.
type connReplies struct {
	link  *receiver             // the link on which another router receives replies, or nil
	paths map[string]*replyPath // the learned paths that lead over link, by node id

	container *containerReplies // the routes for replies to the client's container id
	warned    bool              // a duplicate container id has been logged
}

// peerReplies owns the link on which a dialled router returns replies. The peer's lock guards it.
type peerReplies struct {
	link    *inboundLink
	retryAt int64 // no attach is sent before this time
	warned  bool  // the peer's refusal of the link has been logged
}

// replyHolder says where the replies for one node go: to that node's own links, or else to the
// connection on which its requests arrive. Invariant: len(own) == 0 or path == nil.
type replyHolder struct {
	key  string
	own  map[*receiver]struct{}
	path *replyPath
	// order is the order of the next own link's route. The newest link goes first, since older
	// connections may be dead.
	order int
}

// replyPath is a learned route $reply/<id>/* → link:N.
type replyPath struct {
	id     string
	to     *receiver
	usedAt atomic.Int64
	gone   atomic.Bool

	// replyRoutes.mu guards these.
	movedAt  int64         // usedAt when the path was last moved to the front
	all, own *list.Element // the path's elements in replyRoutes.recent and to.paths
}

func (x *replyRoutes) init() {
	rand.Read(x.secret[:])
	x.nodes = map[string]*replyHolder{}
	x.containers = map[string]*conn{}
}

// key returns the value of keyProperty that this node shows to a peer.
func (x *replyRoutes) key(peer string) string {
	h := hmac.New(sha256.New, x.secret[:])
	h.Write([]byte(peer))
	return hex.EncodeToString(h.Sum(nil))
}

// attachReplyLink attaches the receiver for this node's replies, if the peer is a router. The caller
// holds the lock.
func (p *peer) attachReplyLink(at int64) {
	c := p.conn
	if c == nil || !c.claimsOtherNode() {
		return
	}
	isDue := p.replies.link == nil && at >= p.replies.retryAt
	if !isDue || !c.transport.Engine.IsOpen() {
		return
	}
	// A member's replies use its member connection.
	if p.neighbour != nil && p.neighbour.Filter != nil {
		return
	}
	if p.session.Ended() {
		s, err := c.transport.Engine.Begin()
		if err != nil {
			return
		}
		p.session = s
	}
	address := replyPattern(p.node.id)
	in := &inboundLink{conn: c, kind: replyLink, owner: &p.replies}
	if p.member != nil {
		in.inlet.own = fromMemberScheme
	}
	l, err := p.session.Attach(engine.AttachOptions{
		Name: fmt.Sprintf("%s/replies/%d", p.node.name, p.node.nextID.Add(1)), Role: engine.RoleReceiver,
		Source:     &wire.Source{Address: address, HasAddress: true, Capabilities: []wire.Symbol{capPattern}},
		Target:     &wire.Target{Address: address, HasAddress: true},
		Properties: wire.Map{{Key: keyProperty, Value: p.node.replies.key(c.peerID)}},
		SenderMode: engine.SenderMixed, ReceiverMode: engine.ReceiverFirst,
		Credit: uint32(in.maxInFlight()), Context: in,
	})
	if err != nil {
		p.replies.retryAt = at + int64(time.Second)
		return
	}
	in.link = l
	p.replies.link = in
	in.joinSession()
}

// capPattern is the source capability of a receiver whose address is a pattern.
const capPattern = wire.Symbol("fingerpost:pattern")

func (x *peerReplies) handleAttached(*engine.Link) {
	x.warned = false
	x.link.conn.dialled.attachHeld()
	x.link.scheduleCredit()
}

// handleDetached schedules a new attach.
func (x *peerReplies) handleDetached(err error) {
	c := x.link.conn
	x.link = nil
	x.retryAt = now() + int64(time.Second)
	if err != nil && c.transport.Engine.IsOpen() {
		x.retryAt += int64(4 * time.Second)
		if !x.warned {
			c.node.log.Warn("hop refused the reply link: no replies will arrive from it", "hop", c.dialled.endpoint.Text, "error", err)
		}
		x.warned = true
	}
}

func (x *peerReplies) limitCredit(have, free int) int        { return x.link.creditForSender(have, free) }
func (*peerReplies) admit(*delivery) bool                    { return true }
func (*peerReplies) holdUndeliverable(*delivery, *plan) bool { return false }
func (*peerReplies) handleOutcome(*delivery, Outcome)        {}

// checkReply finds the address of a message on a reply link. It rejects the message and returns false
// unless that is a reply address.
func (c *conn) checkReply(d *delivery) bool {
	if c.dialled != nil {
		c.dialled.lastUse = c.clock()
	}
	s := &d.scan
	if raw, ok, err := wire.LookupAnnotation(s.DeliveryAnnotations.Of(d.Payload), towardKey); err == nil && ok {
		if text, ok := textOf(raw); ok {
			// The search may find an earlier occurrence of the same text, which is just as good.
			at := s.DeliveryAnnotations.Start + uint32(bytes.Index(s.DeliveryAnnotations.Of(d.Payload), text))
			s.To = wire.Span{Start: at, End: at + uint32(len(text))}
			s.HasTo = true
		}
	}
	if to, ok := d.To(); ok {
		if _, ok := replyNode(to); ok {
			return true
		}
	}
	c.node.stats.count.unrouted.Add(1)
	d.reject(cause.Unroutable, wire.CondNotFound, "not a reply address")
	return false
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
	return strings.HasPrefix(address, replyPrefix+n.id+"/") && !n.dynamicTargets.has(address)
}

// learnReplyRoute learns where the replies to a message go. The caller holds the lock.
func (c *conn) learnReplyRoute(d *delivery) {
	switch {
	case c.replies.link != nil:
		if id, ok := replyNode(d.replyTo()); ok {
			c.learnPath(id)
		}
	case c.client.accepted && c.peerID == "":
		if to := d.replyTo(); to != nil {
			c.learnContainerRoute(to)
		}
	}
}

// learnPath routes the replies for a node over this connection.
func (c *conn) learnPath(id []byte) {
	at := c.clock()
	if p := c.replies.paths[string(id)]; p != nil && !p.gone.Load() {
		p.usedAt.Store(at)
		return
	}
	if string(id) == c.peerID || string(id) == c.node.id {
		return // The peer's id has the reply link's own route, and our id is local.
	}
	x := &c.node.replies
	x.mu.Lock()
	defer x.mu.Unlock()
	h := x.nodes[string(id)]
	if h != nil && (len(h.own) > 0 || (h.path != nil && at-h.path.usedAt.Load() < int64(pathHold))) {
		return // The connection that has the route keeps it.
	}
	x.addPath(string(id), c.replies.link, at)
}

// addPath routes the replies for a node to a link, replacing any earlier path. The caller holds x.mu
// and the lock of the link's connection.
func (x *replyRoutes) addPath(id string, r *receiver, usedAt int64) {
	c := r.conn
	p := &replyPath{id: id, to: r, movedAt: usedAt}
	p.usedAt.Store(usedAt)
	if r.paths.Len() >= maxPathsOfConn {
		x.drop(c, x.oldest(r.paths))
	}
	if x.recent.Len() >= maxPaths && x.nodes[id] == nil {
		x.drop(c, x.oldest(&x.recent))
	}
	c.editTable(admin.Subscribe{Origin: p.origin(), Pattern: replyPattern(id), Address: r.origin(), Pick: routetable.PickAny}, nil)
	if h := x.nodes[id]; h != nil {
		x.drop(c, h.path)
	}
	x.nodes[p.id] = &replyHolder{path: p}
	p.all = x.recent.PushFront(p)
	p.own = r.paths.PushFront(p)
	c.replies.keepPath(p)
}

func (p *replyPath) origin() string { return p.to.origin() + "/" + p.id }

// keepPath remembers a path that leads over the connection.
func (r *connReplies) keepPath(p *replyPath) {
	if len(r.paths) >= 2*maxPathsOfConn {
		maps.DeleteFunc(r.paths, func(_ string, old *replyPath) bool { return old.gone.Load() })
	}
	if r.paths == nil {
		r.paths = map[string]*replyPath{}
	}
	r.paths[p.id] = p
}

// oldest returns the least recently used path of a list, or nil. While searching, it moves to the
// front any path that was used since it was last moved. The caller holds x.mu.
func (x *replyRoutes) oldest(l *list.List) *replyPath {
	for e := l.Back(); e != nil; e = l.Back() {
		p := e.Value.(*replyPath)
		at := p.usedAt.Load()
		if at <= p.movedAt {
			return p
		}
		p.movedAt = at
		x.recent.MoveToFront(p.all)
		p.to.paths.MoveToFront(p.own)
	}
	return nil
}

// drop removes a path and its route. The caller holds x.mu and the lock of c.
func (x *replyRoutes) drop(c *conn, p *replyPath) {
	if p != nil && !p.gone.Load() {
		x.forget(p)
		c.withdraw(p.origin())
	}
}

// forget takes a path off the lists. The caller holds x.mu.
func (x *replyRoutes) forget(p *replyPath) {
	p.gone.Store(true)
	x.recent.Remove(p.all)
	p.to.paths.Remove(p.own)
	delete(x.nodes, p.id)
}

// sweep removes the paths that have had no request for pathLife.
func (x *replyRoutes) sweep(self *conn, at int64) {
	self.lock()
	defer self.release()
	x.mu.Lock()
	defer x.mu.Unlock()
	for p := x.oldest(&x.recent); p != nil && at-p.movedAt >= int64(pathLife); p = x.oldest(&x.recent) {
		x.drop(self, p)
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
	r.toRouter = true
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
func (c *conn) claimsOtherNode() bool { return c.peerID != "" && c.peerID != c.node.id }

// isRouter reports whether a peer that claims a node id is treated as a router. If the node has
// logins, the peer must be logged in, a neighbour, or local.
func (c *conn) isRouter() bool {
	a := c.node.access.Load()
	if !c.claimsOtherNode() {
		return false
	}
	isKnown := c.isToNeighbour() || c.caller.User != ""
	return isKnown || !a.hasLogins() || a.trust.Local(c.arrival())
}

// claim routes a node's replies to the link r, and moves the paths of its older links there too.
func (x *replyRoutes) claim(r *receiver, key string) *engine.LinkError {
	x.mu.Lock()
	defer x.mu.Unlock()
	h := x.nodes[r.conn.peerID]
	if h != nil && len(h.own) > 0 && h.key != key {
		if r.conn.member == nil {
			return &engine.LinkError{
				Condition: wire.CondNotAllowed,
				Text:      "the replies of this router go to another connection, which has a different key",
			}
		}
		for old := range h.own { // A member has proven its id.
			r.conn.withdraw(old.origin())
		}
		clear(h.own)
		h.key = key
	}
	if h != nil {
		x.drop(r.conn, h.path)
	}
	if h == nil || h.path != nil {
		h = &replyHolder{key: key, own: map[*receiver]struct{}{}}
	}
	r.addRoute(admin.Subscribe{Origin: r.origin(), Pattern: r.address, Address: r.origin(), Pick: routetable.PickAny, Order: h.order})
	for old := range h.own {
		for n := old.paths.Len(); n > 0 && old.paths.Len() > 0; n-- {
			p := old.paths.Back().Value.(*replyPath)
			x.addPath(p.id, r, p.usedAt.Load())
		}
	}
	h.own[r] = struct{}{}
	h.order--
	x.nodes[r.conn.peerID] = h
	return nil
}

// release removes the paths over a detached reply link. The caller holds the connection's lock.
func (x *replyRoutes) release(r *receiver) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if h := x.nodes[r.conn.peerID]; h != nil {
		delete(h.own, r)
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
