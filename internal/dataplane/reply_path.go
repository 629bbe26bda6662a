package dataplane

import (
	"container/list"
	"maps"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// A path is learned from each request that comes from another router (reply.go). Any router can name any
// id in a reply-to, so the paths are bounded, and the least recently used one makes room. A request only
// stores its time in its path, without a lock. The lists are put in order when the oldest is needed.

// These bound the learned paths.
const (
	maxPathsOfConn = 1000
	maxPaths       = 10_000
	pathLife       = 30 * time.Minute // a path without requests is removed after this
	pathHold       = 10 * time.Second // no other connection gets a path this soon after a request
)

// replyPath is a learned route $reply/<id>/* → link:N, or one to a caller at a broker (reply_broker.go).
type replyPath struct {
	id     string    // a node id, or the name of that caller's queue
	to     *receiver // nil for a path to a broker
	origin string    // of its route
	usedAt atomic.Int64
	gone   atomic.Bool

	unanswered atomic.Int32 // the requests of a caller at a broker that have had no reply

	// replyRoutes.mu guards these.
	siblings *list.List    // the paths of its link, or of its source
	movedAt  int64         // usedAt when the path was last moved to the front
	all, own *list.Element // the path's elements in replyRoutes.recent and siblings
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
	// Two routers may have several connections.
	if h != nil && h.path != nil && x.isOwnLink(h.path.to, c.peerID) && !h.path.to.isOfOtherProcess(c.replies.link) {
		h.path.usedAt.Store(at)
		c.replies.keepPath(h.path)
		return
	}
	if h != nil && (len(h.own) > 0 || (h.path != nil && at-h.path.usedAt.Load() < int64(pathHold))) {
		return // The connection that has the route keeps it.
	}
	x.addPath(c, string(id), c.replies.link, at)
}

// movePaths moves all paths from one link to another. The caller holds x.mu and the lock of c.
func (x *replyRoutes) movePaths(c *conn, from, to *receiver) {
	for n := from.paths.Len(); n > 0 && from.paths.Len() > 0; n-- {
		p := from.paths.Back().Value.(*replyPath)
		x.addPath(c, p.id, to, p.usedAt.Load())
	}
}

// addPath routes the replies for a node to a link, replacing any earlier path. The caller holds x.mu
// and the lock of c, which is a connection of the same node as the link's.
func (x *replyRoutes) addPath(c *conn, id string, r *receiver, usedAt int64) {
	p := &replyPath{id: id, to: r, origin: r.origin() + "/" + id, siblings: r.paths}
	c.editTable(admin.Subscribe{Origin: p.origin, Pattern: replyPattern(id), Address: r.origin(), Pick: routetable.PickAny}, nil)
	if h := x.nodes[id]; h != nil {
		x.drop(c, h.path)
	}
	x.enlist(c, p, usedAt)
	x.nodes[id] = &replyHolder{path: p}
}

// enlist puts a new path on the lists, and drops the oldest of a list that is full. The caller holds x.mu and the
// lock of c.
func (x *replyRoutes) enlist(c *conn, p *replyPath, usedAt int64) {
	if p.siblings.Len() >= maxPathsOfConn {
		x.drop(c, x.oldest(p.siblings))
	}
	if x.recent.Len() >= maxPaths {
		x.drop(c, x.oldest(&x.recent))
	}
	p.usedAt.Store(usedAt)
	p.movedAt = usedAt
	p.all = x.recent.PushFront(p)
	p.own = p.siblings.PushFront(p)
	c.replies.keepPath(p)
}

// keepPath remembers a path that leads to the other end.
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
		p.siblings.MoveToFront(p.own)
	}
	return nil
}

// drop removes a path and its route. The caller holds x.mu and the lock of c.
func (x *replyRoutes) drop(c *conn, p *replyPath) {
	if p != nil && !p.gone.Load() {
		x.forget(p)
		c.withdraw(p.origin)
	}
}

// forget takes a path off the lists. The caller holds x.mu.
func (x *replyRoutes) forget(p *replyPath) {
	p.gone.Store(true)
	x.recent.Remove(p.all)
	p.siblings.Remove(p.own)
	if p.to == nil {
		x.forgetCaller(p.id)
	} else {
		delete(x.nodes, p.id)
	}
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
