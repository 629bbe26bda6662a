package amqp

import (
	"crypto/tls"
	"net"

	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// Transport names what carries the connection: tcp, tls, websocket, or websocket+tls.
func (c *Conn) Transport() string { return TransportOf(c.netConn) }

// TransportOf is Conn.Transport for a socket.
func TransportOf(nc net.Conn) string {
	_, isWeb := nc.(*websocket.Stream)
	switch isTLS := Secured(nc) != nil; {
	case isWeb && isTLS:
		return "websocket+tls"
	case isWeb:
		return "websocket"
	case isTLS:
		return "tls"
	}
	return "tcp"
}

// PeerOf describes how an accepted connection arrived.
func PeerOf(nc net.Conn) trust.Peer {
	if w, ok := nc.(*websocket.Stream); ok {
		return w.Peer
	}
	return trust.SocketPeer(nc.RemoteAddr())
}

// Secured returns the TLS connection that carries nc, or nil.
func Secured(nc net.Conn) *tls.Conn {
	if w, ok := nc.(*websocket.Stream); ok {
		nc = w.Conn
	}
	t, _ := nc.(*tls.Conn)
	return t
}
