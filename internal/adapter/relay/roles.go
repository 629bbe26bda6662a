package relay

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// Only the table knows who serves a topic, and anybody may edit it. So one goroutine follows the table
// and tells the servers. Suppose that A and B serve a topic, and A's route is deleted. The watcher
// looks the topic up in the table before the change and in the current one, and finds A and B. It
// tells A "none" and B "active". told.go keeps a server from being told the same twice.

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

// item is one pending check.
type item struct {
	kind itemKind

	after   *routetable.Snapshot // the table after the route has changed
	pattern string               // the route's
	address string               // the route's

	conn  *Conn
	topic string // the topic's address
}

type itemKind uint8

const (
	routeChanged itemKind = iota // check the topics of a route; uses after, pattern and address
	roleInDoubt                  // check one connection's role; uses conn and topic
	serverLeft                   // check the servers of a topic; uses topic
)

func newRoles(b *Broker) *roles {
	s := b.table.Snapshot()
	return &roles{broker: b, wake: make(chan struct{}, 1), current: s, before: s, seen: s.Generation()}
}

// note queues the relay routes of a table change. The table calls it before the next change can be
// made.
func (r *roles) note(ch routetable.Change) {
	r.broker.leaders.note(ch)
	s := r.broker.table.Snapshot()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen = ch.Generation
	for route := range ch.Lists().Where(func(pattern, _ string) bool { return fitsRelay(pattern) }) {
		r.items = append(r.items, item{kind: routeChanged, after: s, pattern: route.Pattern, address: route.Address})
	}
	if len(r.items) > 0 {
		r.poke()
	}
}

// check schedules a check of a connection's role on a topic.
func (r *roles) check(c *Conn, address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.items = append(r.items, item{kind: roleInDoubt, conn: c, topic: address})
	r.poke()
}

// left schedules a check of a topic after a connection with a role on it has ended.
func (r *roles) left(address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.items = append(r.items, item{kind: serverLeft, topic: address})
	r.poke()
}

func (r *roles) poke() { wake.Signal(r.wake) }

// fitsRelay reports whether a pattern can match a relay: address.
func fitsRelay(pattern string) bool {
	pattern = strings.TrimPrefix(pattern, "glob:")
	return len(pattern) > 6 && strings.EqualFold(pattern[:6], "relay:")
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
		switch x.kind {
		case serverLeft:
			r.topic(b, x.topic, nil)
		case roleInDoubt:
			r.tell(b, x.conn, x.topic)
		case routeChanged:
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
	if name, ok := pattern.LiteralOf(x.pattern); ok && !r.broker.aliased.Load() {
		r.topic(b, name, named)
		return
	}
	// A wildcard or a name that leads to another may affect any topic.
	topics := map[string]bool{}
	for _, c := range r.broker.all() {
		for _, t := range c.topics() {
			topics[t] = true
		}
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
