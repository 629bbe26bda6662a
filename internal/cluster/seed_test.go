package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// expectNoRevisionUpTo checks that a router accepts none of the revisions up to last as its own.
func (r *router) expectNoRevisionUpTo(last uint64) {
	r.t.Helper()
	for stale := range last + 1 {
		_, err := r.edit(admin.Apply{Commands: []admin.Command{adding("stale")}, IfRevision: &stale})
		if _, conflict := errors.AsType[*routetable.ConflictError](err); !conflict || r.table.Revision() <= last {
			r.t.Fatalf("%s is at revision %d, and answers an edit at %d with %v", r.options.Name, r.table.Revision(), stale, err)
		}
	}
}

func TestAForcedReseedTakesAnUnusedRevision(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	a := startMembers(t, conn, "a")[0]
	a.add("x", "y", "z", "dropped")
	restored := newRouter(t, conn, "restored").editAlone("x", "other").start().await(StateRefused)
	check(t, restored.Reseed(operator, true))
	restored.expectPeers("a", "restored")
	a.expect("x other")
	a.await(StateOK).expectNoRevisionUpTo(4)
	if _, err := a.edit(admin.Rollback{To: 3}); err == nil || !strings.Contains(err.Error(), "dropped") {
		t.Errorf("a rollback to a dropped revision: %v", err)
	}
	_, err := a.edit(admin.Rollback{To: 1})
	check(t, err)
	restored.expect("x")
	awaitAgreement(t, a, restored)
}

func TestAReseedSkipsARevisionThatStandsForTwoTables(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	all := startMembers(t, conn, "a", "b")
	a, b := all[0], all[1]
	check(t, b.Reseed(operator, false))
	if awaitAgreement(t, a, b); a.table.Revision() != 0 {
		t.Errorf("a reseed of equal tables leads to revision %d", a.table.Revision())
	}
	b.stop()
	a.add("lost")
	a.stop()
	loseTail(t, conn, 1)
	b.start().await(StateOK).add("fork")
	a.start().await(StateDiverged)
	check(t, b.Reseed(operator, true))
	a.expect("fork")
	a.await(StateOK).expectNoRevisionUpTo(1)
	awaitAgreement(t, a, b)
}

func TestARouterThatHasNotJoinedListsThoseThatAnswer(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	newRouter(t, conn, "a").editAlone("theirs").start().await(StateOK)
	b := newRouter(t, conn, "b").editAlone("own").start().await(StateRefused)
	eventually(t, "b lists a, and says why it may miss others", func() bool {
		reports := b.Reports()
		return len(reports) == 2 && reports[0].State == StateOK && strings.Contains(reports[1].Warning, "has not joined")
	})
}
