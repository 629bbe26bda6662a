package dataplane_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// refusesBad refuses the targets that begin with "bad".
func refusesBad(condition wire.Symbol) func(*wire.Target) *engine.LinkError {
	return func(target *wire.Target) *engine.LinkError {
		if strings.HasPrefix(target.Address, "bad") {
			return &engine.LinkError{Condition: condition, Text: "no such thing"}
		}
		return nil
	}
}

func TestMessagesForAMalformedTargetAreRejectedAtOnce(t *testing.T) {
	t.Parallel()
	for name, endsSession := range map[string]bool{"the hop detaches the link": false, "the hop ends the session": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startBroker(t, brokerScript{refuses: refusesBad(wire.CondInvalidField), endsSession: endsSession})
			s := start(t, patient, "* --> "+b.url+"/$1").send("")
			for range 20 {
				bad, good := s.put(text("bad", "x"), false), s.put(text("good", "x"), false)
				if got := s.outcome(bad); got != "rejected amqp:invalid-field" || bad.state.Error.Description != "no such thing" {
					t.Fatalf("got %s, %+v", got, bad.state.Error)
				}
				s.wantAccepted(good)
			}
			if stored := len(b.bodies()); stored != 20 && !endsSession {
				t.Errorf("%d are stored", stored)
			}
			b.do(func() {
				if len(b.targets) > 10 {
					t.Errorf("%d attaches", len(b.targets))
				}
			})
		})
	}
}

func TestAMalformedTargetLeavesItsMessagesToAnotherRoute(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{refuses: refusesBad(wire.CondInvalidField)})
	r := start(t, patient)
	r.rows(row{"JOBS", b.url + "/bad", pick(routetable.PickFirst)}, row{"JOBS", b.url + "/good", pick(routetable.PickFirst)})
	s := r.send("JOBS")
	s.wantAccepted(s.putAll(3)...)
}

func TestATargetThatIsMissingOrForbiddenIsAnOutageOfItsLinkOnly(t *testing.T) {
	for _, condition := range []wire.Symbol{wire.CondNotFound, wire.CondUnauthorizedAccess} {
		runSimulated(t, string(condition), func(t *testing.T) {
			b := startBroker(t, brokerScript{refuses: refusesBad(condition)})
			r := start(t, dataplane.Options{DeliveryTimeout: 500 * time.Millisecond}, "* --> "+b.url+"/$1")
			s := r.send("")
			bad := s.put(text("bad", "x"), false)
			r.until("the hop is refused", func() bool { return r.hopAt(b).State == "refused" })
			s.wantAccepted(s.put(text("good", "x"), false))
			if h := r.hopAt(b); h.State != "connected" || h.Condition != string(condition) || !strings.HasPrefix(h.Reason, "link to bad refused or closed: ") {
				t.Errorf("beside a link that works: %+v", h)
			}
			if got := s.outcome(bad); got != "released" || !slices.Equal(b.bodies(), []string{"x"}) {
				t.Errorf("got %s", got)
			}
		})
	}
}
