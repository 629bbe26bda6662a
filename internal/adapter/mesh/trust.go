package mesh

import (
	"net/http"

	"github.com/fingerpost/fingerpost/internal/base/trust"
)

// isLocal reports whether the peer is a program on this machine, by the node's current policy.
func (c *conn) isLocal() bool { return c.mesh.node.Trust().Local(c.arrival) }

// acceptedWebSocket is a transport that remembers what its handshake showed.
type acceptedWebSocket struct {
	webTransport
	arrival trust.Peer
}

// arrivalOf describes how a connection arrived.
func arrivalOf(t transport) trust.Peer {
	if w, ok := t.(acceptedWebSocket); ok {
		return w.arrival
	}
	return trust.SocketPeer(t.remote())
}

// httpArrival describes a request to the gateway. One request is enough for a privileged command,
// so requests from browsers and requests to a DNS name count as remote.
func httpArrival(r *http.Request) trust.Peer {
	if trust.FromBrowser(r) || !trust.IsFixedHost(r.Host) {
		return trust.Peer{}
	}
	return trust.RequestPeer(r)
}

// Authenticates reports whether a request carries the secret of a component.
func (g *gateway) Authenticates(r *http.Request) bool {
	_, attested, _ := g.mesh.authenticate(r.Header.Get("Authorization"))
	return attested
}

// handleCORS refuses web pages that are not allowed, lets the others read the response, and
// answers their preflight requests. It reports whether it has answered the request.
func (g *gateway) handleCORS(w http.ResponseWriter, r *http.Request) (answered bool) {
	h := w.Header()
	origins := trust.Origins(g.mesh.opts.Origins)
	origin := r.Header.Get("Origin")
	h.Set("Vary", "Origin, Sec-Fetch-Site")
	if err := origins.CheckFetch(r); err != nil {
		g.refuse(w, err.Error())
		return true
	}
	if origins.Any() {
		origin = "*"
	}
	if origin != "" {
		h.Set("Access-Control-Allow-Origin", origin)
	}
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" {
		return false
	}
	h.Set("Access-Control-Allow-Methods", "GET, POST")
	h.Set("Access-Control-Allow-Headers", "Authorization, Content-Type")
	w.WriteHeader(http.StatusNoContent)
	return true
}
