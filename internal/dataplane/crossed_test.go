package dataplane_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/race"
)

// The crossed test holds one promise: a message has one fate, whoever sends it and wherever its
// receiver is. Each case sends six jobs, and is named sender/place/table/trouble:
//
//	go test ./internal/dataplane -run TestOneFate/source/member/split/restart
//
// The tables and the troubles state what becomes of an application's jobs at one router. Every other
// sender and place must give the same, but for the rows of senderDifferences.

// crossedCase is one combination.
type crossedCase struct {
	sender  *senderKind
	place   place
	table   *crossedTable
	trouble *trouble
}

func (c crossedCase) String() string {
	return strings.Join([]string{c.sender.name, string(c.place), c.table.name, c.trouble.name}, "/")
}

func TestOneFate(t *testing.T) {
	for i, sender := range senderKinds {
		for j, place := range places {
			for k, table := range crossedTables {
				for l, trouble := range troubles {
					c := crossedCase{sender, place, table, trouble}
					if c.exists() && !c.waitsInsideSecondRouter() {
						runCrossed(t, c.String(), i+3*j+k+l, c.run)
					}
				}
			}
		}
	}
}

// runCrossed runs one case on a simulated clock. With -short it runs a third of the cases, and under the race
// detector a smaller sample.
func runCrossed(t *testing.T, name string, position int, test func(*testing.T)) {
	step := 1
	if race.Enabled {
		step = crossedStep
	} else if testing.Short() {
		step = 3
	}
	if !isInSample(position, step) {
		return
	}
	t.Run(name, func(t *testing.T) {
		if !race.Enabled { // See simulated.
			t.Parallel()
		}
		simulated(t, test)
	})
}

// exists reports whether the table has the receiver that the trouble hits.
func (c crossedCase) exists() bool {
	return c.table.jobs[c.trouble.pool] != nil && c.trouble.pool != c.table.broker
}

// waitsInsideSecondRouter reports whether the case needs a message back that is queued for a receiver at the second
// router. That router hands back only what has no receiver.
func (c crossedCase) waitsInsideSecondRouter() bool {
	return c.place == secondRouter && c.trouble == editFromHungWorker
}

func (c crossedCase) run(t *testing.T) {
	o := dataplane.Options{DeliveryTimeout: crossedTimeout}
	// With little credit, some jobs wait in the Messenger itself. But a link whose messages go to different
	// hops may spend only a quarter of its credit at a stuck one, whoever its sender is (hop_slow.go).
	if c.sender == messengerSender && c.trouble == slowWorker && c.table.name != "selector" {
		o.LinkCredit = 4
	}
	s := newScene(t, c.place, c.sender, o)
	c.trouble.play(s, c.table)
	s.wantFate(c.want(), c.trouble.within)
}

// want returns what must become of the jobs.
func (c crossedCase) want() fate {
	f := allAccepted(len(sixJobs), c.table.jobs)
	f.isSplit = c.table.isSplit
	for _, d := range senderDifferences {
		if slices.Contains(d.senders, c.sender) && d.replace(c, &f) {
			return f
		}
	}
	c.trouble.expect(c.table, &f)
	return f
}
