package dataplane_test

import (
	"slices"
	"strings"
	"testing"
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
	for _, sender := range senderKinds {
		for _, place := range places {
			for _, table := range crossedTables {
				for _, trouble := range troubles {
					c := crossedCase{sender, place, table, trouble}
					if c.exists() && !c.waitsInsideSecondRouter() {
						runSimulated(t, c.String(), c.run)
					}
				}
			}
		}
	}
}

// exists reports whether the table has the receiver that the trouble hits.
func (c crossedCase) exists() bool { return c.table.jobs[c.trouble.pool] != nil }

// waitsInsideSecondRouter reports whether the case needs the first router to know that the second
// one has no receiver. The second router holds such a message, and does not hand it back. So the
// first can neither take another route, nor refuse the message, nor keep it from the other routes.
func (c crossedCase) waitsInsideSecondRouter() bool {
	return c.place == secondRouter && c.trouble == restart && (c.table.standby != "" || c.sender == anonymousSender)
}

func (c crossedCase) run(t *testing.T) {
	s := newScene(t, c.place, c.sender)
	want := c.want()
	c.trouble.play(s, c.table)
	s.wantFate(want, c.trouble.within)
}

// want returns what must become of the jobs.
func (c crossedCase) want() fate {
	f := fate{
		done:    map[string][]int{},
		told:    slices.Repeat([]string{"accepted"}, len(sixJobs)),
		isSplit: c.table.isSplit,
	}
	for pool, jobs := range c.table.jobs {
		f.done[pool] = slices.Clone(jobs)
	}
	for _, d := range senderDifferences {
		if slices.Contains(d.senders, c.sender) && d.replace(c, &f) {
			return f
		}
	}
	c.trouble.expect(c.table, &f)
	return f
}
