package dataplane

import (
	"fmt"
	"testing"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestAReadKeepsOnlyLargePlansAndOnlyUntilItsOwnEdit(t *testing.T) {
	n, table := planningNode(t)
	table.Add("shard/*", "link:1")
	table.Add("small", "link:1")
	for i := range pick.MaxSmall + 1 {
		table.Add("large", fmt.Sprint("route:shard/", i), routetable.WithPick(routetable.PickAny))
	}
	l := &inboundLink{conn: &conn{node: n}}
	check := func(to string, wantsChange bool) {
		t.Helper()
		p := n.plans.findInRead(table.Snapshot(), l, scanned(t, to, nil), &l.conn.reader.batch)
		if hasChange := p.hasQueue(func(x *planTarget) bool { return x.hop.Text == "link:2" }); hasChange != wantsChange {
			t.Errorf("the plan of %s has the new route: %v, want %v", to, hasChange, wantsChange)
		}
	}
	check("large", false)
	check("small", false)
	table.Add("large", "link:2")
	table.Add("small", "link:2")
	check("small", true)
	check("large", false)
	l.conn.editsBegun++
	check("large", true)
}
