package components

import (
	"testing"
	"time"
)

// Of two brokers with the backend one dies: a slow call at the other is not given up, however often there is a knock. When that dies too, the caller is told.
func TestACallIsAwaitedWhileAnybodyServes(t *testing.T) {
	for name, current := range map[string]bool{"JetStream": false, "current": true} {
		t.Run(name, func(t *testing.T) {
			list := together(t, 3, Options{TTL: time.Minute, Current: current})
			web, alice, bob := list[0], list[1], list[2]
			o := web.b.others
			f, slow := web.connect(frontend), alice.connect(backend)
			f.handler = func(r *received) { f.respond(r, 200, errorOrContent(f.request(f.child(&r.Event, "backend"))), nil) }
			web.until("alice serves", func() bool {
				_, subjects := o.servers(o.subject(&slow.id))
				return o.knock(subjects, nil) == nil
			})
			web.knows("hello/backend@bbbbbbb", 1)
			got := make(chan string, 2)
			for range 2 {
				go func() { got <- web.get("/prod/hello") }()
			}
			first, _ := slow.takes(0), slow.takes(1)
			bob.connect(backend)
			if !current {
				web.knows("hello/backend@bbbbbbb", 2)
			}
			bob.b.o.NATS.Close()
			for _, p := range o.awaited.oldest(time.Now()) {
				var m misses
				for range 5 * maxMisses {
					m = o.lookFor(p, m, time.Now())
				}
			}
			slow.respond(first, 200, "at last", nil)
			if got := <-got; got != "200 at last" {
				t.Errorf("got %s", got)
			}
			if n := alice.b.Counters()["componentEvents"]; n != 3 {
				t.Errorf("alice counts %d events, want two requests and a response", n)
			}
			alice.b.o.NATS.Close()
			if got := <-got; got != "200 502 component gone" {
				t.Errorf("got %s", got)
			}
			if got := web.get("/prod/hello"); got != "200 502 component gone" {
				t.Errorf("afterwards: got %s", got)
			}
			if n := web.b.Counters()["componentFailedComponentGone"]; n != 2 || len(o.awaited.oldest(time.Now())) > 0 {
				t.Errorf("%d failed, want 2, and that none is awaited", n)
			}
		})
	}
}
