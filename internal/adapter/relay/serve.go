package relay

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// A serve op adds a route, and its reply states the server's role. From the moment of the edit, other
// connections may find the route and queue requests. The server must read the reply first:
//
//	beginAsking  holds back what others queue for the connection, and suppresses the topic's role ops
//	command      edits the table
//	readRole     reads the role for the reply
//	commit       queues the reply, then a role op if the role has changed since, then what was held back
//
// An unserve holds nothing back, because the requests that the server got while active precede the reply.

// asked records a topic that the connection has served or unserved in the current message.
type asked struct {
	plan   *plan
	stated role // the role in the reply

	table   *routetable.Snapshot // the table from which the next two fields were read
	current role
	own     bool // the connection's own route exists
}

// serve adds the route by which c serves a topic.
func (c *Conn) serve(w *work, o *op, p *plan) {
	if !p.serve {
		w.refuse(o, forbidden, "Missing S claim on topic")
		return
	}
	serves := c.broker.table.Snapshot().Find(p.pattern, c.address, c.origin) != nil
	if !serves && c.serves() >= maxTopics {
		w.refuse(o, badRequest, "A connection serves at most 100 topics")
		return
	}
	c.beginAsking(p, true)
	if !serves {
		c.command(admin.Subscribe{Origin: c.origin, Pattern: p.pattern, Address: c.address, Pick: routetable.PickFirst})
	}
	w.ok(o, c.readRole(w, p).stated.String())
}

// serves returns the number of topics that c serves, whether active or not.
func (c *Conn) serves() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.told.served
}

// maxTopics limits the topics that one connection may serve.
const maxTopics = 100

// unserve removes c's route for a topic, but leaves operators' routes.
func (c *Conn) unserve(w *work, o *op, p *plan) {
	if c.broker.table.Snapshot().Find(p.pattern, c.address, c.origin) != nil {
		c.beginAsking(p, false)
		c.command(admin.Unsubscribe{Origin: c.origin, Pattern: p.pattern, Address: c.address})
		c.readRole(w, p).stated = roleNone // even if other routes lead to c
	}
	w.ok(o, "")
}

// command edits the table. A refused edit is an internal error, and panics.
func (c *Conn) command(cmd admin.Command) {
	if _, err := c.broker.core.Do(c.caller, cmd); err != nil {
		panic(fault{err})
	}
}

// fault is a broken invariant: the connection ends with 1011.
type fault struct{ error }

// readRole records c's role on a topic according to the table, to be sent with the reply.
func (c *Conn) readRole(w *work, p *plan) *asked {
	a := asked{plan: p}
	a.look(c, c.broker.table.Snapshot(), &w.groups)
	a.stated = a.current
	w.asked = append(w.asked, a)
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.told.of(p.address)
	t.own = a.own
	c.setTold(p.address, t)
	return &w.asked[len(w.asked)-1]
}

// beginAsking suppresses role notifications while c's own serve or unserve is in progress. If hold is
// true, ops from other connections wait until the reply is queued.
func (c *Conn) beginAsking(p *plan, hold bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if hold {
		c.sendQueue.hold()
	}
	t := c.told.of(p.address)
	t.asking = true
	c.setTold(p.address, t)
}

// commit queues the reply array of a message, and records the roles that it states. If the table
// has changed a role since then, a role op follows the reply, ahead of any op that results from the
// new role.
func (c *Conn) commit(w *work) {
	c.lockWithCurrentRoles(w)
	defer c.mu.Unlock()
	if len(w.reply) > 0 && !c.over {
		c.sendQueue.say(append(w.reply, ']'))
	}
	for i := range w.asked {
		a := &w.asked[i]
		if slices.ContainsFunc(w.asked[i+1:], func(later asked) bool { return later.plan.address == a.plan.address }) {
			continue // The message's last op on a topic decides.
		}
		if a.current != a.stated && !c.over {
			c.sendQueue.say(c.appendRole(nil, a.plan.address, a.current))
		}
		c.setTold(a.plan.address, told{role: a.current, own: a.own})
	}
	c.sendQueue.letGo()
	w.reply = w.reply[:0]
	w.asked = w.asked[:0]
}

// lockWithCurrentRoles takes c.mu at a moment when the roles in w.asked are those of the current table.
func (c *Conn) lockWithCurrentRoles(w *work) {
	for {
		c.mu.Lock()
		s := c.broker.table.Snapshot()
		if !slices.ContainsFunc(w.asked, func(a asked) bool { return a.table != s }) {
			return
		}
		c.mu.Unlock()
		for i := range w.asked {
			w.asked[i].look(c, s, &w.groups)
		}
	}
}

// look reads the connection's role from the table s.
func (a *asked) look(c *Conn, s *routetable.Snapshot, room *[]routetable.Group) {
	a.table = s
	a.own = s.Find(a.plan.pattern, c.address, c.origin) != nil
	a.current = c.broker.roleOf(s, c, a.plan.address, a.plan.pattern, room)
}
