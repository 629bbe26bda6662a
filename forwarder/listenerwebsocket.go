package forwarder

import (
	"net"
	"net/http"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/trust"
)

// WebSocket returns a handler that accepts AMQP connections over WebSocket, under the rules of
// Access.HTTP. The connections end with the node, not with the HTTP server.
func (n *Node) WebSocket(o WebSocketOptions) http.Handler {
	ln := amqp.NewListener(amqp.ListenOptions{
		Accept: n.listeners.reserveSocket, Over: n.listeners.releaseSocket,
		CheckUpgrade: func(r *http.Request) error { return n.listeners.checkUpgrade(r, nil) },
	})
	n.mu.Lock()
	n.listeners.all = append(n.listeners.all, ln)
	n.mu.Unlock()
	return ln.WebSocket(o, func(nc net.Conn) *amqp.Conn { return n.listeners.take(nc, nil) }, n.listeners.connEnded)
}

// checkUpgrade refuses a WebSocket request for an unknown host name, unless the client could still
// log in by SASL. If that client then stays anonymous, access.account refuses it.
func (ls *listenerSet) checkUpgrade(r *http.Request, listener *ListenOptions) error {
	a := ls.node.access.Load()
	canLogIn := slices.ContainsFunc(a.options(listener).mechanisms(), func(name string) bool {
		if name == "EXTERNAL" {
			return amqp.VerifiedUser(r.TLS) != ""
		}
		return (name != "ANONYMOUS" && a.Users != nil) || (name == "PLAIN" && a.Tokens != nil)
	})
	if canLogIn {
		return nil
	}
	return a.trust.CheckHost(trust.RequestPeer(r))
}
