package app

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
)

func TestTheAPIFollowsTheHostPolicyAndLeavesTheRelayItsPath(t *testing.T) {
	s := newSite(t, openToAll+openHTTP)
	s.want(http.StatusOK, "/api/v1/routes")
	s.want(http.StatusForbidden, "/api/v1/routes", otherHost)
	s.want(http.StatusOK, "/api/v1/routes", otherHost, basic("alice", "secret"))
	s.want(http.StatusForbidden, "/api/v1/routes", basic("nora", "secret"))
	other, _ := s.request("http", "/api/acme/relay/connect")
	if body := s.want(other.StatusCode, "/api/v1/relay/connect"); strings.Contains(body, "openapi") {
		t.Errorf("the API has answered for the relay: %s", body)
	}
	if w, _ := s.request("http", "/api/v1/changes"); w.StatusCode != http.StatusOK { // Stop has to end it.
		t.Errorf("the stream has the status %d", w.StatusCode)
	}
}

func TestEveryRefusalOfTheAPIIsJSON(t *testing.T) {
	for name, ports := range map[string]string{"with a gateway": everyPort, "without a gateway": `listeners: [{url: "amqp://127.0.0.1:0"}]` + "\n"} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, ports+withHTTP)
			wantError := func(status int, path, says string, headers ...string) {
				t.Helper()
				var refusal struct{ Error string }
				body := s.want(status, "/api/v1/"+path, headers...)
				if json.Unmarshal([]byte(body), &refusal) != nil || !strings.Contains(refusal.Error, says) {
					t.Errorf("%s: got %s, want a JSON error with %q", path, body, says)
				}
			}
			for _, path := range []string{"", "nothing", "routes/", "hops/drain/now", "relay/other", "relay/connect/more"} {
				wantError(http.StatusNotFound, path, "openapi.json")
			}
			wantError(http.StatusForbidden, "routes", "http.hosts", otherHost)
		})
	}
}
