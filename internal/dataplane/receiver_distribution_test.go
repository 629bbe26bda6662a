package dataplane_test

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestReceiversWithTheQueuePrefixCompete(t *testing.T) {
	for name, c := range map[string]struct {
		hasRule bool
		adjust  func(*engine.AttachOptions)
		want    int
	}{
		"by default":          {false, func(*engine.AttachOptions) {}, 2},
		"not against a rule":  {true, func(*engine.AttachOptions) {}, 4},
		"not if they ask not": {false, func(o *engine.AttachOptions) { o.Source.DistributionMode = "copy" }, 4},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, dataplane.Options{}, "jobs --> route:queue://jobs")
			if c.hasRule {
				rule, _ := dataplane.NewAddressRule("queue://*", false)
				r.node.SetAddressRules([]dataplane.AddressRule{rule})
			}
			a, b := r.recv("queue://jobs", c.adjust).accepts(), r.recv("queue://jobs", c.adjust).accepts()
			r.send("queue://jobs").mustSend(body("", 1), "accepted")
			r.send("jobs").mustSend(body("", 1), "accepted")
			if got := a.arrived() + b.arrived(); got != c.want {
				t.Errorf("two messages gave %d copies, want %d", got, c.want)
			}
		})
	}
}
