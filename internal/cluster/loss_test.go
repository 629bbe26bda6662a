package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
)

// expectNoReseed checks that a reseed without force is refused with these texts, and gives no other advice.
func (r *router) expectNoReseed(loss, advice string) {
	r.t.Helper()
	err := r.Reseed(operator, false)
	text := fmt.Sprint(err)
	if statusOf(err) != admin.StatusConflict || !strings.Contains(text, loss) || !strings.Contains(text, advice) {
		r.t.Fatalf("a reseed at %s: %v; want a conflict with %q and %q", r.options.Name, err, loss, advice)
	}
	if strings.Contains(text, "reseed there") == strings.Contains(text, "of their own") {
		r.t.Fatalf(`a reseed at %s: %v; want exactly one of "reseed there" and "of their own"`, r.options.Name, err)
	}
}

func (r *router) expectStatus(want string) {
	r.t.Helper()
	eventually(r.t, r.options.Name+" lists "+want, func() bool {
		var states []string
		for _, report := range r.Reports() {
			states = append(states, report.Name+"="+string(report.State))
		}
		return strings.Join(states, " ") == want
	})
}

// startAheadAndBehind returns two stopped members. The first has the edit "acked", which the second
// and the log lack.
func startAheadAndBehind(t *testing.T) (conn *nats.Conn, a, b *router) {
	conn = newNATS(t)
	all := startMembers(t, conn, "a", "b")
	a, b = all[0], all[1]
	a.add("x")
	b.expect("x")
	b.stop()
	a.add("acked")
	a.stop()
	loseTail(t, conn, 1)
	return conn, a, b
}

func TestARouterThatFoundsASecondLogCannotDropTheFirst(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	a := startMembers(t, conn, "a")[0]
	a.add("real")
	a.stop()
	check(t, conn.Log("test").Delete(context.Background()))
	b := startMembers(t, conn, "b")[0]
	b.add("n1", "n2")
	a.start().await(StateDiverged)
	b.await(StateDiverged).expectRefusal("member a has applied")
	a.expectStatus("a=diverged b=diverged")
	b.expectStatus("a=diverged b=diverged")
	a.expectNoReseed("b would lose edits", "each have changes of their own")
	b.expectNoReseed("a would lose edits", "each have changes of their own")
	check(t, a.Reseed(operator, true))
	b.await(StateOK).expect("real")
	expectSaved(t, b, "n2")
}

func TestAJoiningRouterTakesNoEditsWhileTheLogLacksSome(t *testing.T) {
	t.Parallel()
	conn, a, _ := startAheadAndBehind(t)
	a.start().await(StateDiverged)
	b := newRouter(t, conn, "b").start().await(StateDiverged) // It has a member's name, and a new identity.
	b.expectRefusal("edits up to its revision 2")
	a.expectStatus("a=diverged b=unreachable b=diverged")
	b.expectNoReseed("a would lose edits up to its revision 2", "a has all that this router has")
	check(t, a.Reseed(operator, false))
	b.await(StateOK).add("later")
	a.expect("x acked later")
}

func TestRemovingAMemberEndsItsDispute(t *testing.T) {
	t.Parallel()
	_, a, b := startAheadAndBehind(t)
	a.start().await(StateDiverged)
	b.start().await(StateDiverged).expectRefusal("cluster remove a")
	_, err := b.Remove("a")
	check(t, err)
	b.await(StateOK).add("later")
	a.expect("x acked")
}

func TestASilentMemberKeepsItsEditsUnlessTheReseedIsForced(t *testing.T) {
	t.Parallel()
	_, a, b := startAheadAndBehind(t)
	check(t, b.start().await(StateOK).Reseed(operator, false))
	a.start().await(StateDiverged).expect("x acked")
	b.await(StateDiverged)
	check(t, a.Reseed(operator, false))
	b.await(StateOK).expect("x acked")
}

func TestAReseedDoesNotUndoARemoval(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	all := startMembers(t, conn, "a", "b", "c")
	a, b, c := all[0], all[1], all[2]
	b.expectPeers("a", "b", "c")
	b.stop()
	c.stop()
	_, err := a.Remove("c")
	check(t, err)
	check(t, conn.Log("test").Delete(context.Background()))
	b.start().await(StateDiverged).expectNoReseed("a would lose the removal of c", "reseed there")
	check(t, a.Reseed(operator, false))
	b.await(StateOK).expectPeers("a", "b")
}

func TestOnlyTheEarlierOfTwoRostersHasMissedChanges(t *testing.T) {
	t.Parallel()
	c := Peer{Name: "c", NodeID: "1"}
	rosters := []roster{roster{}.with(c)}
	for range 2 {
		removed := rosters[len(rosters)-1].without(c.conflictsWith)
		rosters = append(rosters, removed, removed.with(c))
	}
	for i, own := range rosters {
		for j, other := range rosters {
			if missed := own.missedChanges(other); (len(missed) > 0) != (i < j) {
				t.Errorf("roster %d has missed %q of roster %d", i, missed, j)
			}
		}
	}
	if missed := (roster{}).missedJoins(rosters[0], nil); !slices.Equal(missed, []string{"the join of c"}) {
		t.Errorf("a silent member: %q", missed)
	}
	if missed := (roster{}).missedJoins(rosters[0], []Report{{Peer: c}}); missed != nil {
		t.Errorf("a member that answers: %q", missed)
	}
}

func TestAReseedSucceedsWhileOthersEdit(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b", "c")
	editing, stop := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var acknowledged [3]int
	for i, r := range all {
		wg.Go(func() {
			for ; editing.Err() == nil; acknowledged[i]++ {
				if _, err := r.edit(adding(fmt.Sprint(r.options.Name, acknowledged[i]))); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for _, r := range all[:2] {
		if err := r.Reseed(operator, false); err != nil {
			t.Error(err)
		}
	}
	stop()
	wg.Wait()
	if awaitAgreement(t, all...); all[0].table.Snapshot().Len() != acknowledged[0]+acknowledged[1]+acknowledged[2] {
		t.Errorf("%d routes after %v edits", all[0].table.Snapshot().Len(), acknowledged)
	}
}

func TestConcurrentReseedsTakeTurns(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	all := startMembers(t, conn, "a", "b")
	all[0].add("x")
	awaitAgreement(t, all...)
	check(t, conn.Log("test").Delete(context.Background()))
	var wg sync.WaitGroup
	for _, r := range all {
		wg.Go(func() {
			if err := r.Reseed(operator, false); err != nil && !strings.Contains(err.Error(), "is reseeding the log already") {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	all[0].await(StateOK).add("y")
	all[1].expect("x y")
}

func TestAJoiningRouterThatCannotReadTheLogWarnsAndBlocksNobody(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	a := startMembers(t, conn, "a")[0]
	a.add("x", "y")
	check(t, a.do(func() error { // This entry's edit is in a chunk that NATS has lost.
		e := a.newEntry()
		e.Edits = []edit{{Blob: &blob{Size: 1, Chunks: 1}}}
		if err := a.appendNow(a.replica.roster.Log, e); err != nil {
			return err
		}
		e.Edits = nil
		return a.apply([]*entry{e})
	}))
	b := newRouter(t, conn, "b").start().await(StateDiverged)
	if reports := b.Reports(); !strings.Contains(reports[len(reports)-1].Warning, "has not joined") {
		t.Errorf("%+v", reports)
	}
	a.hearDispute(marshal(b.report(question{})))
	check(t, a.do(a.checkDisputes))
}
