package dataplane_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func annotationOf(a *arrival, key string) string {
	value, _ := a.message.MessageAnnotations.Get(key)
	return fmt.Sprint(value)
}

func TestACopyThatTimesOutNamesItsHopAndThatHopsLastError(t *testing.T) {
	forbids := func(*wire.Target) *engine.LinkError {
		return &engine.LinkError{Condition: wire.CondUnauthorizedAccess, Text: "not on the list"}
	}
	for name, c := range map[string]struct {
		begin      func(n *network) (hop string)
		lastError  string
		maySucceed bool
	}{
		"refused": {
			func(n *network) string { return startBroker(n.t, brokerScript{refuses: forbids}).url + "/q" },
			`link to q refused or closed: link detached by peer: amqp:unauthorized-access: not on the list`, false,
		},
		"down": {func(*network) string { return deadHop }, "refused", true},
		"drained": {func(n *network) string {
			hop := startBroker(n.t, brokerScript{}).url + "/q"
			n.routers["hub"].setDrain(hop, true)
			return hop
		}, "it is drained", true},
	} {
		for _, entry := range []string{"hub", "east"} {
			for _, besides := range [][]string{nil, {toAudit}} {
				runSimulated(t, fmt.Sprint(name, "/", entry, "/", len(besides)), func(t *testing.T) {
					n := startNetwork(t, networkShape{tables: hubWith(nil, upToHub)}, 0, dataplane.Options{DeliveryTimeout: oneWait})
					hop := c.begin(n)
					n.loadAt("hub", append(besides, jobAddress+" --> "+hop)...)
					n.routers["hub"].accepting("audit")
					reason := hop + " did not take the message within 6s: "
					told := n.failAt(entry).Description
					wantText(t, told, reason)
					wantText(t, told, c.lastError)
					if advises := strings.Contains(told, "send it again later"); besides == nil && advises != c.maySucceed {
						t.Errorf("the sender was told %q", told)
					}

					letters := n.routers["hub"].withDeadLetter()
					n.routers[entry].send(jobAddress).putNumbers(1, false)
					pass(oneWait + time.Second)
					wantText(t, annotationOf(letters.message(0), "x-opt-dead-letter-error"), reason)
					wantText(t, annotationOf(letters.message(0), "x-opt-dead-letter-error"), c.lastError)
				})
			}
		}
	}
}

func TestADeadLetterNamesTheRouterAtWhichItsMessageHasFailed(t *testing.T) {
	withError := &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: "app:bad", Description: "no"}}
	for _, shape := range dialledOrPulled[:2] {
		for name, answer := range map[string]*wire.State{"no-error": {Kind: wire.Rejected}, "error": withError} {
			for _, entry := range anywhere {
				runSimulated(t, shape.name+"/"+name+"/"+entry, func(t *testing.T) {
					n := startNetwork(t, shape, 0, dataplane.Options{})
					n.routers["west"].answering(jobAddress, answer)
					pass(5 * time.Second)
					s := n.routers[entry].send(jobAddress)
					sent := s.putNumbers(1, false)[0]
					s.outcome(sent)
					if string(sent.state.Append(nil)) != string(answer.Append(nil)) {
						t.Errorf("the sender was told %+v", sent.state.Error)
					}

					letters := n.routers[entry].withDeadLetter()
					s.wantAccepted(s.putNumbers(1, false)...)
					if got := annotationOf(letters.message(0), "x-opt-dead-letter-router"); got != "west" {
						t.Errorf("the letter names the router %s", got)
					}
				})
			}
		}
	}
}
