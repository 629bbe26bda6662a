package namepath

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestNamesAreFollowedToTheirHops(t *testing.T) {
	const rename = "old.* --> route:$1\nnews --> amqp://h:1/news\n"
	var many []string
	for i := range maxNames + 1 {
		many = append(many, fmt.Sprint("old.", i))
	}
	for name, c := range map[string]struct {
		table   string
		query   Query
		drawn   int // how many of the table's routes the query names
		want    string
		drawnAs int
	}{
		"a wildcard without names stays as it is written": {rename, Query{}, 2, "old.* > route:$1, news > amqp://h:1/news", 0},
		"a sender's name fills the captures in":           {rename, Query{Names: []string{"old.news"}}, 1, "old.news = route:news, news > amqp://h:1/news", 0},
		"two names share the route's figures": {
			rename, Query{Names: []string{"old.a", "old.b"}}, 1, "old.a = route:a shared, old.b = route:b shared", 0,
		},
		"too many names are drawn as their pattern": {rename, Query{Names: many}, 0, "old.* > route:$1", len(many)},
		"but for the one in focus": {
			rename, Query{Names: many, Focus: "old.3"}, 0, "old.3 = route:3 shared, old.* > route:$1", len(many) - 1,
		},
		"a route leads into a wildcard": {"a --> route:old.news\n" + rename, Query{}, 1, "a > route:old.news, old.news = route:news, news > amqp://h:1/news", 0},
		"a fallback does not take the name that it leads to": {
			"* --> route:dlq ; fallback\n", Query{Focus: "x"}, 1, "x = route:dlq", 0,
		},
		"a sample's name is drawn as its pattern, unless it fills a capture in": {
			"eu.* --> null\n" + rename, Query{Names: []string{"eu.a", "old.a"}, Sample: map[string]bool{"eu.a": true, "old.a": true}}, 0,
			"eu.* > null, old.a = route:a", 1,
		},
		"a login stays hidden": {"q.* --> amqp://ann:hidden@h:1/$1\n", Query{Focus: "q.x"}, 1, "q.x = amqp://***@h:1/x", 0},
	} {
		t.Run(name, func(t *testing.T) {
			loaded, err := routetable.Load(strings.NewReader(c.table))
			if err != nil {
				t.Fatal(err)
			}
			table := loaded.Snapshot()
			c.query.Routes, _ = table.Search(routetable.Search{}, 0, c.drawn)
			steps, drawnAs := Follow(table, pick.NewRoles(table, nil), c.query)
			var got []string
			for _, s := range steps {
				switch {
				case s.Name == "":
					got = append(got, s.Route.Pattern+" > "+s.Route.Address)
				case s.IsShared:
					got = append(got, s.Name+" = "+s.Result+" shared")
				default:
					got = append(got, s.Name+" = "+s.Result)
				}
			}
			if strings.Join(got, ", ") != c.want || len(drawnAs) != c.drawnAs {
				t.Errorf("got %q and %v, want %s and %d names drawn as a pattern", got, drawnAs, c.want, c.drawnAs)
			}
		})
	}
}

func TestEachNameOfAWildcardHasItsOwnRole(t *testing.T) {
	loaded, err := routetable.Load(strings.NewReader("old.* --> route:$1\nblue --> null\n"))
	if err != nil {
		t.Fatal(err)
	}
	table := loaded.Snapshot()
	roles := rolesWithHopsUp(table)
	steps, _ := Follow(table, roles, Query{Names: []string{"old.aaa", "old.blue", "old.gone"}})
	var got []string
	for _, s := range steps {
		if s.Name != "" {
			got = append(got, s.Role.String())
		}
	}
	if want := "down copy down"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

func TestARouteThatIsDownIsDrawnBehindManyOthers(t *testing.T) {
	text := "orders --> route:gone\n"
	var names []string
	for i := range maxSteps {
		text += fmt.Sprintf("busy.%d --> null\n", i)
		names = append(names, fmt.Sprint("busy.", i))
	}
	loaded, err := routetable.Load(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	table := loaded.Snapshot()
	roles := rolesWithHopsUp(table)
	steps, _ := Follow(table, roles, Query{Names: append(names, "orders")})
	if last := steps[len(steps)-1].Route.Pattern; last != "orders" {
		t.Errorf("got %d steps up to %s, want them up to orders", len(steps), last)
	}
}

func TestALoopDisplacesNoRoute(t *testing.T) {
	const loop = "a --> route:old.x\nold.* --> route:new.eu.$1\nnew.* --> route:old.$1\n"
	const branches = "old.* --> route:old.a$1\nold.* --> route:old.b$1\nold.* --> route:old.c$1\n"
	for text, most := range map[string]int{loop: routetable.MaxDepth + 2, loop + branches: maxSteps + 1} {
		loaded, err := routetable.Load(strings.NewReader(text + "pay --> null\n"))
		if err != nil {
			t.Fatal(err)
		}
		table := loaded.Snapshot()
		routes, _ := table.Search(routetable.Search{}, 0, table.Len())
		steps, _ := Follow(table, pick.NewRoles(table, nil), Query{Routes: routes})
		if last := steps[len(steps)-1].Route.Pattern; len(steps) > most || last != "pay" {
			t.Errorf("got %d steps up to %s, want at most %d up to pay", len(steps), last, most)
		}
	}
}

// rolesWithHopsUp returns the roles at a router whose hops are all up. A name without routes is down.
func rolesWithHopsUp(table *routetable.Snapshot) *pick.Roles {
	return pick.NewRoles(table, func(_ *routetable.Group, m *routetable.Match) string {
		if m.Hop.IsName() && len(table.Inner(nil, m.Hop, nil)) == 0 {
			return pick.DownNoReceiver
		}
		return ""
	})
}
