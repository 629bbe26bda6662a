package dataplane_test

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestInAConditionToIsTheNameThatIsMatched(t *testing.T) {
	for name, c := range map[string]struct{ targetPrefix, to string }{
		"a target alone":      {"quote.", ""},
		"a stale to":          {"quote.", "quote.stale"},
		"a name from a route": {"alias.", ""},
		"an anonymous link":   {},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			r.load(`quote.* --> route:short ; when="Property(\"to\", \"{quote[.][^.]+}\")"`, "quote.* --> route:all", "alias.* --> route:quote.$1")
			short := r.accepting("short")
			r.accepting("all")
			want := 0
			for _, key := range []string{"gold", "gold.eu", "gold", "tin", "tin.eu"} { // Later ones find cached plans.
				target, to := c.targetPrefix+key, c.to
				if c.targetPrefix == "" {
					target, to = "", "quote."+key
				}
				isShort := key == "gold" || key == "tin"
				if isShort {
					want++
				}
				r.send(target).mustSend(text(to, key), "accepted")
				if got := short.arrived(); got != want {
					t.Fatalf("after %s, short has %d messages, want %d", key, got, want)
				}
				x := r.table.Snapshot().Explain(to, target, func(string) (string, bool) { return "", false })
				if (len(x.Hops) == 2) != isShort {
					t.Errorf("the explanation of %s has the hops %v", key, x.Hops)
				}
			}
		})
	}
}

func TestAnApplicationPropertyCalledToComesFirst(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		r.load(`mail --> route:bob ; when="Property(\"to\", \"bob\")"`)
		r.accepting("bob")
		m := text("mail", "hello")
		m.ApplicationProperties = wire.Map{{Key: "to", Value: "bob"}}
		r.send("").mustSend(m, "accepted")
	})
}
