package dataplane_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

var fallback = []routetable.Column{routetable.WithFallback(true)}

func TestAFallbackWithoutAConsumerIsNoRoute(t *testing.T) {
	for name, c := range map[string]struct {
		addresses []string
		consumers []string
	}{
		"one name":          {[]string{"route:dlq"}, []string{"dlq"}},
		"two names":         {[]string{"route:dlq", "route:audit"}, []string{"dlq", "audit"}},
		"a name by capture": {[]string{"route:dlq/$1"}, []string{"dlq/lost"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := start(t, dataplane.Options{}, "ALIAS --> route:lost")
			for _, address := range c.addresses {
				r.rows(row{"*", address, fallback})
			}
			s := r.send("")
			for _, to := range []string{"lost", "ALIAS", "dlq"} {
				if got := s.outcome(s.put(body(to, 1), false)); got != "rejected amqp:not-found" {
					t.Errorf("%s: got %s", to, got)
				}
				snapshot := r.table.Snapshot()
				ends := snapshot.Resolve(nil, snapshot.LookupInto(nil, to, nil), nil, nil)
				want := []routetable.End{routetable.EndEmpty}
				if c.addresses[0] == "route:"+to { // The address has the form of the route's result, so it skips the route.
					want = nil
				}
				hasEnd := func(x routetable.Candidate, end routetable.End) bool { return x.End == end }
				if len(c.addresses) == 1 && !slices.EqualFunc(ends, want, hasEnd) {
					t.Errorf("%s resolves to %+v", to, ends)
				}
			}
			for _, name := range c.consumers {
				r.quick(name)
			}
			for _, to := range []string{"lost", "ALIAS"} {
				if got := s.outcome(s.put(body(to, 1), false)); got != "accepted" {
					t.Errorf("%s, with a consumer: got %s", to, got)
				}
			}
		})
	}
}

func TestATapChangesNoOutcomeAndStarvesNoFallback(t *testing.T) {
	r := start(t, dataplane.Options{})
	r.rows(row{"eu/*", "route:dlq", fallback})
	dlq := r.quick("dlq")
	tap := r.recv("*", func(o *engine.AttachOptions) {
		o.Source.Capabilities = []wire.Symbol{"fingerpost:pattern", "fingerpost:tap"}
	})
	if !slices.Contains(tap.source.Capabilities, "fingerpost:tap") {
		t.Errorf("the answer has the capabilities %v", tap.source.Capabilities)
	}
	tap.credit(2) // and it answers nothing
	s := r.send("")
	for i, c := range []struct{ to, want string }{{"nowhere", "rejected amqp:not-found"}, {"eu/1", "accepted"}} {
		if got := s.outcome(s.put(body(c.to, 1), false)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.to, got, c.want)
		}
		if got := tap.message(i).message.Properties.To; got != c.to {
			t.Errorf("the tap got %s, want %s", got, c.to)
		}
	}
	r.until("the fallback has its message", func() bool { return dlq.Load() == 1 })
	r.rows(row{"us/*", "route:gone", fallback})
	r.recv("gone").close()
	if got := s.outcome(s.put(body("us/1", 1), false)); got != "rejected amqp:not-found" {
		t.Errorf("a fallback that leads nowhere: got %s", got)
	}
	if got := tallied(r)[0]; !strings.HasPrefix(got, "us/1 not wired") {
		t.Errorf("an address that was never served: got %s", got)
	}
}

func TestATapChangesNoOutcomeOfATopicWithoutSubscribers(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{})
	tap := r.recv("topic:t", withCapability("fingerpost:tap")).accepts()
	r.send("").mustSend(body("topic:t", 1), "accepted")
	r.send("topic:t").mustSend(body("", 1), "accepted")
	tap.message(1)
}
