package dataplane

import (
	"slices"
	"strconv"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
)

func TestRecentAddressesAreSampledWithinAFixedMemory(t *testing.T) {
	n, table := planningNode(t)
	table.Add("dev/*", "null")
	in := n.NewInlet(InletOptions{})
	in.conn.at = now() // The clock stands still until Flush.
	send := func(address string) {
		if err := in.Send(scanned(t, address, nil).Payload, nil); err != nil {
			t.Fatal(err)
		}
	}
	has := func(address string) bool {
		return slices.ContainsFunc(n.stats.recent.list(), func(x admin.SeenAddress) bool { return x.Address == address })
	}
	for range 2 * noteBurst {
		send("dev/busy")
	}
	send("dev/rare")
	send("unrouted")
	send(replyPrefix + "1")
	if got := n.stats.recent.list(); len(got) != 3 {
		t.Errorf("the recent addresses are %v, want 3", got)
	}
	for _, address := range []string{"dev/busy", "dev/rare", "unrouted"} {
		if !has(address) {
			t.Errorf("%s is not among the recent addresses: repeats have used up the burst, or a shared plan hides it", address)
		}
	}
	for i := range noteBurst {
		send("dev/" + strconv.Itoa(i))
	}
	if send("dev/late"); has("dev/late") {
		t.Error("a link has noted more than its burst")
	}
	in.conn.at += 2 * noteEvery
	if send("dev/later"); !has("dev/later") {
		t.Error("a link has noted nothing after its pause")
	}
	in.Flush()

	address, i := []byte("address/0000"), 0
	if allocs := testing.AllocsPerRun(10, func() {
		for range noteBurst {
			i++
			n.stats.recent.add(strconv.AppendInt(address[:6], int64(i), 10), true, "", now())
		}
	}); allocs > noteBurst/100 || len(n.stats.recent.list()) != recentBuckets*recentWays { // The node's own goroutines count too.
		t.Errorf("%v allocations, and %d addresses", allocs, len(n.stats.recent.list()))
	}
}
