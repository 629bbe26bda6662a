package admin

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// maxNameRoutes is how many routes a listed name has at most.
const maxNameRoutes = 20

// ListedName is a pattern with its first routes.
type ListedName struct {
	Pattern string
	Rate    float64 // messages per second that are sent to it; a message with several copies counts once
	Routes  []CountedRoute
	HasMore bool // Routes lacks some of the pattern's routes
}

// Names returns a page of the table's patterns, and how many the query selects in all. It leaves out the
// router's own, such as reply addresses. It reads every route's pattern once.
//
// The query's text is a part of the pattern, in any letter case. * stands for any text, and backslashes do not count.
func Names(c *Core, caller Caller, q PageQuery) (page []ListedName, total int, err error) {
	if err := caller.may(access.RoleViewer, "QUERY"); err != nil {
		return nil, 0, err
	}
	table := c.table.Snapshot()
	standings := c.standingsIn(table)
	standings.gathered = q.Gathered
	traffic := trafficByPattern(table, ActiveRoutes(c, q.Gathered))
	found := nameFinder{query: q, parts: strings.Split(searchForm(q.Text), "*"), seed: maphash.MakeSeed(), seen: map[uint64]struct{}{}}
	for _, name := range rankNames(traffic, q.Order) {
		found.add(name.pattern, name.origin)
	}
	table.Where(found.add)
	for _, pattern := range found.page {
		routes, isWhole := table.RowsOf(pattern, maxNameRoutes)
		if !isWhole {
			routes, _ = table.Search(routetable.Search{Takes: func(p, _ string) bool { return p == pattern }}, 0, maxNameRoutes)
		}
		counted := c.countRoutes(caller, standings, routes)
		page = append(page, ListedName{Pattern: caller.ShownText(pattern), Rate: traffic[pattern].sum.Rate, Routes: counted, HasMore: !isWhole})
	}
	return page, len(found.seen), nil
}

// nameFinder collects the distinct patterns that a query selects.
type nameFinder struct {
	query PageQuery
	parts []string // the query's text, split at its stars
	seed  maphash.Seed
	seen  map[uint64]struct{} // the hashes of the patterns, which take less memory than these
	page  []string
}

// add reports whether the pattern is selected, and new.
func (f *nameFinder) add(pattern, origin string) bool {
	isOwn := strings.HasPrefix(pattern, "$") && !routetable.Configured(origin)
	if isOwn || (f.query.Text != "" && !containsInOrder(searchForm(pattern), f.parts)) {
		return false
	}
	index := len(f.seen)
	f.seen[maphash.String(f.seed, pattern)] = struct{}{}
	isNew := len(f.seen) > index
	if isNew && index >= f.query.Offset && len(f.page) < f.query.Limit {
		f.page = append(f.page, strings.Clone(pattern))
	}
	return isNew
}

func containsInOrder(text string, parts []string) bool {
	for _, part := range parts {
		var isFound bool
		if _, text, isFound = strings.Cut(text, part); !isFound {
			return false
		}
	}
	return true
}

func searchForm(text string) string { return strings.ToLower(strings.ReplaceAll(text, `\`, "")) }

// nameTraffic sums up the active routes of one pattern.
type nameTraffic struct {
	pattern, origin string
	copyRate        float64     // the highest rate of a route that gets every message
	sharedRate      float64     // the sum of the other routes' rates
	sum             ActiveRoute // its Rate is the higher of those two
}

func trafficByPattern(table *routetable.Snapshot, active []ActiveRoute) map[string]nameTraffic {
	all := map[string]nameTraffic{}
	for _, a := range active {
		r := table.Row(a.ID)
		if r == nil {
			continue
		}
		t := all[r.Pattern]
		t.pattern = r.Pattern
		t.origin = r.Origin
		if sent := a.Rate - a.ReceiveRate; r.Pick == routetable.PickAll || r.Optional {
			t.copyRate = max(t.copyRate, sent)
		} else {
			t.sharedRate += sent
		}
		t.sum.Rate = max(t.copyRate, t.sharedRate)
		t.sum.FailureRate += a.FailureRate
		t.sum.Failed += a.Failed
		all[r.Pattern] = t
	}
	return all
}

// rankNames returns the names that an order puts first.
func rankNames(traffic map[string]nameTraffic, order RouteOrder) (first []nameTraffic) {
	for _, t := range traffic {
		if order.putsFirst(t.sum) {
			first = append(first, t)
		}
	}
	slices.SortFunc(first, func(a, b nameTraffic) int {
		return cmp.Or(order.compare(a.sum, b.sum), cmp.Compare(a.pattern, b.pattern))
	})
	return first
}
