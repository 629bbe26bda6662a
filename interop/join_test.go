package interop

import (
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

// One site is made by flags, and the other by variables. No router has a configured route.
func TestANameFollowsItsServiceToAnotherSite(t *testing.T) {
	t.Parallel()
	hub := startRouter(t, "hub", "")
	east := startRouter(t, "east", "", "--join", hub.url(), "--join-names", "COLOSSUS")
	west := &router{addr: steadyAddr()}
	west.process = start(t, "router west", "env", "FINGERPOST_JOIN="+hub.url(), "FINGERPOST_JOIN_NAMES=NEWS,COLOSSUS",
		routerProgram, "--name", "west", "--listen", west.url(), "--state", "off")
	west.line() // It is ready.

	sender := senderTo(t, east, "COLOSSUS")
	for _, name := range []string{"west", "east"} {
		// The message is sent first, so it waits for the service.
		receipt, err := sender.SendWithReceipt(within(t), amqp.NewMessage([]byte(name)), nil)
		if err != nil {
			t.Fatal(err)
		}
		site := map[string]*router{"east": east, "west": west}[name]
		service := attachReceiver(t, dialGo(t, site.url()), "COLOSSUS")
		if got := string(acceptNext(t, service).GetData()); got != name {
			t.Errorf("the service at %s got the message for %s", name, got)
		}
		if state, err := receipt.Wait(within(t)); err != nil || stateInWords(state) != "accepted" {
			t.Errorf("the message for %s has the outcome %v, and the error %v", name, state, err)
		}
		isListed := func() bool { return strings.Contains(hub.ctl(t, "list"), "site "+name) }
		eventually(t, "the hub lists the service at "+name, isListed)
		service.Close(within(t))
		eventually(t, "the hub forgets the service at "+name, func() bool { return !isListed() })
	}
}
