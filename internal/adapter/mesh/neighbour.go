package mesh

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// AMQP messages travel between native peers over AMQP (dataplane.Neighbour). The dialling router
// opens that connection at the Rembus port: a WebSocket at /amqp/TOKEN, or a TCP connection whose
// first message is the token. It sends a fresh token in each setup, so the token proves its name.

const (
	tokenSize   = 16
	tokenMarker = 0xa0 // precedes a token over TCP, and acknowledges it; no frame starts with it
	amqpPath    = "/amqp/"
)

type amqpToken [tokenSize]byte

func newToken() (k amqpToken) {
	rand.Read(k[:])
	return k
}

// newNeighbour returns the AMQP neighbour for a session. open is nil if the peer dials.
func (m *Mesh) newNeighbour(s *session, open func(context.Context) (net.Conn, error)) *dataplane.Neighbour {
	var filter dataplane.RouteFilter
	if s.isMember.Load() {
		filter = peersOnly{}
	}
	return m.node.NewNeighbour(dataplane.NeighbourOptions{Name: s.name, Dial: open, Filter: filter,
		May: func(address string) bool {
			topic, ok := strings.CutPrefix(address, "topic:")
			return ok && m.checkTopic(s, topic) == ""
		}})
}

// Neighbour returns the AMQP neighbour and the topic for a hop, or nil. Requests never use AMQP.
func (m *Mesh) Neighbour(hop *routetable.Hop, name string) (*dataplane.Neighbour, string) {
	s := m.findSession(hop.Name)
	if s == nil {
		return nil, ""
	}
	k := subscriptionKeyOf("", name, true)
	if k.kind != toTopic {
		return nil, ""
	}
	return s.neighbour.Load(), "topic:" + k.name
}

// expectNeighbour admits an AMQP connection with a token. It fails if the token is invalid or in
// use.
func (m *Mesh) expectNeighbour(s *session, key []byte) bool {
	if len(key) != tokenSize || s.neighbour.Load() != nil || m.neighbourByToken(amqpToken(key)) != nil {
		return false
	}
	nb := m.newNeighbour(s, nil)
	s.neighbour.Store(nb)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tokens[amqpToken(key)] = nb
	return true
}

func (m *Mesh) neighbourByToken(key amqpToken) *dataplane.Neighbour {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tokens[key]
}

// openNeighbour dials the AMQP neighbour of the peer's session, unless the session has one.
func (p *peer) openNeighbour(s *session) {
	if s.neighbour.Load() == nil {
		to := p.endpoint
		key := p.token
		s.neighbour.Store(p.mesh.newNeighbour(s, func(ctx context.Context) (net.Conn, error) { return p.dialAMQP(ctx, to, key) }))
	}
}

// unlink ends the link to a native peer. It removes the routes before the AMQP neighbour, in the
// reverse order of setup. With routes but no neighbour, an AMQP message would leave as a Rembus
// publish and lose its identity in the mesh. The caller holds s.unlinking.
func (m *Mesh) unlink(s *session) {
	m.native.removeNeighbour(s)
	m.closeNeighbour(s)
	s.silent.Store(nil) // This comes last, because removeNeighbour dates outages by the verdict.
}

// detachAndUnlink detaches a connection from its session, and ends the session's link to a native
// peer. It returns false, and does nothing, if c is no longer the session's connection.
func (m *Mesh) detachAndUnlink(s *session, c *conn) bool {
	s.unlinking.Lock()
	defer s.unlinking.Unlock()
	if !s.detach(c) {
		return false
	}
	m.unlink(s)
	return true
}

func (m *Mesh) closeNeighbour(s *session) {
	nb := s.neighbour.Swap(nil)
	if nb == nil {
		return
	}
	m.mu.Lock()
	maps.DeleteFunc(m.tokens, func(_ amqpToken, n *dataplane.Neighbour) bool { return n == nb })
	m.mu.Unlock()
	nb.Leave()
}

func (p *peer) dialAMQP(ctx context.Context, to endpoint, key amqpToken) (net.Conn, error) {
	if p.dialMember != nil {
		nc, err := p.dialMember(ctx)
		if err != nil {
			return nil, err
		}
		return sendToken(ctx, nc, key)
	}
	scheme, address, err := peerAddress(to.url)
	if err != nil {
		return nil, err
	}
	nc, err := p.dialPlain(ctx, scheme, address, to.address)
	if err != nil {
		return nil, err
	}
	if scheme[0] == 'w' {
		return websocket.DialStream(ctx, nc, address, amqpPath+hex.EncodeToString(key[:]), "amqp")
	}
	return sendToken(ctx, nc, key)
}

// sendToken turns a TCP connection into one for AMQP, or closes it.
func sendToken(ctx context.Context, nc net.Conn, key amqpToken) (net.Conn, error) {
	if deadline, ok := ctx.Deadline(); ok {
		nc.SetDeadline(deadline)
	}
	_, err := nc.Write(append(append(wire.AppendTCPHeader(nil, 1+tokenSize), tokenMarker), key[:]...))
	if err == nil {
		err = awaitTokenAccepted(nc)
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	nc.SetDeadline(time.Time{})
	return nc, nil
}

// awaitTokenAccepted reads the acknowledgement of a token, which a challenge may precede.
func awaitTokenAccepted(nc io.Reader) error {
	var b [256]byte
	for range 2 {
		if _, err := io.ReadFull(nc, b[:1]); err != nil {
			return err
		}
		if b[0] == tokenMarker {
			return nil
		}
		if b[0] != wire.TCPShort {
			return errAMQPRefused
		}
		_, err := io.ReadFull(nc, b[:1])
		if err == nil {
			_, err = io.ReadFull(nc, b[:b[0]])
		}
		if err != nil {
			return err
		}
	}
	return errAMQPRefused
}

var errAMQPRefused = errors.New("AMQP is not accepted on this connection")

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, "tcp", address)
}

// dialPlain opens a TCP connection, with TLS if the scheme requires it. Unless resolved is empty,
// it is dialled in place of address.
func (p *peer) dialPlain(ctx context.Context, scheme, address, resolved string) (net.Conn, error) {
	nc, err := dialTCP(ctx, cmp.Or(resolved, address))
	if err != nil || (scheme != "tls" && scheme != "wss") {
		return nc, err
	}
	config := &tls.Config{}
	if p.opts.TLS != nil {
		config = p.opts.TLS.Clone()
	}
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address)
	}
	t := tls.Client(nc, config)
	if err := t.HandshakeContext(ctx); err != nil {
		nc.Close()
		return nil, err
	}
	return t, nil
}

// acceptAMQPWebSocket handles a request for the AMQP path, and returns false for any other.
func (m *Mesh) acceptAMQPWebSocket(w http.ResponseWriter, r *http.Request) bool {
	text, ok := strings.CutPrefix(r.URL.Path, amqpPath)
	if !ok {
		return false
	}
	nb := m.neighbourByToken(parseToken(text))
	if nb == nil {
		http.Error(w, "routers are not accepted on this connection", http.StatusNotFound)
		return true
	}
	gate := websocket.Gate{Origins: m.opts.Origins, Protocol: "amqp", Speaks: "AMQP 1.0"}
	if nc, already := gate.Upgrade(w, r); nc != nil {
		nb.Take(websocket.NewStream(nc, already, false))
	}
	return true
}

func parseToken(text string) amqpToken {
	if b, err := hex.DecodeString(text); err == nil && len(b) == tokenSize {
		return amqpToken(b)
	}
	return amqpToken{}
}

// errSwitchToAMQP ends the Rembus reader of a TCP connection but leaves the socket open.
var errSwitchToAMQP = errors.New("the connection is for AMQP")

// acceptToken marks a TCP connection for AMQP if the token is expected.
func (c *conn) acceptToken(key []byte) bool {
	t, ok := c.transport.(*tcpTransport)
	if !ok || c.mesh.neighbourByToken(amqpToken(key)) == nil {
		return false
	}
	t.token = amqpToken(key)
	return true
}

// acceptAMQPTCP acknowledges a token, and passes the connection to the data plane by calling take.
func (m *Mesh) acceptAMQPTCP(nc net.Conn, key amqpToken, take func(*dataplane.Neighbour, net.Conn)) {
	nb := m.neighbourByToken(key)
	if nb == nil {
		nc.Close()
		return
	}
	nc.SetDeadline(time.Time{})
	if _, err := nc.Write([]byte{tokenMarker}); err != nil {
		nc.Close()
		return
	}
	take(nb, nc)
}
