package app

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	testissuer "github.com/fingerpost/fingerpost/internal/dev/testutil/issuer"
)

// tokenSite is a site that takes the tokens of an issuer.
type tokenSite struct {
	*site
	*testissuer.Issuer
	config string
}

func newTokenSite(t *testing.T, config string) *tokenSite {
	t.Parallel()
	i := testissuer.New(t)
	config += fmt.Sprintf("oauth: {issuer: %q, audience: router}\n", i.URL)
	return &tokenSite{newTableDir(t).open(config), i, config}
}

// token returns a token of alice, who is also an admin of the users file.
func (s *tokenSite) token(scopes ...string) string {
	return s.Token("alice", "router", time.Hour, scopes...)
}

func bearer(token string) string { return "Authorization: Bearer " + token }

func (s *tokenSite) connect(user, password string) (*amqp.Conn, error) {
	c, err := amqp.Dial(s.Context(), "amqp://"+s.at["amqp"], &amqp.ConnOptions{SASLType: amqp.SASLTypePlain(user, password), ContainerID: "app"})
	if err == nil {
		s.Cleanup(func() { c.Close() })
	}
	return c, err
}

func (s *tokenSite) session(user, password string) (*amqp.Conn, *amqp.Session) {
	s.Helper()
	c, err := s.connect(user, password)
	if err != nil {
		s.Fatal(err)
	}
	session, err := c.NewSession(s.Context(), nil)
	if err != nil {
		s.Fatal(err)
	}
	return c, session
}

func (s *tokenSite) post(path, body string, headers ...string) *http.Response {
	s.Helper()
	nc := s.via("http", "")
	if body != "" {
		headers = append(headers, "Content-Type: application/json")
	}
	fmt.Fprintf(nc, "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n%s\r\n\r\n%s", path, s.at["http"], len(body), strings.Join(headers, "\r\n"), body)
	w, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err != nil {
		s.Fatal(err)
	}
	return w
}

// logIn returns the Cookie header of a console session.
func (s *tokenSite) logIn(body string, headers ...string) string {
	s.Helper()
	w := s.post("/api/v1/session", body, headers...)
	if w.StatusCode != 200 {
		s.Fatalf("log in: %s", w.Status)
	}
	return "Cookie: " + w.Cookies()[0].Name + "=" + w.Cookies()[0].Value
}

const plainOnly = "listeners: [{url: 'amqp://127.0.0.1:0', sasl: [PLAIN]}]\n"

func TestATokenHasOnlyTheRightsOfItsScopes(t *testing.T) {
	s := newTokenSite(t, "users: users.yaml\nlimits: {maxFrame: 1KiB}\n"+plainOnly+withHTTP)
	claims := s.Claims("alice", "router", time.Hour, "fingerpost.send:a/*")
	claims["groups"] = strings.Repeat("x", 11_500)
	large := s.Sign(claims)
	for _, user := range []string{"", "alice", "anybody"} {
		_, session := s.session(user, large)
		for address, want := range map[string]bool{"a/1": true, "b": false, "$management": false} {
			if _, err := session.NewSender(t.Context(), address, nil); (err == nil) != want {
				t.Errorf("as %q, a sender to %s: %v", user, address, err)
			}
		}
		if _, err := session.NewReceiver(t.Context(), "a/1", nil); err == nil {
			t.Error("a token without a receive list may receive")
		}
	}
	for _, c := range s.app.node.Connections() {
		if c.User != "alice" || c.Role != "none" {
			t.Errorf("a connection is listed as %s with the role %s", c.User, c.Role)
		}
	}
	s.session("alice", "secret")

	s.want(403, "/api/v1/routes", bearer(large))
	s.want(403, "/api/v1/routes", s.logIn(fmt.Sprintf(`{"user": "alice", "password": %q}`, large)))
	viewer := s.token("fingerpost.role:viewer")
	for _, login := range []string{bearer(viewer), basic("x", viewer), s.logIn("", bearer(viewer))} {
		s.want(200, "/api/v1/routes", login)
		s.want(200, "/topology", login)
	}

	wrong := s.Token("alice", "other", time.Hour, "fingerpost.role:admin")
	s.want(401, "/api/v1/routes", bearer(wrong))
	s.want(401, "/api/v1/routes", bearer("secret"))
	if _, err := s.connect("alice", wrong); err == nil {
		t.Error("a token for another audience logs in")
	}
	s.eventually("three failed logins", func() bool { return s.app.node.Counters()["loginsFailed"] == 3 })
	if strings.Contains(s.log.String(), wrong[len(wrong)-20:]) {
		t.Error("the log has a token")
	}
}

func TestATokenEditsOnlyWithinItsLists(t *testing.T) {
	s := newTokenSite(t, plainOnly+withHTTP)
	token := s.token("fingerpost.role:operator", "fingerpost.edit:a/*", "fingerpost.edit-to:route:inbox")
	for route, want := range map[[2]string]int{{"a/1", "route:inbox"}: 201, {"b/1", "route:inbox"}: 403, {"a/2", "route:other"}: 403} {
		body := fmt.Sprintf(`{"pattern": %q, "address": %q}`, route[0], route[1])
		if w := s.post("/api/v1/routes", body, bearer(token)); w.StatusCode != want {
			t.Errorf("%s: got %s, want %d", body, w.Status, want)
		}
	}
}

func TestTheConsoleTakesATokenAsItIsPasted(t *testing.T) {
	s := newTokenSite(t, plainOnly+"http: {listen: '127.0.0.1:0'}\n")
	s.logIn(`{"password": " Bearer ` + s.token("fingerpost.role:viewer") + ` \n"}`)
}

func TestTokensAloneCloseTheHTTPListener(t *testing.T) {
	s := newTokenSite(t, plainOnly+"http: {listen: '127.0.0.1:0', metrics: login}\n")
	for _, path := range []string{"/api/v1/routes", "/metrics", "/topology"} {
		s.want(401, path)
		s.want(401, path, basic("alice", "secret"))
		s.want(200, path, bearer(s.token("fingerpost.role:viewer")))
	}
	if _, err := s.connect("alice", "secret"); err == nil {
		t.Error("a password logs in without a users file")
	}
}

// ANONYMOUS is admin here, so a stream that fell back to it would go on.
func TestExpiryEndsEverythingThatLoggedInWithTheToken(t *testing.T) {
	s := newTokenSite(t, "listeners: [{url: 'amqp://127.0.0.1:0'}]\n"+withHTTP)
	lasting, _ := s.session("", s.token("fingerpost.role:viewer"))
	token := s.Token("alice", "router", 4*time.Second, "fingerpost.role:viewer")
	c, _ := s.session("", token)
	cookie := s.logIn("", bearer(token))
	var streams []*http.Response
	for _, login := range []string{bearer(token), cookie} {
		w, _ := s.request("http", "/api/v1/changes", login)
		if w.StatusCode != 200 {
			t.Fatal(w.Status)
		}
		streams = append(streams, w)
	}
	s.wantClosed(c)
	if err := c.Err(); !strings.Contains(fmt.Sprint(err), "the token has expired") {
		t.Errorf("the connection ended with %v", err)
	}
	for _, w := range streams {
		if _, err := io.Copy(io.Discard, w.Body); err != nil {
			t.Errorf("a stream goes on: %v", err)
		}
	}
	if body := s.want(200, "/api/v1/session", cookie); strings.Contains(body, "alice") {
		t.Errorf("the session goes on: %s", body)
	}
	if _, err := lasting.NewSession(t.Context(), nil); err != nil {
		t.Errorf("the connection of another token has ended: %v", err)
	}
}

func TestOnlyAReloadThatChangesOAuthEndsTokenLogins(t *testing.T) {
	s := newTokenSite(t, "users: users.yaml\n"+plainOnly+withHTTP)
	token := s.token("fingerpost.role:viewer")
	c, _ := s.session("", token)
	cookie := s.logIn("", bearer(token))
	s.SetDown(true)
	s.reload(s.config)
	if _, err := c.NewSession(t.Context(), nil); err != nil {
		t.Errorf("after a reload without a change: %v", err)
	}
	s.want(200, "/api/v1/routes", bearer(token))
	s.reload("users: users.yaml\n" + plainOnly + withHTTP)
	s.wantClosed(c)
	s.want(401, "/api/v1/routes", cookie)
}

func TestATokenIsNotPassedToABroker(t *testing.T) {
	broker := newTableDir(t).open("listeners: [{url: 'amqp://127.0.0.1:0'}]\n")
	at := "amqp://" + broker.at["amqp"]
	routes := broker.write("routes.yaml", fmt.Sprintf("routes: [{pattern: q, address: %q, mode: link}]", at))
	config := fmt.Sprintf("users: users.yaml\ntables: [%q]\n", routes) + plainOnly
	s := newTokenSite(t, config)
	token := s.token("fingerpost.receive:q")
	_, session := s.session("alice", token)
	if _, err := session.NewReceiver(t.Context(), "q", nil); err != nil {
		t.Fatal(err)
	}
	if all := broker.app.node.Connections(); len(all) != 1 || all[0].Container != "%token:alice/app" || all[0].Mechanism == "PLAIN" {
		t.Errorf("the broker has the connections %+v", all)
	}

	s.reload(s.config + fmt.Sprintf("hops: [{url: %q, login: client}]\n", at))
	_, session = s.session("alice", token)
	if _, err := session.NewReceiver(t.Context(), "q", nil); !strings.Contains(fmt.Sprint(err), "is not passed on") {
		t.Errorf("a link to a hop with login: client: %v", err)
	}
}

func TestBadOAuthSettingsAreRefused(t *testing.T) {
	t.Parallel()
	for config, want := range map[string]string{
		"{audience: a}":                                                     "oauth.issuer: it is missing",
		"{issuer: 'https://i.invalid'}":                                     "oauth.audience: it is missing",
		"{issuer: 'http://i.invalid', audience: a}":                         "loopback only",
		"{issuer: name, audience: a}":                                       "oauth.issuer: write a URL",
		"{issuer: name, audience: a, jwks: 'http://127.0.0.1.invalid/k'}":   "loopback only",
		"{issuer: name, audience: a, jwks: 'https://u:secret@i.invalid/k'}": "oauth.jwks: write a URL without a login",
		"{issuer: name, audience: a, jwks: nowhere.json}":                   "oauth.jwks: open nowhere.json",
	} {
		c, err := parseConfig([]byte("oauth: " + config))
		if err == nil {
			err = Check(c)
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %q", config, err, want)
		}
	}
}

func TestKeysThatCannotBeLoadedAreAMetric(t *testing.T) {
	s := newTokenSite(t, "listeners: [{url: 'amqp://127.0.0.1:0'}]\n")
	s.session("any", s.token("fingerpost.role:viewer"))
	if got := s.app.counters()["oauthKeysFailing"]; got != 0 {
		t.Errorf("the gauge is %d while the issuer works", got)
	}
	s.reload(strings.Replace(s.config, s.URL, s.URL+"/missing", 1))
	s.eventually("the gauge is 1", func() bool { return s.app.counters()["oauthKeysFailing"] == 1 })
}
