package cluster

import (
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
			t.Errorf("%s has the canary %+v", member.o.Name, r)
		}
	}
}
