package dataplane

import (
	"cmp"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberlogin"
)

// Limits bounds what clients may use. forwarder.Limits documents its fields.
type Limits struct {
	Connections        int
	ConnectionsPerHost int
	Sessions           int
	Links              int
}

// WithDefaults returns l with each zero field replaced by its default.
func (l Limits) WithDefaults() Limits {
	l.Connections = cmp.Or(l.Connections, 10_000)
	l.Sessions = cmp.Or(l.Sessions, 1024)
	l.Links = cmp.Or(l.Links, 65_536)
	return l
}

// refusalSlots returns how many connections beyond a limit are accepted just to be sent an error.
// Any more are closed silently. The number shrinks with the limit, because a low limit may reflect
// the limit on open files, which these connections use too.
func refusalSlots(limit int) int { return min(100, max(8, limit/4)) }

// reserveSocket counts a socket before anything is read from it. It returns false if that is refused.
func (ls *listenerSet) reserveSocket(nc net.Conn) bool {
	a := ls.node.access.Load()
	limits := &a.Limits
	reserved := ls.node.cluster.memberSlots()
	if a.trust.Local(amqp.PeerOf(nc)) {
		reserved += adminSeats
	}
	ofHost := limits.ConnectionsPerHost
	if ofHost > 0 {
		ofHost += refusalSlots(ofHost) + reserved
	}
	if ls.sockets.Add(1) <= int64(limits.Connections+refusalSlots(limits.Connections)+reserved) {
		if ls.hosts.addSocket(nc.RemoteAddr(), 1, ofHost) {
			return true
		}
	}
	ls.sockets.Add(-1)
	ls.noteTooMany(nc.RemoteAddr())
	return false
}

// releaseSocket undoes reserveSocket when the socket is closed.
func (ls *listenerSet) releaseSocket(nc net.Conn, err error) {
	ls.sockets.Add(-1)
	ls.hosts.addSocket(nc.RemoteAddr(), -1, 0)
	if err == nil || ls.node.ctx.Err() != nil {
		return
	}
	ls.node.stats.count.handshakesFailed.Add(1)
	ls.node.log.Debug("TLS handshake failed", "from", nc.RemoteAddr().String(), "reason", err)
}

// noteTooMany counts and logs a refused connection.
func (ls *listenerSet) noteTooMany(from net.Addr) {
	ls.node.stats.count.connectionsRefused.Add(1)
	ls.node.log.Warn("connection refused: too many connections (limits.connections or limits.connectionsPerHost)", "from", from)
}

// hosts counts connections by remote address. A socket counts as a client until it has logged in as
// a member.
type hosts struct {
	mu      sync.Mutex // a leaf
	count   perHost    // open sockets
	clients perHost    // connections that are within the limits
	total   int        // the sum of clients

	// fits maps each client connection to whether it is within the limits. A connection beyond the
	// limits is listed only if it may yet log in as a member or as a local admin.
	fits map[*amqp.Conn]bool
}

type perHost map[netip.Addr]int

// add changes the count of an address by n. It returns false instead if limit is above 0 and
// already reached.
func (p *perHost) add(from net.Addr, n, limit int) bool {
	at, ok := trust.IPOf(from)
	if !ok {
		return true
	}
	if n > 0 && limit > 0 && (*p)[at] >= limit {
		return false
	}
	if *p == nil {
		*p = perHost{}
	}
	(*p)[at] += n
	if (*p)[at] <= 0 {
		delete(*p, at)
	}
	return true
}

func (h *hosts) addSocket(from net.Addr, n, limit int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.count.add(from, n, limit)
}

// addClient counts a client if the limits allow one more. The caller must then list its connection,
// or call removeUnlisted.
func (h *hosts) addClient(from net.Addr, l *Limits) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.total >= l.Connections || !h.clients.add(from, 1, l.ConnectionsPerHost) {
		return false
	}
	h.total++
	return true
}

// removeUnlisted undoes addClient for a client that has no AMQP connection.
func (h *hosts) removeUnlisted(from net.Addr) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.total--
	h.clients.add(from, -1, 0)
}

func (h *hosts) list(c *amqp.Conn, fits bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fits == nil {
		h.fits = map[*amqp.Conn]bool{}
	}
	h.fits[c] = fits
}

// removeClient stops counting a connection as a client, and reports whether it was listed as beyond
// the limits. It is idempotent.
func (h *hosts) removeClient(c *amqp.Conn) (wasSurplus bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	fits, listed := h.fits[c]
	delete(h.fits, c)
	if fits {
		h.total--
		h.clients.add(c.RemoteAddr(), -1, 0)
	}
	return listed && !fits
}

// Seats counts the sockets of a listener that the node does not own, such as the HTTP listener,
// against [Limits.Connections]. It accepts a few more, so that they can be sent an error.
type Seats struct {
	node  *Node
	taken atomic.Int64
}

// Seats returns a new [Seats] for one such listener.
func (n *Node) Seats() *Seats { return &Seats{node: n} }

// Take reports whether a new socket is accepted. If it is, call [Seats.Leave] when the socket
// closes.
func (s *Seats) Take(nc net.Conn) bool {
	most := s.node.access.Load().Limits.Connections
	taken := s.taken.Add(1)
	if taken > int64(most) {
		s.node.listeners.noteTooMany(nc.RemoteAddr())
	}
	if taken > int64(most+refusalSlots(most)) {
		s.taken.Add(-1)
		return false
	}
	return true
}

// Leave stops counting a socket that [Seats.Take] accepted.
func (s *Seats) Leave(net.Conn) { s.taken.Add(-1) }

// Full reports whether more sockets are open than the limit allows.
func (s *Seats) Full() bool { return s.taken.Load() > int64(s.node.access.Load().Limits.Connections) }

// adminSeats is the number of extra connections that local clients may open after the connection
// limit is reached. Other clients' sockets are then closed unread.
const adminSeats = 4

func tooManyConnections() *engine.ConnectionError {
	return &engine.ConnectionError{Condition: wire.CondResourceLimitExceeded, Text: "too many connections"}
}

// answerSurplus answers the open frame of a local client that exceeds the connection limits. It
// admits an admin who connects to manage the router, so that they can find the client that is using
// up the connections. The admin role alone is not enough, since every local application without a
// login has that role.
func (c *conn) answerSurplus(*engine.Answer) error {
	if c.transport.Engine.Mechanism() == memberlogin.Mechanism {
		return nil
	}
	_, manages := c.transport.Engine.Remote().Properties.Get(admin.ManagerProperty)
	account, err := c.node.access.Load().accountOf(c.transport.Engine.User(), &c.client)
	if !manages || err != nil || account.Role < access.RoleAdmin {
		return tooManyConnections()
	}
	c.node.listeners.hosts.removeClient(c.transport)
	return nil
}
