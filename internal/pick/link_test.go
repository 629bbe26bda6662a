package pick_test

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestWhereTheTableLeadsALink(t *testing.T) {
	const routes = `
MAIN      --> amqp://a ; mode=link ; pick=first
MAIN      --> amqp://b ; mode=link ; pick=first
orders    --> amqp://c/new.orders ; mode=link
queue://* --> amqp://d/$1 ; mode=link
events    --> null
`
	f, err := routetable.ParseFile("t.routes", []byte(routes))
	table := routetable.New()
	if err == nil {
		_, err = table.LoadFile(f, routetable.LoadReplace)
	}
	if err != nil {
		t.Fatal(err)
	}
	plain := func(name string) pick.Link { return pick.Link{Address: name, Name: name, Home: "MAIN", IsSender: true} }
	for _, c := range []struct {
		name   string
		link   pick.Link
		drains string
		way    pick.Way
		want   string
	}{
		{"a link route renames", plain("orders"), "", pick.ByLinkRoute, "c new.orders"},
		{"the home takes the rest", plain("jobs"), "", pick.ToHome, "a jobs, b jobs"},
		{"a drained hop is left out", plain("jobs"), "amqp://a", pick.ToHome, "b jobs"},
		{"so is a drained target", plain("jobs"), "amqp://b/jobs", pick.ToHome, "a jobs"},
		{"a drained route does not give way to the home", plain("orders"), "amqp://c", pick.ByLinkRoute, ""},
		{"a message route takes a sender", plain("events"), "", pick.ByMessageRoutes, ""},
		{"a pattern that spells the prefix comes first", pick.Link{Address: "queue://orders", Name: "orders"}, "", pick.ByLinkRoute, "d orders"},
	} {
		lead := pick.Links{Snapshot: table.Snapshot(), Drains: pick.ParseDrains(strings.Fields(c.drains))}.Lead(c.link)
		var got []string
		for _, p := range lead.Places {
			got = append(got, p.Hop.Host+" "+p.Address)
		}
		if lead.Way != c.way || strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got the way %d and %q", c.name, lead.Way, got)
		}
	}
}
