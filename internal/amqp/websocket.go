package amqp

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"

	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/net/listen"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// wsProtocol is the WebSocket subprotocol of AMQP (AMQP WebSocket binding 1.0, 2.1).
const wsProtocol = "amqp"

// wsProtocolAzure is the name that Azure's SDKs offer instead.
const wsProtocolAzure = "AMQPWSB10"

// WebSocketOptions configures a server end. The zero value is usable.
type WebSocketOptions struct {
	Origins []string // see websocket.Gate
}

// WebSocket returns an http.Handler that adds its WebSocket connections to l. newConn and ended are
// as in Serve.
func (l *Listener) WebSocket(o WebSocketOptions, newConn func(net.Conn) *Conn, connEnded func(*Conn, error)) http.Handler {
	gate := websocket.Gate{Origins: o.Origins, Protocol: wsProtocol, Alias: wsProtocolAzure, Speaks: "AMQP 1.0"}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if check := l.options.CheckUpgrade; check != nil {
			if err := check(r); err != nil {
				http.Error(w, err.Error(), http.StatusForbidden)
				return
			}
		}
		if nc, already := gate.Upgrade(w, r); nc != nil {
			s := websocket.NewStream(nc, already, false)
			s.Peer = trust.RequestPeer(r)
			l.serve(s, nil, newConn, connEnded)
		}
	})
}

// maxUpgradeHeader limits the size of a client's handshake request.
const maxUpgradeHeader = 16 << 10

// serveWeb is Serve of a listener for WebSockets.
func (l *Listener) serveWeb(newConn func(net.Conn) *Conn, connEnded func(*Conn, error)) error {
	srv := &http.Server{
		Handler:           l.WebSocket(*l.options.WebSocket, newConn, connEnded),
		BaseContext:       trust.BaseContext,
		ReadHeaderTimeout: HandshakeTimeout, IdleTimeout: HandshakeTimeout, MaxHeaderBytes: maxUpgradeHeader,
		ErrorLog: log.New(io.Discard, "", 0), // bad requests are answered, but not logged
	}
	ln := l.listener
	accept := l.options.Accept
	if accept == nil {
		accept = func(net.Conn) bool { return true }
	}
	ln = listen.Limit(ln, accept, func(nc net.Conn) { l.options.SocketClosed(nc, nil) })
	if l.options.TLS != nil {
		ln = tls.NewListener(ln, l.options.TLS)
	}
	err := srv.Serve(ln)
	srv.Close() // closes the connections that have not upgraded
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// DialWebSocket makes a WebSocket of a connection to host (as in the URL, with its port), for AMQP.
func DialWebSocket(ctx context.Context, nc net.Conn, host, path string) (net.Conn, error) {
	s, err := websocket.DialStream(ctx, nc, host, path, wsProtocol, wsProtocolAzure)
	if err != nil {
		return nil, err
	}
	return s, nil
}
