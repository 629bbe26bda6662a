package web

import (
	"errors"
	"net/http"
	"slices"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/web/api"
	"github.com/fingerpost/fingerpost/internal/web/console"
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

// refuse writes an error: as JSON to a client of the API, and as plain text to any other.
func refuse(w http.ResponseWriter, r *http.Request, status int, text string) {
	if api.Owns(r) {
		api.Error(w, r, status, text)
	} else {
		http.Error(w, text, status)
	}
}

// checkHosts refuses requests for an unknown host name, except probes and authenticated requests.
func checkHosts(node *dataplane.Node, mux apiMux) http.Handler {
	isExempt := func(r *http.Request) bool {
		h, pattern := mux.Handler(r)
		a, ok := h.(authenticator)
		// An AMQP client logs in after the upgrade, so that handler checks the host itself.
		return isProbe(r) || pattern == "/amqp" || (ok && a.Authenticates(r))
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := node.Trust().CheckHost(trust.RequestPeer(r)); err != nil && !isExempt(r) {
			refuse(w, r, http.StatusForbidden, err.Error())
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// protectedPage is a page that requires a role, unless isOpen allows the request.
type protectedPage struct {
	role         access.Role
	authenticate func(*http.Request) (*access.Account, error)
	isOpen       func(*http.Request) bool
	hasLoginForm func() bool
	// name is the name of the matching page in the console, or empty if there is none.
	name string
	page http.Handler
}

// forRole protects a page. Without a node there is no policy, and the page stays open.
func (o Options) forRole(role access.Role, isOpen func(*http.Request) bool, name string, page http.Handler) http.Handler {
	if o.Node == nil {
		return page
	}
	p := &protectedPage{role, o.Node.Authenticate, isOpen, o.Node.TakesPasswords, name, page}
	if o.API != nil {
		p.authenticate = o.API.Authenticate
	}
	return p
}

// hasViewersLogin reports whether a request for a page of viewers has come with the login of one.
func (o Options) hasViewersLogin(r *http.Request) bool {
	if o.Node == nil {
		return false
	}
	if o.Node.Anonymous(r) == nil { // forRole has checked it.
		return true
	}
	account, err := o.Node.Authenticate(r)
	return err == nil && account.Role >= access.RoleViewer
}

func (p *protectedPage) Authenticates(r *http.Request) bool {
	_, err := p.authenticate(r)
	return err == nil
}

func (p *protectedPage) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.isOpen(r) {
		p.page.ServeHTTP(w, r)
		return
	}
	account, err := p.authenticate(r)
	switch {
	case errors.Is(err, amqp.ErrTooManyLogins):
		w.Header().Set("Retry-After", "5")
		http.Error(w, "too many failed logins from this address: try again later", http.StatusTooManyRequests)
	case err != nil && p.showsConsole(r):
		w.Header().Set("WWW-Authenticate", api.Challenge(true))
		console.ServePage(w, http.StatusUnauthorized, p.name)
	case err != nil:
		w.Header().Set("WWW-Authenticate", api.Challenge(r.Header.Get("X-Requested-With") != ""))
		http.Error(w, err.Error(), http.StatusUnauthorized)
	case account.Role < p.role && p.showsConsole(r):
		console.ServePage(w, http.StatusForbidden, p.name)
	case account.Role < p.role:
		http.Error(w, "this page needs the role "+p.role.String()+": grant it with routectl user add --role", http.StatusForbidden)
	default:
		p.page.ServeHTTP(w, r)
	}
}

// showsConsole reports whether a refusal has the console as its body, so that the user can log in
// or out. The console's HTML contains no data from the router.
func (p *protectedPage) showsConsole(r *http.Request) bool {
	return p.name != "" && wantsHTML(r.Header.Get("Accept")) && p.hasLoginForm()
}
