package relay

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// role is a connection's role on a topic, as derived from the table.
type role uint8

const (
	roleNone role = iota
	roleStandby
	roleActive
)

func (r role) String() string {
	return [...]string{roleNone: "none", roleStandby: "standby", roleActive: "active"}[r]
}

// told is the role on a topic that was last announced to a connection. Conn.mu guards it.
type told struct {
	role   role
	own    bool // the connection serves the topic by its own route
	asking bool // a serve or unserve is in progress, and the reply will state the role
}

// maxTold limits the remembered roles on topics that a connection did not ask to serve. A forgotten
// role is simply sent again.
const maxTold = 1000

// roles notifies connections when their roles change. For each topic in a change of the table, it
// checks the servers that were active before, the servers that are active now, and the connection
// that the changed route names. No other connection's role can have changed.
type roles struct {
	broker *Broker
	wake   chan struct{}

	// Owned by run. current is the table after the last change that was handled, and before is the
	// table before that change.
	current, before *routetable.Snapshot

	mu    sync.Mutex // guards the fields below; a leaf lock
	items []item
	busy  bool   // run is handling items that it has dequeued
	seen  uint64 // the generation of the last change
}

// item is one pending check. It concerns a changed route, one connection's role on a topic, or a
// whole topic.
type item struct {
	after   *routetable.Snapshot // the table after a route changed; nil for other items
	pattern string
	address string

	conn  *Conn
	topic string // the topic's address
}

func newRoles(b *Broker) *roles {
	s := b.table.Snapshot()
	return &roles{broker: b, wake: make(chan struct{}, 1), current: s, before: s, seen: s.Generation()}
}

// note queues the relay routes of a table change. The table calls it before the next change can be
// made.
func (r *roles) note(ch routetable.Change) {
	s := r.broker.table.Snapshot()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen = ch.Generation
	for row := range ch.Lists().Where(func(pattern, _ string) bool { return fitsRelay(pattern) }) {
		r.items = append(r.items, item{after: s, pattern: row.Pattern, address: row.Address})
	}
	if len(r.items) > 0 {
		r.poke()
	}
}

// check schedules a check of a connection's role on a topic.
func (r *roles) check(c *Conn, address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.items = append(r.items, item{conn: c, topic: address})
	r.poke()
}

// left schedules a check of a topic after a connection with a role on it has ended.
func (r *roles) left(address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.items = append(r.items, item{topic: address})
	r.poke()
}

func (r *roles) poke() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// fitsRelay reports whether a pattern can match a relay: address.
func fitsRelay(pattern string) bool {
	pattern = strings.TrimPrefix(pattern, "glob:")
	return len(pattern) > 6 && strings.EqualFold(pattern[:6], "relay:")
}

// literalOf returns the only name that a pattern matches. ok is false for wildcards and globs.
func literalOf(pattern string) (name string, ok bool) {
	if strings.HasPrefix(pattern, "glob:") {
		return "", false
	}
	return routetable.LiteralOf(pattern)
}

// run handles queued items until ctx ends.
func (r *roles) run(ctx context.Context) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
			r.mu.Lock()
			items := r.items
			r.items = nil
			r.busy = true
			r.mu.Unlock()
			r.look(items)
			r.mu.Lock()
			r.busy = false
			r.mu.Unlock()
		case <-ticker.C:
			r.forget()
		}
	}
}

// forget releases the old table snapshots once all changes have been handled.
func (r *roles) forget() {
	s := r.broker.table.Snapshot()
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.items) == 0 && r.seen == s.Generation() {
		r.current = s
		r.before = s
	}
}

// look handles a list of items.
func (r *roles) look(items []item) {
	b := r.broker.newBatch()
	defer b.free()
	for i := range items {
		x := &items[i]
		switch {
		case x.after == nil && x.conn == nil:
			r.topic(b, x.topic, nil)
		case x.after == nil:
			r.tell(b, x.conn, x.topic)
		default:
			if x.after != r.current {
				r.before = r.current
				r.current = x.after
			}
			r.changed(b, x)
		}
	}
	b.run()
}

// changed checks the topics that a changed route affects.
func (r *roles) changed(b *batch, x *item) {
	named := r.broker.named(strings.TrimPrefix(x.address, "relay-conn:"))
	if name, ok := literalOf(x.pattern); ok && !r.broker.aliased.Load() {
		r.topic(b, name, named)
		return
	}
	topics := map[string]bool{}
	for _, c := range r.broker.all() {
		c.mu.Lock()
		for t := range c.told {
			topics[t] = true
		}
		c.mu.Unlock()
	}
	for t := range topics {
		r.topic(b, t, named)
	}
	for _, c := range r.broker.all() {
		for _, t := range c.topics() {
			r.tell(b, c, t)
		}
	}
}

// topic checks the connections whose role on a topic may have changed.
func (r *roles) topic(b *batch, address string, named *Conn) {
	domain, _, ok := strings.Cut(address[len("relay:"):], "/")
	if !ok {
		return
	}
	var room []routetable.Group
	was := r.broker.active(r.before, address, domain, &room)
	is := r.broker.active(r.broker.table.Snapshot(), address, domain, &room)
	told := map[*Conn]bool{nil: true}
	for _, c := range slices.Concat(was, []*Conn{named}, is) {
		if !told[c] && c.domain == domain {
			told[c] = true
			r.tell(b, c, address)
		}
	}
}

// tell notifies a connection of its role on a topic, unless it knows the role already.
func (r *roles) tell(b *batch, c *Conn, address string) {
	pattern, _ := routetable.QuotePattern(address)
	var room []routetable.Group
	for !c.gone.Load() {
		s := r.broker.table.Snapshot()
		is := r.broker.roleOf(s, c, address, pattern, &room)
		own := s.Find(pattern, c.address, c.origin) != nil
		if c.learn(s, address, is, own) {
			b.write(c)
			return
		}
	}
}

// learn records a role, and notifies the connection if the role has changed. It returns false if s
// is no longer the current table.
func (c *Conn) learn(s *routetable.Snapshot, address string, is role, own bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broker.table.Snapshot() != s {
		return false
	}
	t := c.told[address]
	if c.over || t.asking || (t.role == is && t.own == own) {
		return true
	}
	if t.role != is {
		c.sayRole(address, is)
	}
	c.setTold(address, told{role: is, own: own})
	return true
}

// setTold records what a connection has been told about a topic. The caller holds c.mu.
func (c *Conn) setTold(address string, now told) {
	was := c.told[address]
	if was.own != now.own {
		if now.own {
			c.served++
		} else {
			c.served--
		}
	}
	c.toldGeneration++
	c.broker.silence.isStale.Store(true)
	if now == (told{}) {
		delete(c.told, address)
		return
	}
	if c.told == nil {
		c.told = map[string]told{}
	}
	if len(c.told) >= maxTold {
		for t, x := range c.told {
			if !x.own && !x.asking && t != address {
				delete(c.told, t)
				break
			}
		}
	}
	c.told[address] = now
}

// sayRole queues a role op. The caller holds c.mu.
func (c *Conn) sayRole(address string, is role) {
	buf, _ := c.sendQueue.at()
	before := len(*buf)
	b, at := websocket.BeginFrame(*buf, false)
	*buf = websocket.EndFrame(c.appendRole(b, address, is), at, true, false)
	c.sendQueue.grew(len(*buf) - before)
}

// appendRole appends the message of a role op.
func (c *Conn) appendRole(b []byte, address string, is role) []byte {
	b = append(b, `[{"op":"role","topic":`...)
	b = appendText(b, address[len("relay:")+len(c.domain)+1:])
	return append(append(append(b, `,"role":"`...), is.String()...), `"}]`...)
}

// tellActive notifies a server that it is active, before the first op that is forwarded to it. It
// returns false if the server knows already. The caller holds c.mu.
func (c *Conn) tellActive(p *plan) bool {
	t := c.told[p.address]
	if t.role == roleActive || (t.asking && c.sendQueue.holds) { // the reply will state the role
		return false
	}
	c.sayRole(p.address, roleActive)
	t.role = roleActive
	c.setTold(p.address, t)
	return true
}

// roleOf derives a connection's role on a topic from the table.
func (b *Broker) roleOf(s *routetable.Snapshot, c *Conn, address, pattern string, room *[]routetable.Group) role {
	if slices.Contains(b.active(s, address, c.domain, room), c) {
		return roleActive
	}
	if b.stands(s, c, address, pattern, room) {
		return roleStandby
	}
	return roleNone
}

// topics returns the addresses of the topics for which the connection has been told a role.
func (c *Conn) topics() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := make([]string, 0, len(c.told))
	for t := range c.told {
		list = append(list, t)
	}
	return list
}

// asks suppresses role notifications while c's own serve or unserve is in progress. If hold is
// true, ops from other connections wait until the reply is queued.
func (c *Conn) asks(p *plan, hold bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if hold {
		c.sendQueue.hold()
	}
	t := c.told[p.address]
	t.asking = true
	c.setTold(p.address, t)
}

// commit queues the reply array of a message, and records the roles that it states. If the table
// has changed a role since then, a role op follows the reply, ahead of any op that results from the
// new role.
func (c *Conn) commit(w *work) {
	for c.mu.Lock(); ; c.mu.Lock() {
		s := c.broker.table.Snapshot()
		if !slices.ContainsFunc(w.asked, func(a asked) bool { return a.after != s }) {
			break
		}
		c.mu.Unlock()
		for i := range w.asked {
			w.asked[i].look(c, s, &w.groups)
		}
	}
	defer c.mu.Unlock()
	if len(w.reply) > 0 && !c.over {
		c.sendQueue.say(append(w.reply, ']'))
	}
	for i := range w.asked {
		a := &w.asked[i]
		if slices.ContainsFunc(w.asked[i+1:], func(later asked) bool { return later.plan.address == a.plan.address }) {
			continue
		}
		if a.is != a.role && !c.over {
			c.sendQueue.say(c.appendRole(nil, a.plan.address, a.is))
		}
		c.setTold(a.plan.address, told{role: a.is, own: a.own})
	}
	c.sendQueue.letGo()
	w.reply = w.reply[:0]
	w.asked = w.asked[:0]
}

// look reads the connection's role from the table s.
func (a *asked) look(c *Conn, s *routetable.Snapshot, room *[]routetable.Group) {
	a.after = s
	a.own = s.Find(a.plan.pattern, c.address, c.origin) != nil
	a.is = c.broker.roleOf(s, c, a.plan.address, a.plan.pattern, room)
}
