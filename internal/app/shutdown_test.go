package app

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestASpreadTakesNoNewClientAndServesTheOldOnes(t *testing.T) {
	broker := echoBroker(t, "!")
	config := relayingToAll + clientHops(broker)
	s := newSite(t, config)
	s.addHome(broker)
	s.reload(config + "shutdownSpread: 1h\n")
	relayed := s.openOther()
	stopped := make(chan struct{})
	go func() { defer close(stopped); s.app.Stop() }()
	defer func() { relayed.Close(); <-stopped }() // The router does not wait for a client that has left.
	s.awaitLog("clients=1 spread=1h")

	s.want(http.StatusServiceUnavailable, "/readyz")
	s.want(http.StatusOK, "/healthz")
	s.want(http.StatusOK, "/api/v1/routes")
	for _, path := range []string{"/amqp", "/router/manager", "/api/acme/relay/connect"} {
		if body := s.want(http.StatusServiceUnavailable, path, asUpgrade); !strings.Contains(body, "shutting down") {
			t.Errorf("%s answers %q", path, body)
		}
	}
	if _, err := io.WriteString(relayed, "y"); err != nil {
		t.Fatal(err)
	}
	if _, err := relayed.Read(make([]byte, 1)); err != nil {
		t.Errorf("the relayed client has ended before its turn: %v", err)
	}
}

func TestRelayedClientsAreClosedAtTheirTurns(t *testing.T) {
	const spread = 400 * time.Millisecond
	broker := echoBroker(t, "!")
	s := newSite(t, relayingToAll+clientHops(broker)+"shutdownSpread: "+spread.String())
	s.addHome(broker)
	clients := []net.Conn{s.openOther(), s.openOther()}
	began, stopped := time.Now(), make(chan struct{})
	go func() { defer close(stopped); s.app.Stop() }()
	for i, nc := range clients {
		s.wantEnded(nc)
		if took, turn := time.Since(began), time.Duration(i+1)*spread/2; took < turn {
			t.Errorf("client %d is closed after %v, and its turn is at %v", i, took, turn)
		}
	}
	<-stopped
}

func TestANegativeSpreadIsRefused(t *testing.T) {
	c, err := parseConfig([]byte("shutdownSpread: -1s"))
	if err == nil {
		err = Check(c)
	}
	if err == nil || !strings.Contains(err.Error(), "shutdownSpread") || !strings.Contains(err.Error(), "negative") {
		t.Errorf(`check a spread of -1s: got %v, want "shutdownSpread" and "negative" in it`, err)
	}
}
