package standby

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// The node has failed to dial every hop, so each next standby is a problem, and no check dials.
func TestWhichHopIsTheNextStandby(t *testing.T) {
	const a, b, c = "amqp://a", "amqp://b", "amqp://c"
	for name, x := range map[string]struct {
		group    []string
		pick     routetable.Pick
		down     map[string]string
		isUnused bool
		want     []string
	}{
		"the one after the active route":     {group: []string{a, b, c}, pick: routetable.PickFirst, want: []string{b}},
		"the third after a failover":         {group: []string{a, b, c}, pick: routetable.PickFirst, down: map[string]string{a: pick.DownUnreachable}, want: []string{c}},
		"a drained route is passed over":     {group: []string{a, b, c}, pick: routetable.PickFirst, down: map[string]string{b: pick.DownDrained}, want: []string{c}},
		"none if the last route is active":   {group: []string{a, b}, pick: routetable.PickFirst, down: map[string]string{a: pick.DownUnreachable}},
		"none if that route is not dialled":  {group: []string{a, routetable.NullAddress, c}, pick: routetable.PickFirst},
		"none while the group is not in use": {group: []string{a, b}, pick: routetable.PickFirst, isUnused: true},
		"none in a group that shares":        {group: []string{a, b}, pick: routetable.PickAny},
	} {
		t.Run(name, func(t *testing.T) {
			log := slog.New(slog.DiscardHandler)
			dialled := failover.NewTracker(failover.Options{Log: log})
			table := routetable.New()
			for _, address := range x.group {
				if _, err := table.Add("q", address, routetable.WithPick(x.pick)); err != nil {
					t.Fatal(err)
				}
				for _, done := range dialled.Attempts(failover.Hop{Name: address}, []amqp.DialOptions{{Address: address}}) {
					done(errors.New("refused"))
				}
			}
			s := table.Snapshot()
			used := map[uint64]bool{}
			for r := range s.Routes() {
				used[r.ID] = !x.isUnused
			}
			w := NewWatch(log, dialled, func(h *routetable.Hop) failover.Hop { return failover.Hop{Name: h.Text} })
			w.Follow(s, pick.NewRoles(s, func(_ *routetable.Group, m *routetable.Match) string { return x.down[m.Route.Address] }), used)

			var got []string
			for _, p := range w.Problems() {
				got = append(got, p.Name)
				if !strings.Contains(p.Statement(), "standby of q, and cannot be reached; last error: refused") {
					t.Errorf("the reason is %q", p.Reason)
				}
			}
			if !slices.Equal(got, x.want) {
				t.Errorf("got %q, want %q", got, x.want)
			}
		})
	}
}
