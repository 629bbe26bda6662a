package components

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
)

func TestAnOperatorSteersAComponentAndReplicasStandIn(t *testing.T) {
	x := startBroker(t, Options{})
	var all []*standin
	for range 3 {
		f := x.connect(frontend)
		f.handler = func(r *received) { f.respond(r, 200, f.id.ID, nil) }
		all = append(all, f)
	}
	name := "comp:" + all[0].id.Address()
	shares := []admin.Share{{Address: name + "/" + all[1].id.ID, Weight: 3}, {Address: name + "/" + all[2].id.ID, Weight: 1}}
	if _, err := x.core.Do(admin.Caller{Role: access.RoleAdmin}, admin.Split{Pattern: name, Shares: shares}); err != nil {
		t.Fatal(err)
	}
	counts := map[string]int{}
	for range 8 {
		counts[strings.TrimPrefix(x.get("/prod/hello"), "200 ")]++
	}
	if counts[all[1].id.ID] != 6 || counts[all[2].id.ID] != 2 {
		t.Errorf("got %v, want 6 and 2", counts)
	}
	for _, f := range all[1:] {
		f.stream.CloseSend()
		f.end()
	}
	if got := x.get("/prod/hello"); got != "200 "+all[0].id.ID {
		t.Errorf("got %s, want the answer of the stand-in", got)
	}
}
