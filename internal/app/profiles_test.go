package app

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
)

func TestProfilesAreForAdminsAndOnlyWhenTurnedOn(t *testing.T) {
	const heap = "/debug/pprof/heap?debug=1"
	const turnedOn = "http: {listen: '127.0.0.1:0', profiles: true}"
	s := newSite(t, scramOnly+withHTTP)
	for name, role := range map[string]access.Role{"alice": access.RoleAdmin, "nora": access.RoleOperator} {
		if _, err := users.Put(s.path("users.yaml"), users.Edit{Name: name, Role: &role}); err != nil {
			t.Fatal(err)
		}
	}
	s.reload(scramOnly + turnedOn)
	if page := s.want(200, heap, basic("alice", "secret")); !strings.Contains(page, "heap profile") {
		t.Errorf("got %.100q, want a profile", page)
	}
	s.want(401, heap)
	s.want(403, heap, basic("nora", "secret"))
	s.want(404, "/debug/pprof/cmdline", basic("alice", "secret"))
	s.reload(scramOnly + withHTTP)
	s.want(404, heap, basic("alice", "secret"))
}

func TestTheQueryOfAConfiguredURLIsNotShown(t *testing.T) {
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, r.URL.String(), http.StatusNotFound)
	}))
	t.Cleanup(echo.Close)
	host := echo.Listener.Addr().String()
	s := newSite(t, everyPort+withHTTP+"\n"+
		"events: {links: [{url: 'ws://"+host+"/router/link?token=SECRET'}]}\n"+
		"oauth: {issuer: 'https://"+host+"', audience: a, jwks: 'https://"+host+"/keys?key=SECRET'}\n")
	shown := func() string { return strings.Join(s.problemsFor(access.RoleAdmin), "\n") }
	s.eventually("both problems", func() bool { return strings.Contains(shown(), "oauth.jwks") && strings.Contains(shown(), "event-link") })
	s.awaitLog("/keys")
	if text := shown() + s.log.String(); strings.Contains(text, "SECRET") {
		t.Errorf("a query is shown:\n%s", text)
	}
}
