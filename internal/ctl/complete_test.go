package ctl

import (
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestTabOffersNoWordThatAShellWouldInterpret(t *testing.T) {
	for _, word := range []string{"orders", "eu/*", "dev/%/t", "/queues/a-b_c.d", "größe", "आदेश", "amqp://h:1/a", "amqp://[::1]:5672"} {
		if !isSafeToOffer(word) {
			t.Errorf("%q is not offered", word)
		}
	}
	unsafe := []string{"", "--url=amqp://h", "=ls", "a\xff"}
	for _, c := range " \t\n\x1b\u00a0\u202e'\"`’“\\$;&|<>(){}[]?!~#^" {
		unsafe = append(unsafe, "a"+string(c)+"b")
	}
	for _, word := range unsafe {
		if isSafeToOffer(word) {
			t.Errorf("%q is offered", word)
		}
	}
}

func TestTabOffersNoNameThatAShellWouldTakeForAWildcard(t *testing.T) {
	pattern, _ := routetable.QuotePattern("a*")
	if got := offerName(&routetable.Route{Pattern: pattern}, nil); got != "" {
		t.Errorf("%q is offered", got)
	}
}

// routerWith returns a router that has the routes, each written as a pattern, a space and an address.
func routerWith(t *testing.T, role access.Role, routes ...string) *remote {
	d := newCoreCaller(t, role)
	for _, route := range routes {
		pattern, address, _ := strings.Cut(route, " ")
		if _, err := d.core.Table().Add(pattern, address); err != nil {
			t.Fatal(err)
		}
	}
	return &remote{caller: d}
}

func fetchRows(t *testing.T, router *remote, f filter) []row {
	t.Helper()
	rows, err := router.rows(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

func TestTabFetchesOnlyTheRoutesThatItMayOffer(t *testing.T) {
	router := routerWith(t, access.RoleAdmin, "orders amqp://blue.example", "orders amqp://user:secret@green.example:5672/q",
		"old/* amqps://[::1]:1", `top\%5 null`, "back-orders ws://blue.example:80/amqp", "jobs route:orders")
	for _, c := range []struct {
		command string
		argv    []string
		word    string
		want    int // routes that are fetched once the whole word is typed
	}{
		{"explain", nil, "orders", 2},
		{"explain", nil, "top%5", 1},
		{"list", nil, "old/*", 1},
		{"delete", []string{"jobs"}, "route:orders", 1},
		{"drain", nil, "amqp://green.example", 1},
		{"drain", nil, "amqps://[::1]:1", 1},
		{"move", []string{"jobs"}, "amqp://blue.example", 2},
	} {
		argument := completersOf(c.command)[len(c.argv)]
		var rows []row
		for typed := range len(c.word) + 1 {
			rows = fetchRows(t, router, argument.narrow(c.argv, c.word[:typed]))
			if !slices.ContainsFunc(rows, func(x row) bool { return argument.offer(x.Route, c.argv) == c.word }) {
				t.Errorf("%s %s: %q is not offered", c.command, c.word[:typed], c.word)
			}
		}
		if len(rows) != c.want {
			t.Errorf("%s %s: got %d routes, want %d", c.command, c.word, len(rows), c.want)
		}
	}
}

func TestTheFiltersOfTabRevealNothingThatIsMasked(t *testing.T) {
	const reply = "$reply/node/0123456789abcdef"
	for role, want := range map[access.Role]int{access.RoleViewer: 0, access.RoleAdmin: 1} {
		router := routerWith(t, role, "orders amqp://user:secret@blue.example", reply+" null")
		for _, f := range []filter{{search: "user:sec"}, {prefix: reply[:len(reply)-1]}} {
			if got := len(fetchRows(t, router, f)); got != want {
				t.Errorf("%v finds %d routes by %q, want %d", role, got, f.prefix+f.search, want)
			}
		}
	}
}
