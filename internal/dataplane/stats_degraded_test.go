package dataplane_test

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func (r *router) degraded() string {
	var names []string
	for _, p := range r.observer().DegradedRoutes() {
		name, _, _ := strings.Cut(p.Name, "link:")
		names = append(names, p.Type+" "+strings.TrimSpace(name))
	}
	return strings.Join(names, "; ")
}

func TestReleasesDegradeARouteOnlyIfTheyEndAsDeadLetters(t *testing.T) {
	for columns, isDegraded := range map[string]bool{
		"retry=0":                         false,
		"retry=0 ; dead-letter=FAILED":    true,
		"timeout=1s ; dead-letter=FAILED": true,
	} {
		runSimulated(t, columns, func(t *testing.T) {
			r := startWithTable(t, dataplane.Options{}, "pay --> route:svc ; "+columns, "FAILED --> null")
			r.answering("svc", &wire.State{Kind: wire.Released})
			r.sendEvery(10*time.Millisecond, 60)
			pass(2 * time.Second)
			if got := r.degraded(); strings.Contains(got, "pay --> route:svc") != isDegraded {
				t.Errorf("got %q", got)
			}
		})
	}
}

func TestWhichFailuresDegradeARoute(t *testing.T) {
	const all = "route pay --> route:svc; route svc -->; receiver svc"
	sole := []string{"pay --> route:svc"}
	for name, c := range map[string]struct {
		table         []string
		state         wire.State
		every, copies int
		want          string
	}{
		"a tenth are rejected":    {sole, wire.State{Kind: wire.Rejected}, 10, 50, all},
		"fewer are rejected":      {sole, wire.State{Kind: wire.Rejected}, 11, 55, ""},
		"the copies are too few":  {sole, wire.State{Kind: wire.Rejected}, 3, 49, ""},
		"their delivery fails":    {sole, wire.State{Kind: wire.Modified, DeliveryFailed: true}, 3, 60, all},
		"they are only modified":  {sole, wire.State{Kind: wire.Modified}, 3, 60, ""},
		"they are released":       {sole, wire.State{Kind: wire.Released}, 3, 60, ""},
		"the route is optional":   {[]string{"pay --> null", "pay --> route:svc ; optional"}, wire.State{Kind: wire.Rejected}, 3, 60, ""},
		"a dead letter gets them": {[]string{"pay --> route:svc ; dead-letter=FAILED", "FAILED --> null"}, wire.State{Kind: wire.Rejected}, 3, 60, all},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				r := startWithTable(t, dataplane.Options{}, c.table...)
				worker := r.recv("svc")
				count := 0
				worker.conn.Do(func() {
					worker.auto = func(a *arrival) {
						count++
						if count%c.every == 0 && count <= c.copies {
							a.incoming.Settle(&c.state)
						} else {
							a.incoming.Settle(isAccepted)
						}
					}
				})
				worker.credit(1 << 20)
				pass(time.Second)
				r.sendEvery(10*time.Millisecond, c.copies)
				pass(6 * time.Second)
				if got := r.degraded(); got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
				r.sendEvery(50*time.Millisecond, 400)
				if got := r.degraded(); got != "" {
					t.Errorf("after the repair: got %q", got)
				}
			})
		})
	}
}
