package mesh

import (
	"cmp"
	"crypto/tls"
	"net"
	"slices"
	"strings"
	"time"
)

// Connection describes the connection of a Rembus component or router to an operator.
type Connection struct {
	Name      string // the address of its session in routes
	Peer      string
	Router    bool
	Remote    string
	Transport string // tcp, tls, websocket or websocket+tls
	User      string // the name that the peer has proved, if any
	Since     time.Time
	Routes    int    // counts its subscriptions and methods
	Received  uint64 // counts frames
	Sent      uint64
}

// Connections returns the open connections, oldest first.
func (m *Mesh) Connections() []Connection {
	var all []Connection
	table := m.table.Snapshot()
	for _, s := range m.allSessions() {
		c := s.currentConn()
		if c == nil {
			continue
		}
		x := Connection{
			Name: "peer:" + s.name, Peer: s.name, Router: s.isRouter.Load(), Remote: c.from, Transport: c.transport.name(), Since: c.since,
			Routes: len(table.OfOrigin(originOf(s.name))), Received: c.received.Load(), Sent: c.sent.Load(),
		}
		if c.attested.Load() {
			x.User = s.name
		}
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b Connection) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Name, b.Name)) })
	return all
}

// CountConnections returns the number of open connections.
func (m *Mesh) CountConnections() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.conns)
}

// CloseConnection closes the connection that Connections lists under a name, and reports whether it
// found such a connection. A named peer keeps its session, and may connect again.
func (m *Mesh) CloseConnection(name string) bool {
	peer, ok := strings.CutPrefix(name, "peer:")
	s := m.findSession(peer)
	if !ok || s == nil {
		return false
	}
	c := s.currentConn()
	if c != nil {
		c.sendAway("an operator closed the connection")
	}
	return c != nil
}

func isTLS(nc net.Conn) bool {
	_, ok := nc.(*tls.Conn)
	return ok
}

func (t webTransport) name() string {
	if isTLS(t.NetConn()) {
		return "websocket+tls"
	}
	return "websocket"
}

func (t *tcpTransport) name() string {
	if isTLS(t.netConn) {
		return "tls"
	}
	return "tcp"
}

func (x *exchange) name() string { return "http" }
