package events

import (
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// handler authorises WebSocket handshakes and passes the connections to the router.
type handler struct {
	router  *Router
	gate    websocket.Gate
	routers bool // the peers are other routers, not components
}

// Handler accepts components at /router/manager.
func (r *Router) Handler() http.Handler {
	return &handler{router: r, gate: websocket.Gate{Origins: r.options.Origins, Speaks: "edri.v1"}}
}

// LinkHandler accepts routers at /router/link.
func (r *Router) LinkHandler() http.Handler {
	return &handler{router: r, gate: websocket.Gate{Speaks: "edri.v1 between routers"}, routers: true}
}

var errStranger = errors.New("a token is required: Authorization: Bearer TOKEN, or ?token=TOKEN")

func (h *handler) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	account, err := h.router.authorize(q)
	if err == nil && h.routers && !account.Link {
		err = errStranger
	}
	if err != nil {
		admin.AuditFailedLogin(h.router.core, "", q.RemoteAddr, "event router: the token is missing or not valid")
		w.Header().Set("WWW-Authenticate", "Bearer")
		http.Error(w, err.Error(), http.StatusUnauthorized)
		return
	}
	switch nc, already := h.gate.Upgrade(w, q); {
	case nc == nil:
	case h.routers:
		h.router.ServeLink(nc, already, account)
	default:
		h.router.Serve(nc, already, account)
	}
}

// Authenticates reports whether a request carries a valid token.
func (h *handler) Authenticates(q *http.Request) bool {
	account, err := h.router.authorize(q)
	return err == nil && account.local == nil
}

func (r *Router) authorize(q *http.Request) (*Account, error) {
	if r.options.Authorize != nil {
		return r.options.Authorize(q)
	}
	peer := trust.RequestPeer(q)
	if !r.isLocal(peer) {
		return nil, errStranger
	}
	return &Account{Link: true, local: &peer}, nil
}

func (r *Router) isLocal(peer trust.Peer) bool {
	if r.options.Trust == nil {
		return trust.Policy{}.Local(peer)
	}
	return r.options.Trust().Local(peer)
}

// CloseUntrusted closes the connections that were admitted as local and no longer are. Call it
// after the policy that Options.Trust returns has changed.
func (r *Router) CloseUntrusted() {
	r.mu.Lock()
	open := slices.Collect(maps.Keys(r.open))
	r.mu.Unlock()
	for _, c := range open {
		if a := c.account; a != nil && a.local != nil && !r.isLocal(*a.local) {
			c.ws.Close(websocket.BadPolicy, "a token is required now")
		}
	}
}
