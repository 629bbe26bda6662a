package relay

import (
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// A server is sent a role op only when its role changes, so its connection remembers what it was told.
// Three places tell a role, each under Conn.mu: the reply to its own serve or unserve (serve.go), the
// watcher of the table (roles.go, by learn), and a request that overtakes the watcher (pass.go, by
// tellActive).

// told is the role on a topic that was last announced to a connection. Conn.mu guards it.
type told struct {
	role   role
	own    bool // the connection serves the topic by its own route
	asking bool // a serve or unserve is in progress, and the reply will state the role
}

// maxTold limits the remembered roles on topics that a connection did not ask to serve. A forgotten
// role is simply sent again.
const maxTold = 1000

// toldRoles is what a connection has been told about all topics. Conn.mu guards it.
type toldRoles struct {
	byTopic map[string]told // keyed by the topic's address
	served  int             // the number of entries with own set
	// generation grows with each change. It is never 0, which in a plan means that nothing is known.
	generation uint64
}

func newToldRoles() toldRoles { return toldRoles{generation: 1} }

func (x *toldRoles) of(address string) told { return x.byTopic[address] }

func (x *toldRoles) topics() []string { return slices.Collect(maps.Keys(x.byTopic)) }

func (x *toldRoles) set(address string, now told) {
	switch was := x.byTopic[address]; {
	case now.own && !was.own:
		x.served++
	case was.own && !now.own:
		x.served--
	}
	x.generation++
	if now == (told{}) {
		delete(x.byTopic, address)
		return
	}
	if x.byTopic == nil {
		x.byTopic = map[string]told{}
	}
	if len(x.byTopic) >= maxTold {
		x.forgetOneExcept(address)
	}
	x.byTopic[address] = now
}

// forgetOneExcept removes a role that the connection has not asked for.
func (x *toldRoles) forgetOneExcept(address string) {
	for topic, t := range x.byTopic {
		if !t.own && !t.asking && topic != address {
			delete(x.byTopic, topic)
			return
		}
	}
}

// takeAll forgets all roles of a connection that has ended, and returns their topics.
func (x *toldRoles) takeAll() []string {
	topics := x.topics()
	x.byTopic = nil
	x.served = 0
	return topics
}

// setTold records what a connection has been told about a topic. The caller holds c.mu.
func (c *Conn) setTold(address string, now told) {
	c.told.set(address, now)
	c.broker.silence.isStale.Store(true)
}

// learn records a role, and notifies the connection if the role has changed. It returns false if s
// is no longer the current table.
func (c *Conn) learn(s *routetable.Snapshot, address string, is role, own bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broker.table.Snapshot() != s {
		return false
	}
	t := c.told.of(address)
	switch {
	case c.over:
		return true
	case t.asking:
		return true // commit will read the role again.
	case t.role == is && t.own == own:
		return true
	}
	if t.role != is {
		c.sayRole(address, is)
	}
	c.setTold(address, told{role: is, own: own})
	return true
}

// tellActive notifies a server that it is active, before the first op that is forwarded to it. It
// returns false if the server knows already. The caller holds c.mu.
func (c *Conn) tellActive(p *plan) bool {
	t := c.told.of(p.address)
	if t.role == roleActive || (t.asking && c.sendQueue.holds) { // the reply will state the role
		return false
	}
	c.sayRole(p.address, roleActive)
	t.role = roleActive
	c.setTold(p.address, t)
	return true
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

// topics returns the addresses of the topics for which the connection has been told a role.
func (c *Conn) topics() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.told.topics()
}
