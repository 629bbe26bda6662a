package admin

import (
	"fmt"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// hopCounter is an observer, and its view, that counts the questions about hops.
type hopCounter struct {
	RouteObserver
	RouteView
	table *routetable.Table
	asked int
}

func (x *hopCounter) Observe(*routetable.Snapshot) RouteView { return x }

func (x *hopCounter) Roles() *pick.Roles {
	return pick.NewRoles(x.table.Snapshot(), func(*routetable.Group, *routetable.Match) string { x.asked++; return "" })
}

func TestThePagesOfAListingReadALargePatternOnce(t *testing.T) {
	const routes, page = 100, 10
	hops := &hopCounter{table: routetable.New()}
	for i := range routes {
		if _, err := hops.table.Add("jobs", fmt.Sprint("amqp://worker", i), routetable.WithPick(routetable.PickAny)); err != nil {
			t.Fatal(err)
		}
	}
	c := New(hops.table, Options{})
	SetNode(c, Node{Observer: hops})
	list := func(offset int, isContinued bool) {
		t.Helper()
		properties := args{"entityType": "route", "offset": uint64(offset), "count": uint64(page)}
		if isContinued {
			properties["snapshot"] = hops.table.Generation()
		}
		a, err := c.handleQuery(Caller{Role: access.RoleViewer}, request{properties: properties, body: []any{"role"}})
		if err != nil {
			t.Fatal(err)
		}
		if got := a.body.(map[string]any)["results"].([]any); len(got) != page || fmt.Sprint(got[0]) != "[1%]" {
			t.Fatalf("the page at %d has the roles %v, want %d of 1%%", offset, got, page)
		}
	}
	for offset := 0; offset < routes; offset += page {
		list(offset, offset > 0)
	}
	if hops.asked != routes {
		t.Errorf("one listing asked %d times about %d hops", hops.asked, routes)
	}
	list(0, false)
	list(page, false)
	if hops.asked != 3*routes {
		t.Errorf("three listings asked %d times about %d hops, so one has shown an old state", hops.asked, routes)
	}
}
