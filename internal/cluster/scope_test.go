package cluster

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
)

func TestScopeHoldsAtEveryMember(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	a, b := all[0], all[1]
	team := admin.CallerOf(&access.Account{Name: "team", Role: access.RoleOperator, Edits: &access.EditLists{Edit: []string{"team/*"}}}, "")
	edit := func(cmd admin.Command) (err error) {
		eventually(t, "the cluster answers", func() bool {
			_, err = b.core.Do(team, cmd)
			return statusOf(err) != admin.StatusUnavailable
		})
		return err
	}
	a.add("team/1")
	before := a.table.Revision()
	a.add("other") // b need not have seen it yet.
	for _, cmd := range []admin.Command{admin.Rollback{To: before}, adding("more"), admin.SetObject{Name: "x", Text: "y"}} {
		if err := edit(cmd); err == nil || admin.AsError(err).Status != admin.StatusForbidden {
			t.Errorf("%+v: %v", cmd, err)
		}
	}
	a.add("team/2")
	check(t, edit(admin.Clear{}))
	check(t, edit(admin.Clear{}))
	check(t, edit(adding("team/3")))
	a.expect("other team/3")
	b.expect("other team/3")
}
