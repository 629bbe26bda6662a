package admin

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// maxPageRows bounds the results of one QUERY, because an answer is one message, and some clients
// refuse lists longer than 65,536. maxPageBytes bounds the answer if the results are long.
const (
	maxPageRows  = 10_000
	maxPageBytes = 4 << 20
)

// handleQuery answers with a list of attribute values for each entity of a type, or of all types.
// The answer's property snapshot is the token for the next page, and total is the number of
// entities. A page may be shorter than requested. The arguments pattern, prefix, origin, space
// and search filter the routes.
func (c *Core) handleQuery(caller Caller, q request) (answer, error) {
	if err := caller.may(access.RoleViewer, "QUERY"); err != nil {
		return answer{}, err
	}
	body := args{}
	var wanted []any
	switch b := q.body.(type) {
	case nil:
	case map[string]any:
		body = args(b)
		switch names := b["attributeNames"].(type) {
		case nil:
		case []any:
			wanted = names
		default:
			return answer{}, refuse(StatusBadRequest, "attributeNames: must be a list of strings, got %s", kindOf(names))
		}
	case []any:
		wanted = b
	default:
		return answer{}, refuse(StatusBadRequest, "QUERY: the body must be a map with attributeNames, got %s", kindOf(b))
	}
	for _, name := range []string{"entityType", "offset", "count", "snapshot", "pattern", "prefix", "origin", "space", "search"} {
		if _, there := q.properties[name]; !there && body[name] != nil {
			q.properties[name] = body[name]
		}
	}
	offset, _, err := q.properties.Count("offset")
	if err != nil {
		return answer{}, err
	}
	count, given, err := q.properties.Count("count")
	if err != nil {
		return answer{}, err
	}
	if !given || count > maxPageRows {
		count = maxPageRows
	}
	kinds, err := c.selectKinds(q)
	if err != nil {
		return answer{}, err
	}
	names, err := attributeNames(wanted, kinds)
	if err != nil {
		return answer{}, err
	}
	h, err := c.hold(q.properties)
	if err != nil {
		return answer{}, err
	}
	var routes asked
	if q.properties.has("prefix") || q.properties.has("search") {
		routes, err = routesSearched(caller, h.snapshot, q.properties)
	} else {
		routes, err = routesAsked(h.snapshot, q.properties)
	}
	if err != nil {
		return answer{}, err
	}
	gathering := Gathering{IsLocal: !slices.Contains(names, ClusterAttribute)}
	if offset > 0 { // Later pages reuse the latest answers, so that a silent member delays only the first.
		gathering.MaxAge = maxHeldIdle
	}
	routes.gathered = GatherRoutes(c, gathering)
	listing := h.listing.Swap(nil)
	if listing == nil || !q.properties.has("snapshot") || listing.offset != clampInt(offset) {
		listing = &pagedListing{standings: sync.OnceValue(func() standings { return c.standingsIn(h.snapshot) })}
	}
	routes.standings = listing.standings
	results, total := c.page(caller, kinds, routes, names, clampInt(offset), int(count))
	if listing.offset = clampInt(offset) + len(results); listing.offset < total {
		h.listing.Store(listing)
	}
	collectAfterPage(len(results))
	page := map[string]any{"attributeNames": listOf(names), "results": results}
	if routes.gathered != nil {
		page["missingMembers"] = listOf(routes.gathered.Missing)
	}
	a := answer{status: StatusOK, body: page}
	return a.with("snapshot", h.token()).with("total", uint64(total)), nil
}

// asked holds the routes that a QUERY selects, in table order.
type asked struct {
	snapshot *routetable.Snapshot
	count    int
	from     func(i int) iter.Seq[*routetable.Route]
	gathered *GatheredRoutes // nil unless the QUERY covers a cluster

	standings func() standings
}

// pagedListing is what a QUERY leaves for its next page. A role depends on all routes of a pattern, so
// each page would otherwise read the large patterns again.
type pagedListing struct {
	offset    int // of the next page
	standings func() standings
}

// routesAsked returns the routes that match the request's pattern, origin and space, or all routes
// if it names none.
func routesAsked(s *routetable.Snapshot, properties args) (asked, error) {
	f, err := filterAsked(properties)
	if err != nil {
		return asked{}, err
	}
	if f == (RouteFilter{}) {
		return asked{snapshot: s, count: s.Len(), from: s.RoutesFrom}, nil
	}
	if rows, ok := s.RowsOf(f.Pattern, maxPageRows); ok && f.OfPattern {
		rows = slices.DeleteFunc(slices.Clone(rows), func(r *routetable.Route) bool { return !f.Takes(r.Pattern, originOf(r)) })
		from := func(i int) iter.Seq[*routetable.Route] { return slices.Values(rows[i:]) }
		return asked{snapshot: s, count: len(rows), from: from}, nil
	}
	n, from := s.Where(f.Takes)
	return asked{snapshot: s, count: n, from: from}, nil
}

// routesSearched is routesAsked for a request that also has the prefix of a pattern, or a search. Both
// are compared with what the caller may see, so that they reveal no reply address and no password.
func routesSearched(caller Caller, s *routetable.Snapshot, properties args) (asked, error) {
	f, filterErr := filterAsked(properties)
	prefix, prefixErr := properties.Text("prefix")
	text, textErr := properties.Text("search")
	if err := cmp.Or(filterErr, prefixErr, textErr); err != nil {
		return asked{}, err
	}
	search := routetable.Search{Text: text, Masked: caller.masksLogins()}
	search.Takes = func(pattern, origin string) bool {
		return f.Takes(pattern, origin) && strings.HasPrefix(caller.ShownText(pattern), prefix)
	}
	_, n := s.Search(search, 0, 0)
	from := func(i int) iter.Seq[*routetable.Route] {
		page, _ := s.Search(search, i, maxPageRows)
		return slices.Values(page)
	}
	return asked{snapshot: s, count: n, from: from}, nil
}

// filterAsked reads a request's pattern, origin and space.
func filterAsked(properties args) (RouteFilter, error) {
	f := RouteFilter{OfPattern: properties.has("pattern")}
	for name, field := range map[string]*string{"pattern": &f.Pattern, "origin": &f.Origin, "space": &f.Space} {
		text, err := properties.Text(name)
		if err != nil {
			return RouteFilter{}, err
		}
		*field = text
	}
	return f, nil
}

// RouteFilter selects the routes of a QUERY.
type RouteFilter struct {
	OfPattern bool // select only routes whose pattern has the exact text of Pattern
	Pattern   string
	Origin    string // an origin, or its prefix up to a slash or a colon; empty selects any
	Space     string // a reserved scheme, or PlainSpace; empty selects any
}

// PlainSpace is the space of names without a reserved scheme.
const PlainSpace = "plain"

// Takes reports whether the filter selects a route with this pattern and origin.
func (f RouteFilter) Takes(pattern, origin string) bool {
	if f.OfPattern && pattern != f.Pattern {
		return false
	}
	if rest, ok := strings.CutPrefix(origin, strings.TrimRight(f.Origin, "/:")); f.Origin != "" && !(ok && (rest == "" || rest[0] == '/' || rest[0] == ':')) {
		return false
	}
	if f.Space == "" {
		return true
	}
	scheme, ok := address.ReservedScheme(pattern)
	return (ok && scheme == f.Space) || (!ok && f.Space == PlainSpace)
}

func clampInt(n uint64) int { return int(min(n, math.MaxInt32)) }

// attributeNames returns the requested attribute names, or all attributes of the kinds if none was
// requested.
func attributeNames(wanted []any, kinds []kind) ([]string, error) {
	names := make([]string, 0, len(wanted))
	for _, w := range wanted {
		name, ok := textOf(w)
		if !ok {
			return nil, refuse(StatusBadRequest, "attributeNames: must be a list of strings, got %s in it", kindOf(w))
		}
		names = append(names, name)
	}
	if len(names) > 0 {
		return names, nil
	}
	for _, k := range kinds {
		names = append(names, k.attributes()...)
	}
	return dedup.List(names), nil
}

// page returns the results from offset on, going through the kinds in order, and the total number
// of results.
func (c *Core) page(caller Caller, kinds []kind, routes asked, names []string, offset, count int) (results []any, total int) {
	results = []any{}
	room := maxPageBytes
	put := func(value func(name string) any) {
		total++
		if total <= offset || len(results) >= count || room < 0 {
			return
		}
		values := make([]any, len(names))
		for i, name := range names {
			values[i] = value(name)
			room -= 8
			if s, ok := values[i].(string); ok {
				room -= len(s)
			}
		}
		results = append(results, values)
	}
	for _, k := range kinds {
		switch k := k.(type) {
		case routeKind:
			all := total + routes.count
			if all <= offset {
				total = all
				continue
			}
			i := max(offset-total, 0)
			total += i
			standings := routes.standings()
			standings.gathered = routes.gathered
			for r := range routes.from(i) {
				if len(results) >= count || room < 0 {
					break
				}
				read := standings.reader(r, k.reader(caller, r, func() int { return routes.snapshot.Position(r) + 1 }))
				put(func(name string) any {
					if name == ClusterAttribute {
						return c.clusterAttributeOf(standings, r)
					}
					return read(name)
				})
			}
			total = all
		case listed:
			for _, e := range k.list(caller) {
				put(func(name string) any { return e[name] })
			}
		}
	}
	return results, total
}
