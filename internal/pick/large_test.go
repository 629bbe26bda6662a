package pick_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

type consumer struct {
	member
	credit    int
	hadCredit bool
	signalled pick.Readiness
	signal    *pick.Signal // nil for a hop that is no consumer
}

func (c *consumer) readiness() pick.Readiness {
	switch {
	case !c.hadCredit:
		return pick.Unready
	case c.credit == 0:
		return pick.HadCredit
	case c.busy > 0:
		return pick.HasCredit
	}
	return pick.Idle
}

func (c *consumer) set(busy, credit int) {
	c.busy = busy
	c.credit = credit
	c.hadCredit = c.hadCredit || credit > 0
	c.signalled = c.readiness()
	if c.signal != nil {
		c.signal.Update(c.readiness)
	}
}

func newConsumers(n int) (all []*consumer) {
	for i := range n {
		all = append(all, &consumer{host: fmt.Sprint("h", i), signal: &pick.Signal{}})
	}
	return all
}

func membersOf(consumers []*consumer) (members []member) {
	for _, c := range consumers {
		members = append(members, c.member)
	}
	return members
}

// watch returns a least-busy group of consumers. asked counts the members that its choices ask.
func watch(t *testing.T, consumers []*consumer) (rule pick.Group, in *pick.Input, asked *int) {
	rule, in = ruleOf(t, routetable.PickAny, routetable.LeastBusy, membersOf(consumers), new(pick.Cursor))
	asked = new(int)
	in.Up = func(i int) bool { return !consumers[i].down }
	in.Busy = func(i int) (int, bool) {
		*asked++
		return consumers[i].busy, !consumers[i].down
	}
	rule.Watch(func(i int) *pick.Signal { return consumers[i].signal })
	for _, c := range consumers {
		c.set(c.busy, c.credit)
	}
	return rule, in, asked
}

// The naive model asks every member. The choice must be idle if any member is, and otherwise
// among the least busy that have given credit, if those are few enough to be asked.
func TestALargeGroupChoosesAsReadyAMemberAsANaiveSearch(t *testing.T) {
	t.Parallel()
	for seed := range uint64(45) {
		rng := rand.New(rand.NewPCG(seed, 2))
		consumers := newConsumers(33 + rng.IntN(300))
		standbys := rng.IntN(2) * rng.IntN(len(consumers))
		for i, c := range consumers {
			c.down = rng.IntN(10) == 0
			if i >= len(consumers)-standbys {
				c.order = 1
			}
			if seed%3 == 0 && rng.IntN(40) == 0 {
				c.signal = nil
				c.busy = 1 + rng.IntN(3)
			}
		}
		// Another group has seated some of the consumers first, as happens with selectors.
		watch(t, slices.DeleteFunc(slices.Clone(consumers), func(c *consumer) bool { return c != consumers[0] && rng.IntN(3) > 0 }))
		rule, in, _ := watch(t, consumers)
		for step := range 100 {
			consumers[rng.IntN(len(consumers))].set(rng.IntN(8), rng.IntN(3)/2)
			in.Tried = pick.Tried{}.With(rng.Int32N(int32(len(consumers))))
			may := eligible(routetable.PickAny, membersOf(consumers), in.Tried)
			got := rule.Choose(in)
			if !slices.Contains(may, got) {
				t.Fatalf("seed %d, step %d: member %d may not be chosen", seed, step, got)
			}
			chosen := consumers[got]
			competitors := slices.DeleteFunc(may, func(i int) bool { return consumers[i].signal != nil && !consumers[i].hadCredit })
			for _, i := range competitors {
				isIdle := consumers[i].busy == 0 && (consumers[i].signal == nil || consumers[i].credit > 0)
				mustBeSeen := isIdle || len(competitors) <= pick.MaxSmall
				if !slices.Contains(competitors, got) || (mustBeSeen && consumers[i].busy < chosen.busy) {
					t.Fatalf("seed %d, step %d: chose %+v before %+v", seed, step, chosen, consumers[i])
				}
			}
		}
	}
}

func TestTheOnlyIdleMemberIsFoundWithOneQuestion(t *testing.T) {
	consumers := newConsumers(1000)
	for _, c := range consumers {
		c.set(1, 5)
	}
	rule, in, asked := watch(t, consumers)
	for _, idle := range rand.New(rand.NewPCG(1, 1)).Perm(len(consumers)) {
		consumers[idle].set(0, 5)
		*asked = 0
		if got := rule.Choose(in); got != idle || *asked != 1 {
			t.Fatalf("chose %d after %d questions, want %d after one", got, *asked, idle)
		}
		consumers[idle].set(1, 5)
	}
}

func TestMembersOfALargeGroupShareEvenlyBesideOthersThatTakeNothing(t *testing.T) {
	const n, rounds = 600, 20
	takes := func(i int) bool { return i < 100 || i >= 400 }
	for name, test := range map[string]struct {
		balance routetable.Balance
		holds   int // 1 if the members settle nothing
		slack   int
	}{
		"idle":        {routetable.LeastBusy, 0, 0},
		"busy":        {routetable.LeastBusy, 1, 1},
		"round-robin": {routetable.RoundRobin, 0, 0},
	} {
		consumers := newConsumers(n)
		for i, c := range consumers {
			c.down = !takes(i)
			if takes(i) {
				c.set(0, 100)
			}
		}
		rule, in, asked := watch(t, consumers)
		if test.balance == routetable.RoundRobin {
			rule, in = ruleOf(t, routetable.PickAny, test.balance, membersOf(consumers), new(pick.Cursor))
		}
		got := make([]int, n)
		for range rounds * n / 2 {
			i := rule.Choose(in)
			got[i]++
			consumers[i].set(consumers[i].busy+test.holds, 100)
		}
		for i := range got {
			if takes(i) && max(got[i]-rounds, rounds-got[i]) > test.slack {
				t.Fatalf("%s: member %d got %d, want %d", name, i, got[i], rounds)
			}
		}
		if *asked > (pick.MaxSmall+1)*rounds*n/2 {
			t.Errorf("%s: %d questions for %d messages", name, *asked, rounds*n/2)
		}
	}
}

func TestALargePrefetchTakesNoMoreOfABacklogThanItsShare(t *testing.T) {
	consumers := newConsumers(100)
	for _, c := range consumers {
		c.set(0, 1)
	}
	consumers[7].set(0, 1000)
	rule, in, _ := watch(t, consumers)
	for range 1000 {
		c := consumers[rule.Choose(in)]
		c.set(c.busy+1, max(c.credit-1, 0))
	}
	if got := consumers[7].busy; got < 9 || got > 12 {
		t.Errorf("it has %d of 1000 messages for 100 consumers", got)
	}
}

func TestConcurrentUpdatesLeaveTheLatestReadiness(t *testing.T) {
	consumers := newConsumers(40)
	rule, _, _ := watch(t, consumers)
	var state atomic.Uint32
	read := func() pick.Readiness { return pick.Readiness(state.Load()) }
	for range 2000 {
		var updates sync.WaitGroup
		for _, r := range []pick.Readiness{pick.Idle, pick.HadCredit} {
			updates.Go(func() {
				state.Store(uint32(r))
				consumers[7].signal.Update(read)
			})
		}
		updates.Wait()
		if isFound := rule.FindReady(pick.Idle, 0, func(int) bool { return true }) == 7; isFound != (read() == pick.Idle) {
			t.Fatalf("the readiness is %d, but found as idle: %v", read(), isFound)
		}
	}
}
