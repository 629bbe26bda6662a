package app

import (
	"net/http"
	"strings"
	"testing"
)

func TestTheAPIFollowsTheHostPolicyAndLeavesTheRelayItsPath(t *testing.T) {
	s := newSite(t, "users: users.yaml\n"+everyPort+withHTTP)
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
