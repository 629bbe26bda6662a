package relay

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestAnOperatorsRouteSteersATopicAndServersStandIn(t *testing.T) {
	for _, pattern := range []string{"relay:acme/echo", "relay:acme/*"} {
		h := newHarness(t, Options{})
		a, b := h.dial("full"), h.dial("full")
		h.do(admin.Add{Route: routetable.NewRoute(pattern, "relay-conn:000000-1")}) // as after a restart
		a.send(serveOf("echo"))
		a.expect(servedAs("echo", "active"))
		b.send(serveOf("echo"))
		b.expect(servedAs("echo", "standby"))
		h.do(admin.DeletePattern{Pattern: pattern})
		h.do(admin.Add{Route: routetable.NewRoute(pattern, h.address(1))})
		b.expect(roleIs("echo", "active"))
		a.expect(roleIs("echo", "standby"))
		b.nc.Close()
		a.expect(roleIs("echo", "active"))
	}
}
