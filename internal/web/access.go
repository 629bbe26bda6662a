package web

import (
	"errors"
	"net/http"
	"slices"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/trust"
)

// authenticator is implemented by handlers whose requests may carry a token or a login.
type authenticator interface {
	// Authenticates reports whether the credentials of a request are valid.
	Authenticates(*http.Request) bool
}

// isProbe reports whether a request is for one of the paths that monitoring polls.
func isProbe(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && slices.Contains([]string{"/healthz", "/readyz", "/metrics"}, r.URL.Path)
}

// checkHosts refuses requests under an unknown host name, except probes and authenticated requests.
func checkHosts(node *forwarder.Node, mux *http.ServeMux) http.Handler {
	isExempt := func(r *http.Request) bool {
		h, pattern := mux.Handler(r)
		a, ok := h.(authenticator)
		// An AMQP client logs in after the upgrade, so that handler checks the host itself.
		return isProbe(r) || pattern == "/amqp" || ok && a.Authenticates(r)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := node.Trust().CheckHost(trust.RequestPeer(r)); err != nil && !isExempt(r) {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// viewerPage is a page that needs the role viewer, unless isOpen lets the request through.
type viewerPage struct {
	node   *forwarder.Node
	isOpen func(*http.Request) bool
	page   http.Handler
}

// forViewers protects a page. Without a node there is no policy, and the page stays open.
func forViewers(node *forwarder.Node, isOpen func(*http.Request) bool, page http.Handler) http.Handler {
	if node == nil {
		return page
	}
	return &viewerPage{node, isOpen, page}
}

func (p *viewerPage) Authenticates(r *http.Request) bool {
	_, err := p.node.Authenticate(r)
	return err == nil
}

func (p *viewerPage) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.isOpen(r) || requireRole(p.node, admin.RoleViewer, w, r) != nil {
		p.page.ServeHTTP(w, r)
	}
}

// requireRole returns the account of a request that logs in with at least the given role.
// Otherwise it writes the refusal and returns nil.
func requireRole(node *forwarder.Node, role admin.Role, w http.ResponseWriter, r *http.Request) *admin.Account {
	account, err := node.Authenticate(r)
	switch {
	case errors.Is(err, amqp.ErrTooManyLogins):
		w.Header().Set("Retry-After", "5")
		http.Error(w, "too many failed logins from this address: try again later", http.StatusTooManyRequests)
	case err != nil:
		w.Header().Set("WWW-Authenticate", `Basic realm="Fingerpost", charset="UTF-8"`)
		http.Error(w, err.Error(), http.StatusUnauthorized)
	case account.Role < role:
		http.Error(w, "this page needs the role "+role.String()+": grant it with routectl user add --role", http.StatusForbidden)
	default:
		return account
	}
	return nil
}
