package cluster

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestNoMemberUndoesAMove(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	a, b := all[0], all[1]
	parse := func(text string) *routetable.File {
		f, err := routetable.ParseFile("t.routes", []byte(text))
		check(t, err)
		return f
	}
	watched := func(text string) admin.Command {
		op := parse(text).Op(routetable.LoadReplace)
		op.Origin = "file:t.routes"
		return admin.LoadFiles{Ops: []routetable.Op{op}}
	}
	do := func(core *admin.Core, cmd admin.Command) (err error) {
		eventually(t, "the cluster answers", func() bool {
			_, err = core.Do(admin.Caller{Role: access.RoleOperator}, cmd)
			return statusOf(err) != admin.StatusUnavailable
		})
		return err
	}
	const oldHome = "MAIN --> amqp://old ; mode=link\n"
	admin.AddHome(b.core, "MAIN")
	check(t, do(b.core, watched(oldHome)))
	a.add("other")
	before := a.table.Revision()
	// b need not have seen this yet.
	check(t, do(a.core, admin.Load{File: parse(`orders --> amqp://new ; mode=link ; note="moved from amqp://old"`)}))
	load := admin.Load{File: parse("other --> null")}
	for _, cmd := range []admin.Command{load, admin.Rollback{To: before}, watched(oldHome + "orders --> amqp://old ; mode=link-senders")} {
		if err := do(b.core, cmd); statusOf(err) != admin.StatusConflict {
			t.Errorf("%T: %v", cmd, err)
		}
	}
	// The shared route may go once the member's own file leads to the same broker.
	check(t, do(b.core, watched("MAIN --> amqp://new ; mode=link")))
	check(t, do(b.core, load))
}
