package web

import (
	"net/http"
	"net/http/pprof"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
)

const profilesPath = "/debug/pprof/"

// profiles serves Go's profiles to admins while they are turned on. Otherwise their paths are like any
// other, which the Rembus gateway may serve.
type profiles struct {
	areOn     func() bool
	forAdmins http.Handler
	otherwise http.Handler
}

func (o Options) profiles() *profiles {
	isAnonymousAdmin := func(r *http.Request) bool {
		account := o.Node.Anonymous(r)
		return account != nil && account.Role >= access.RoleAdmin && r.Header.Get("Authorization") == ""
	}
	page := o.forRole(access.RoleAdmin, isAnonymousAdmin, "", http.HandlerFunc(serveProfile))
	p := &profiles{areOn: o.Profiles, forAdmins: page, otherwise: o.Rembus}
	if p.otherwise == nil {
		p.otherwise = http.NotFoundHandler()
	}
	return p
}

func (p *profiles) current() http.Handler {
	if p.areOn() {
		return p.forAdmins
	}
	return p.otherwise
}

func (p *profiles) ServeHTTP(w http.ResponseWriter, r *http.Request) { p.current().ServeHTTP(w, r) }

// Authenticates implements authenticator.
func (p *profiles) Authenticates(r *http.Request) bool {
	a, ok := p.current().(authenticator)
	return ok && a.Authenticates(r)
}

// serveProfile leaves out cmdline, since a flag may hold a secret. Index answers that with 404.
func serveProfile(w http.ResponseWriter, r *http.Request) {
	switch strings.TrimPrefix(r.URL.Path, profilesPath) {
	case "profile":
		pprof.Profile(w, r)
	case "symbol":
		pprof.Symbol(w, r)
	case "trace":
		pprof.Trace(w, r)
	default:
		pprof.Index(w, r)
	}
}
