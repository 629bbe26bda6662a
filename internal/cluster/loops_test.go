package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func expectLoopRefused(t *testing.T, r *router, cmd admin.Command) {
	t.Helper()
	if _, err := r.edit(cmd); !strings.Contains(fmt.Sprint(err), "the names form a loop") {
		t.Errorf("%T: got %v", cmd, err)
	}
}

func TestALoopThroughAGlobIsRefusedAtAnyMember(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	_, err := all[0].edit(admin.Add{Route: routetable.NewRoute("x", "route:b")})
	check(t, err)
	expectLoopRefused(t, all[1], admin.Add{Route: routetable.NewRoute("glob:{a,b}", "route:x")})
	_, err = all[1].edit(admin.Add{Route: routetable.NewRoute("glob:{a,c}", "route:x")})
	check(t, err)
	all[0].expect("x glob:{a,c}")
	awaitAgreement(t, all...)
}

func TestALoopThatAnOlderReleaseWroteIsAppliedAndCanBeMended(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	a := startMembers(t, conn, "a")[0]
	loop := routetable.NewRoute("glob:{a,b}", "route:b")
	ops, err := routetable.AppendOps(nil, []routetable.Op{{Route: loop}})
	check(t, err)
	check(t, a.write(func(e *entry) error { // Such an entry is not rehearsed.
		e.Edits = []edit{{Ops: ops}}
		return nil
	}))
	b := startMembers(t, conn, "b")[0]
	b.expect("glob:{a,b}")
	looping := b.table.Revision()

	_, err = b.edit(admin.DeletePattern{Pattern: loop.Pattern})
	check(t, err)
	expectLoopRefused(t, b, admin.Rollback{To: looping})
	a.expect("")
	awaitAgreement(t, a, b)
}
