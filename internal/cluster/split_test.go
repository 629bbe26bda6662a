package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestASplitReachesEveryMember(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	a, b := all[0], all[1]
	a.add("pay") // b need not have seen the route that the split replaces.
	eventually(t, "the cluster takes the split", func() bool {
		_, err := b.core.Do(operator, admin.Split{Pattern: "pay", Shares: []admin.Share{{Address: "amqp://x", Weight: 95}, {Address: "amqp://y", Weight: 5}}})
		return err == nil
	})
	for _, member := range all {
		member.expect("pay pay")
		if r := member.table.Snapshot().Find("pay", "amqp://y", routetable.OriginOperator); r == nil || r.Weight != 5 || r.Balance != routetable.Weighted {
			t.Errorf("%s has the canary %+v", member.options.Name, r)
		}
	}
}

func TestAnEditThatAWatchedFileWouldDefeatIsRefused(t *testing.T) {
	t.Parallel()
	a := startMembers(t, newNATS(t), "a")[0]
	a.add("other")
	load := routetable.Op{Verb: routetable.VerbLoad, Origin: "file:a.routes", Routes: []routetable.Route{routetable.NewRoute("pay", "amqp://x")}}
	if _, err := a.core.Do(admin.Caller{}, admin.LoadFiles{Ops: []routetable.Op{load}}); err != nil {
		t.Fatal(err)
	}
	canary := routetable.NewRoute("pay", "amqp://y")
	for _, cmd := range []admin.Command{
		admin.Replace{Route: canary},
		admin.ReplaceAll{Pattern: "pay", Addresses: []string{"amqp://y"}},
		admin.Split{Pattern: "pay", Shares: []admin.Share{{Address: "amqp://x", Weight: 95}, {Address: "amqp://y", Weight: 5}}},
		admin.Apply{Commands: []admin.Command{admin.Delete{Pattern: "pay", Address: "amqp://x"}, admin.Add{Route: canary}}},
	} {
		_, err := a.core.Do(operator, cmd)
		_, dryErr := admin.DryRun(a.core, operator, cmd)
		switch {
		case err == nil || !strings.Contains(err.Error(), "a.routes"):
			t.Errorf("%T: got %v, want a refusal that names a.routes", cmd, err)
		case dryErr == nil || dryErr.Error() != err.Error():
			t.Errorf("%T: a dry run got %v, want %v", cmd, dryErr, err)
		}
	}
	if _, err := a.core.Do(operator, admin.Add{Route: canary}); err != nil {
		t.Errorf("a route beside the file's: %v", err)
	}
}

func TestAnyMemberUndoesTheEditOfAnother(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	a, b := all[0], all[1]
	a.add("other")
	a.add("pay") // b need not have seen it.
	if _, err := admin.Call(b.core, operator, admin.Request{Operation: "UNDO", Arguments: map[string]any{"pattern": "pay"}}); err != nil {
		t.Fatal(err)
	}
	for _, member := range all {
		member.expect("other")
	}
}

func TestAnEditIsJudgedByWhatAnotherMemberHasJustDone(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	all[0].add("other")
	var answer any
	for i, arguments := range []map[string]any{{"pick": "first"}, {}} {
		arguments["pattern"] = "pay"
		arguments["addresses"] = []any{"amqp://x", "amqp://y"}
		var err error
		if answer, err = admin.Call(all[i].core, operator, admin.Request{Operation: "REPLACE-ALL", Arguments: arguments}); err != nil {
			t.Fatal(err)
		}
	}
	if !strings.Contains(fmt.Sprint(answer), "the failover is now a fan-out") {
		t.Errorf("got %v", answer)
	}
}
