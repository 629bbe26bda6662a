package app

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

// wantStrangers checks every way in of a router with everyPort and withHTTP, for a local client without a login.
func (s *site) wantStrangers(areAdmitted bool) {
	s.Helper()
	for _, scheme := range []string{"amqp", "ws", "http"} {
		if err := s.receive("a", scheme, ""); (err == nil) != areAdmitted {
			s.Errorf("%s: got %v, want admitted to be %v", scheme, err, areAdmitted)
		}
	}
	for _, target := range []string{"/health", "/api/v1/routes", "POST /topic"} {
		if w, _ := s.request("http", target); (w.StatusCode == http.StatusOK) != areAdmitted {
			s.Errorf("%s: got %d, want admitted to be %v", target, w.StatusCode, areAdmitted)
		}
	}
	if w, _ := s.request("http", "/router/manager", asUpgrade); (w.StatusCode == http.StatusSwitchingProtocols) != areAdmitted {
		s.Errorf("events: got %d, want admitted to be %v", w.StatusCode, areAdmitted)
	}
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		s.want(200, path)
	}
}

func TestALoginClosesEveryWayIn(t *testing.T) {
	for name, login := range map[string]string{
		"users": "users: users.yaml\n",
		"oauth": "oauth: {issuer: 'http://127.0.0.1:1', audience: fingerpost}\n",
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, everyPort+withHTTP+login)
			s.wantStrangers(false)
			s.reload(everyPort + withHTTP)
			s.wantStrangers(true)

			stranger, err := s.dial("amqp", "")
			if err != nil {
				t.Fatal(err)
			}
			_, component := s.request("rembus+ws", "/", asUpgrade)
			_, application := s.request("http", "/router/manager", asUpgrade)
			s.reload(everyPort + withHTTP + login)
			s.wantClosed(stranger)
			for what, nc := range map[string]net.Conn{"Rembus": component, "events": application} {
				nc.SetReadDeadline(time.Now().Add(20 * time.Second))
				if _, err := io.Copy(io.Discard, nc); err != nil {
					t.Errorf("the connection for %s stays open: %v", what, err)
				}
			}
			s.wantStrangers(false)
			if strings.Contains(s.log.String(), "need a restart") {
				t.Errorf("a restart is asked for:\n%s", s.log)
			}
		})
	}
}

func TestNamingAnonymousKeepsTheWaysOpen(t *testing.T) {
	newSite(t, openToAll+openHTTP).wantStrangers(true)
}

func TestUsersCloseAListenerWhoseHomeChecksTheLogins(t *testing.T) {
	t.Parallel()
	broker := "amqp://" + newTableDir(t).open(openToAll).at["amqp"]
	config := "listeners: [{url: 'amqp://127.0.0.1:0', home: MAIN}]\nhops: [{url: '" + broker + "', login: client}]\n"
	s := newTableDir(t).open(config)
	s.addHome(broker)
	stranger, err := s.dial("amqp", "")
	if err != nil {
		t.Fatal(err)
	}
	alice, err := s.dial("amqp", "alice")
	if err != nil {
		t.Fatal(err)
	}
	s.reload(config + "users: users.yaml\n")
	s.wantClosed(stranger)
	if s.receive("a", "amqp", "") == nil {
		t.Error("ANONYMOUS gets in")
	}
	if _, err := alice.NewSession(t.Context(), nil); err != nil {
		t.Errorf("the broker's user has lost her connection: %v", err)
	}
}
