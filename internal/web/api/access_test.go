package api

import (
	"io"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

const (
	oneRoute = `{"pattern": "a", "address": "null"}`
	proxied  = "X-Forwarded-For: 192.0.2.1"
)

func TestEveryEndpointChecksRoleOriginAndContentType(t *testing.T) {
	r := newRouter(t, "*")
	for _, e := range endpoints() {
		target := e.method + " " + strings.ReplaceAll(e.path, "{name}", "1")
		if e.role > access.RoleNone {
			r.want(401, target, "", proxied).header("WWW-Authenticate", Challenge(false))
		}
		if e.role > access.RoleViewer {
			r.want(403, target, "", as((e.role - 1).String())).wantContains("needs role " + e.role.String())
		}
		if e.method == "GET" {
			continue
		}
		r.want(403, target, "", "Origin: https://other.example").wantContains("http.origins allows no writes", "https://other.example")
		r.want(403, target, "", "Sec-Fetch-Site: cross-site")
		for _, kind := range []string{"", "text/plain", "application/x-www-form-urlencoded", "multipart/form-data", "text/plain; application/json"} {
			r.want(415, target, oneRoute, "Content-Type: "+kind)
		}
	}
	r.want(200, "GET openapi.json", "", proxied).wantContains(`"openapi":"3.0.3"`)
}

func TestOnlyTheRoutersOwnPagesAndListedOnesAreServed(t *testing.T) {
	r := newRouter(t, "https://ops.example")
	r.node.SetAccess(dataplane.Access{Users: r.users("secret"), AnonymousRole: access.RoleOperator, HTTP: &dataplane.HTTPAccess{Hosts: []string{"*"}, SASL: dataplane.Mechanisms()}})
	byName := []string{"Host: router.example", "Origin: http://router.example"}
	r.want(403, "GET routes", "", "Origin: https://other.example")
	r.want(200, "GET routes", "", byName...)
	r.want(403, "POST routes?dryRun", oneRoute, byName...) // The name may have been rebound.
	r.want(200, "POST routes?dryRun", oneRoute, append(byName, as("operator"))...)
	r.want(200, "POST routes?dryRun", oneRoute, "Origin: "+r.url)
	r.want(200, "POST routes?dryRun", oneRoute, "Origin: https://ops.example").header("Access-Control-Allow-Origin", "")
	r.want(403, "POST routes?dryRun", oneRoute, "Origin: http://127.0.0.1:1")
}

func TestWrongCredentialsAreRefusedEvenForALocalClient(t *testing.T) {
	r := newRouter(t)
	r.want(401, "GET routes", "", as("nobody")).wantContains("wrong user name or password")
	r.want(401, "POST session", `{"user": "viewer", "password": "guess"}`, "X-Requested-With: fetch").
		header("Set-Cookie", "").header("WWW-Authenticate", Challenge(true))
}

func (r *router) logIn(user string) (cookieHeader string) {
	r.Helper()
	cookie := r.want(200, "POST session", `{"user": "`+user+`", "password": "secret"}`, proxied).wantContains(`"role":"` + user).Get("Set-Cookie")
	if !strings.Contains(cookie, "HttpOnly; SameSite=Strict") {
		r.Errorf("the cookie is %s", cookie)
	}
	value, _, _ := strings.Cut(cookie, ";")
	return "Cookie: " + value
}

func TestASessionEndsByLogoutOrANewPassword(t *testing.T) {
	r := newRouter(t)
	viewer, operator := r.logIn("viewer"), r.logIn("operator")
	r.want(403, "POST routes", oneRoute, viewer)
	r.want(201, "POST routes", oneRoute, operator, proxied)
	r.want(200, "GET session", "", operator).wantContains(`"canLogOut":true`, `"user":"operator"`)
	r.want(204, "DELETE session", "", operator)
	r.want(401, "GET routes", "", operator, proxied)

	stream := r.send("GET changes", "", viewer, proxied)
	r.node.SetAccess(dataplane.Access{Users: r.users("another")})
	r.want(401, "GET routes", "", viewer, proxied)
	_, err := io.Copy(io.Discard, stream.Body) // It returns, since the stream has lost its role.
	r.check(err)
}

func TestAUserHasABoundedNumberOfSessions(t *testing.T) {
	var s sessions
	s.begin("other", "secret")
	for range 3 * maxUserSessions {
		s.begin("busy", "secret")
	}
	if len(s.byKey) != maxUserSessions+1 {
		t.Errorf("%d sessions", len(s.byKey))
	}
}
