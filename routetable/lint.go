package routetable

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// Lint returns warnings about what is allowed but probably not intended. These include the warnings
// that adding each route would give, routes that can never be used, names that loop or are nested
// too deeply, groups whose routes disagree, and link routes that share addresses with other routes.
// It costs a few microseconds for each route.
func (s *Snapshot) Lint() []Warning { return slices.Collect(s.Warnings()) }

// Warnings yields the same warnings as [Snapshot.Lint]. It keeps few routes in memory at a time.
// However, each warning that the caller retains also retains its route, which takes about a
// kilobyte.
//
// It serves the router itself.
func (s *Snapshot) Warnings() iter.Seq[Warning] {
	return func(yield func(Warning) bool) {
		l := newLinter(s)
		var warnings []Warning
		for r := range s.Routes() {
			warnings = l.check(warnings[:0], r)
			for _, w := range warnings {
				if !yield(w) {
					return
				}
			}
		}
	}
}

// check appends the warnings about a route. It is called for the routes in table order.
func (l *linter) check(dst []Warning, r *Route) []Warning {
	s := l.snapshot
	same := l.routesOf(r.Pattern)
	dst = warnTexts(dst, r)
	dst = s.warnRoute(dst, r)
	dst = warnUnindexed(dst, r)
	dst = warnGroup(dst, r, same)
	if same.routes[0].ID == r.ID {
		dst = s.warnLonePick(dst, same.routes)
		dst = s.warnReceiverOutsideSplit(dst, same.routes)
	}
	switch {
	case r.IsOfJoin(): // It is meant to give way to the site's receivers and routes.
	case r.Mode == ModeMessage:
		dst = l.warnShadowed(dst, r)
	default:
		dst = l.overlaps.warn(dst, r)
	}
	dst = s.warnDuplicates(dst, r, same)
	if same.routes[len(same.routes)-1].ID == r.ID {
		delete(l.many, r.Pattern)
	}
	return l.warnNames(l.warnForm(dst, r), r)
}

// linter holds the state of one lint run. It caches the routes that each route is compared with.
type linter struct {
	snapshot *Snapshot
	overlaps overlapFinder
	stars    map[uint64]starRoutes // keyed by the hash of the prefix
	sizes    []int                 // the distinct lengths of the prefixes in stars, ascending
	last     *patternRoutes
	// many caches the patterns that have many routes, each until its last route is checked.
	many map[string]*patternRoutes
	// names maps a name's canonical text to its problem.
	names map[string]nameProblem

	// A linter for one route of an edit has none of the caches above. See lint_edit.go.
	isForEdit bool
	lookups   int
}

// starRoutes holds, for one prefix, the first two "prefix*" routes for which alwaysCounts is true,
// and then the first two such fallback routes. Each element is a route's slot plus 1, or 0. It
// holds slots and not Routes, because a whole table may consist of such patterns.
type starRoutes [4]uint32

// maxLintNames bounds linter.names.
const maxLintNames = 10_000

// patternRoutes holds the routes of one pattern in table order, and their groups if there are several.
type patternRoutes struct {
	pattern   string
	routes    []*Route
	groups    []draftGroup
	mayShadow []*Route // see linter.mayShadow; nil until first needed
}

func newLinter(table *Snapshot) *linter {
	s := new(*table)
	// Reading every route would fill the table's caches, and evict the entries that messages need.
	s.caches = newCaches()
	l := &linter{
		snapshot: s, overlaps: overlapFinder{s, lintOverlapReads}, stars: map[uint64]starRoutes{},
		last: &patternRoutes{}, many: map[string]*patternRoutes{}, names: map[string]nameProblem{},
	}
	for rec := range s.records {
		if rec.isWild() {
			l.noteStar(decodeRecord(rec, 0))
		}
	}
	return l
}

// noteStar adds a route to stars if it belongs there.
func (l *linter) noteStar(r *Route) {
	prefix, ok := r.compiled.pattern.StarPrefix()
	if !ok || !r.alwaysCounts() {
		return
	}
	key := index.Hash(prefix)
	stars := l.stars[key]
	two := stars[:2]
	if r.Fallback {
		two = stars[2:]
	}
	switch {
	case two[0] == 0:
		two[0] = slotOf(r.ID) + 1
	case two[1] == 0 && l.snapshot.record(two[0]-1).pattern() != r.Pattern:
		two[1] = slotOf(r.ID) + 1
	}
	l.stars[key] = stars
	if at, there := slices.BinarySearch(l.sizes, len(prefix)); !there {
		l.sizes = slices.Insert(l.sizes, at, len(prefix))
	}
}

func (l *linter) routesOf(pattern string) *patternRoutes {
	if l.last.pattern == pattern && l.last.routes != nil {
		return l.last
	}
	k := l.many[pattern]
	if k == nil {
		k = &patternRoutes{pattern: pattern, routes: l.snapshot.routesOf(pattern)}
		if len(k.routes) > 1 {
			k.groups = groupRoutes(nil, k.routes, func(*Route) bool { return true })
		}
		if len(k.routes) > manyRoutes {
			l.many[pattern] = k
		}
	}
	l.last = k
	return k
}

// alwaysCounts reports whether the route is a required, usable destination for every message that
// its pattern matches.
func (r *Route) alwaysCounts() bool {
	isUsable := r.compiled.match[0].Problem == "" && !r.isLastResort() && !r.isStandby()
	return !r.Optional && r.compiled.when == nil && isUsable && !r.alwaysLeadsBack()
}

func warning(r *Route, what string) Warning {
	return Warning{Line: r.line, Pattern: maskPasswords(r.Pattern), Address: r.Address, What: what}
}

// warnRoute appends the warnings about a route's own columns.
func (s *Snapshot) warnRoute(dst []Warning, r *Route) []Warning {
	say := func(what string) { dst = append(dst, warning(r, what)) }
	t := r.compiled.template
	p := r.compiled.pattern
	if r.Pattern == "" {
		say("the pattern is empty: it matches only messages without an address")
	}
	if sign, system := foreignWildcard(r.Pattern); sign != "" {
		say(sign + " is a wildcard in " + system + ", and literal text here: write * to match any text")
	}
	if t.highest > p.Groups {
		n := "$" + strconv.Itoa(t.highest)
		if t.highest >= maxGroup {
			n = "the group"
		}
		switch {
		case strings.HasPrefix(p.Text, pattern.GlobPrefix):
			say(n + " is empty: a glob: pattern has no groups but $0")
		case p.Groups == 0:
			say(n + " is empty: the pattern has no groups")
		default:
			say(n + " is empty: the pattern has " + strconv.Itoa(p.Groups) + " group(s)")
		}
	}
	if t.lone {
		say("a $ without a number is the whole address: write $0, or $$ for a dollar sign")
	}
	if t.dynamic && !r.DynamicHost && !s.dynamicHosts {
		say("captured text supplies the whole host: a router accepts the route only with dynamic-host")
	} else if t.dynamic && r.DynamicHost {
		say("an open host: any sender to this pattern chooses the host that the message goes to")
	}
	if t.literal {
		dst = s.warnLiteral(dst, r)
	}
	if r.Encode != EncodeNone && t.literal {
		say("encode has no effect without captured text, such as $1, in the address")
	} else if r.Encode != EncodeNone && t.dynamic {
		say("encode also applies to the captured host, which then cannot bring a port or a name with it")
	}
	countsWeights := r.Balance == Weighted || (r.Balance == Hash && r.Mode == ModeMessage)
	if r.Weight != 0 && (r.Pick != PickAny || !countsWeights) {
		say("weight has no effect without pick any and balance weighted, or balance hash on a message route")
	}
	if r.HashKey != "" && (r.Pick != PickAny || r.Balance != Hash) {
		say("hash-key has no effect without pick any and balance hash")
	}
	if r.Balance != LeastBusy && r.Pick != PickAny {
		say("balance has no effect without pick any")
	}
	if hasCaptureSyntax(r.DeadLetter) {
		say("dead-letter is used as written: it gets no captured text")
	}
	if r.Optional && strings.HasPrefix(r.Pattern, "rpc:") {
		if to, _ := r.destination(); to == "peer" || to == "rpc" || to == "node" {
			say("a component answers the copy of a call too, and the caller takes the first answer: mirror calls to a queue")
		}
	}
	dst = warnPredicate(dst, r)
	dst = warnHashKey(dst, r)
	dst = warnRelayTopic(dst, r)
	return warnTarget(warnBarrier(dst, r), r)
}

// foreignWildcard finds a segment of a pattern that another broker would take for a wildcard.
func foreignWildcard(pattern string) (sign, system string) {
	if strings.IndexByte(pattern, '#') < 0 && strings.IndexByte(pattern, '>') < 0 {
		return "", ""
	}
	for segment := range strings.FieldsFuncSeq(pattern, func(c rune) bool { return c == '.' || c == '/' || c == ':' }) {
		switch segment {
		case "#":
			return segment, "RabbitMQ"
		case ">":
			return segment, "NATS"
		}
	}
	return "", ""
}

// manyUnindexed is the number of unindexed patterns above which edits and loads warn. Each adds some
// tens of nanoseconds to an uncached lookup.
const manyUnindexed = 64

// warnUnindexed warns if the index has only the catch-all key for the route's pattern.
func warnUnindexed(dst []Warning, r *Route) []Warning {
	if !index.IsUnindexed(r.compiled.pattern) {
		return dst
	}
	return append(dst, warning(r,
		"the pattern is tested against every address that is not in the cache: give it a literal prefix, or a literal of 4 bytes"))
}

// warnManyUnindexed is warnUnindexed for new routes, if the table has many such patterns.
func (s *Snapshot) warnManyUnindexed(dst []Warning, routes []*Route) []Warning {
	if s.index.CatchAlls() <= manyUnindexed {
		return dst
	}
	for _, r := range routes {
		dst = warnUnindexed(dst, r)
	}
	return dst
}

// warnLiteral appends the warnings about a literal address.
func (s *Snapshot) warnLiteral(dst []Warning, r *Route) []Warning {
	value := r.compiled.template.of(r.Address)
	h := &r.compiled.hop
	if problem := r.compiled.match[0].Problem; problem != "" {
		dst = append(dst, warning(r, problem+": the router ignores this route"))
	}
	if r.compiled.warning != "" {
		dst = append(dst, warning(r, r.compiled.warning))
	}
	if h.Port == 0 && r.compiled.match[0].Problem == "" && h.IsDialled() {
		dst = append(dst, warning(r, "no listener has port 0"))
	}
	if seemsSwapped(r.Pattern, value) && !HasPassword(r.Pattern) {
		dst = append(dst, warning(r, "the pattern looks like an address, and the address like a name: if they are swapped, put the pattern first"))
	} else if bare(value) && value != NullAddress && s.hasPattern(value) {
		dst = append(dst, warning(r, value+" is a host here, and a pattern elsewhere in the table: did you mean route:"+value))
	}
	return dst
}

// seemsSwapped reports whether a pattern has the form of an address, while the address has not.
func seemsSwapped(pattern, address string) bool {
	isAddress := func(text string) bool {
		return text == NullAddress || strings.HasPrefix(text, "route:") || strings.Contains(text, "://")
	}
	return isAddress(pattern) && address != NullAddress && !strings.Contains(address, ":")
}

// bare reports whether an address is a single word, a host.
func bare(text string) bool { return !strings.ContainsAny(text, ":/@[") }

// warnGroup warns if a route of a "pick any" group has another balance than the group's first
// route.
func warnGroup(dst []Warning, r *Route, k *patternRoutes) []Warning {
	if r.Pick != PickAny {
		return dst
	}
	for i := range k.groups {
		if o := k.groups[i].first(); groupOf(o) == groupOf(r) {
			isApart := r.usesOneGroup() && Learned(o.Origin) != Learned(r.Origin)
			if !isApart && (o.Balance != r.Balance || hashKey(o) != hashKey(r)) {
				dst = append(dst, warning(r, "the group's first route decides: its balance is "+balanceText(o)))
			}
			break
		}
	}
	return dst
}

// warnDuplicates warns about routes of a group that reach the same hop by different addresses. It
// checks a group when r is its first route.
func (s *Snapshot) warnDuplicates(dst []Warning, r *Route, k *patternRoutes) []Warning {
	for i := range k.groups {
		g := &k.groups[i]
		if len(g.matches) < 2 || g.first().ID != r.ID {
			continue
		}
		addr, ok := g.pattern.Sample()
		if !ok {
			continue
		}
		seen := map[string]*Route{}
		for _, m := range s.expandAll(g, addr) {
			if m.Hop == nil || m.Problem != "" || m.Route.hasPredicate() {
				continue
			}
			if first := seen[m.Hop.Key]; first == nil {
				seen[m.Hop.Key] = m.Route
			} else if first.Address != m.Route.Address {
				dst = append(dst, warning(m.Route, "leads to the same hop as "+routeText(first)+": it gets one copy, so one of the routes is redundant"))
			}
		}
	}
	return dst
}

// warnShadowed warns if the routes of another pattern keep r from ever being used.
func (l *linter) warnShadowed(dst []Warning, r *Route) []Warning {
	if r.Fallback {
		if o := l.covering(r, func(o *Route) bool { return !o.Fallback }); o != nil {
			return append(dst, warning(r, "never used: "+arrowField(o.Pattern)+" matches all that this fallback does"))
		}
	}
	mode := l.snapshot.mode(r.Pattern)
	if mode == address.AllRoutes || (r.Optional && mode != address.FirstPattern) {
		return dst
	}
	hides := func(o *Route) bool {
		if mode == address.FirstGroup && Learned(o.Origin) != Learned(r.Origin) {
			return false // Learned routes come and go, or stand in.
		}
		isCompetitor := o.Pattern != r.Pattern || (mode == address.FirstGroup && o.Pick != r.Pick)
		return o.Fallback == r.Fallback && o.before(r) && isCompetitor
	}
	if o := l.covering(r, hides); o != nil {
		dst = append(dst, warning(r, "never used: "+arrowField(o.Pattern)+" comes first and matches all that it does"))
	}
	return dst
}

// covering returns the first route that matches every address that r matches, and that satisfies
// both alwaysCounts and the predicate parameter. It recognises only the simple cases: a literal,
// the same pattern, and "prefix*".
func (l *linter) covering(r *Route, is func(*Route) bool) *Route {
	if l.isForEdit {
		return l.coveringByLookup(r, is)
	}
	var first *Route
	look := func(o *Route) {
		if is(o) && (first == nil || o.before(first)) {
			first = o
		}
	}
	p := r.compiled.pattern
	for _, o := range l.mayShadow(p) {
		look(o)
	}
	if p.IsLiteral() {
		return first
	}
	common := p.Prefix()
	for _, n := range l.sizes {
		if n > len(common) {
			break
		}
		for _, slot := range l.stars[index.Hash(common[:n])] {
			if slot == 0 {
				continue
			}
			if o := l.snapshot.routeOf(slot - 1); o.compiled.pattern.Covers(p) {
				look(o)
			}
		}
	}
	return first
}

// mayShadow returns the routes that can shadow a route of the pattern being checked. They are the
// pattern's own routes and, for a literal pattern, all routes that match it. Only routes for which
// alwaysCounts is true are considered, and only the first of each kind is returned.
func (l *linter) mayShadow(p *pattern.Pattern) []*Route {
	k := l.last
	if k.mayShadow != nil {
		return k.mayShadow
	}
	routes := k.routes
	if p.IsLiteral() {
		routes = withoutPlainRoutes(l.snapshot.RoutesFor(p.Literals[0]), p.Literals[0])
	}
	k.mayShadow = []*Route{}
	for _, r := range routes {
		sameKind := func(o *Route) bool {
			return o.Fallback == r.Fallback && (o.Pattern == p.Text) == (r.Pattern == p.Text)
		}
		if r.alwaysCounts() && !slices.ContainsFunc(k.mayShadow, sameKind) {
			k.mayShadow = append(k.mayShadow, r)
		}
	}
	return k.mayShadow
}

// warnNames warns if the route leads to a name that is nested too deeply or loops, or to a literal
// name that no route matches.
func (l *linter) warnNames(dst []Warning, r *Route) []Warning {
	var problem nameProblem
	if name, ok := nextName(r); ok {
		// An alias holds the place of the receivers of its own pattern, so its name needs no route.
		if name == "queue://"+r.Pattern && !l.snapshot.Behind(r, name).hasRouteFor(name) {
			return dst
		}
		problem = l.checkName(r, name)
	} else if r.compiled.template.name {
		problem.what = l.checkCapturedName(r)
	}
	if problem.what == "" {
		return dst
	}
	w := warning(r, problem.what)
	w.isUnroutedName = problem.isUnrouted
	return append(dst, w)
}

// nameProblem says what is wrong with the name that a route leads to. Its zero value means nothing.
type nameProblem struct {
	what       string
	isUnrouted bool
}

// checkName checks the literal name that a route leads to.
func (l *linter) checkName(r *Route, name string) nameProblem {
	hop := r.compiled.match[0].Hop
	table := l.snapshot.Behind(r, name)
	isCached := !l.isForEdit && table == l.snapshot
	problem, isKnown := l.names[hop.Text]
	if isCached && isKnown {
		return problem
	}
	if hop.Scheme == "route" && l.mayLookUp(name) && !table.hasRouteFor(name) {
		problem = nameProblem{what: "no route matches the name " + arrowField(name), isUnrouted: true}
	} else {
		problem = nameProblem{what: l.checkDepth(Group{Matches: []Match{{Route: r, Hop: hop}}})}
	}
	if isCached {
		if len(l.names) == maxLintNames {
			clear(l.names)
		}
		l.names[strings.Clone(hop.Text)] = problem
	}
	return problem
}

// checkCapturedName follows a sample address through a route whose address has captured text.
func (l *linter) checkCapturedName(r *Route) string {
	sample, ok := r.compiled.pattern.Sample()
	if !ok {
		return ""
	}
	draft := draftGroup{pattern: r.compiled.pattern, matches: []Match{{Route: r}}, template: true}
	return l.checkDepth(l.snapshot.expandDraft(&draft, sample, 1))
}

// checkDepth says that the names behind a group loop or are nested too deeply, or returns "".
func (l *linter) checkDepth(start Group) string {
	names := func(g *Group) (matches []Match) {
		for _, m := range g.Matches {
			if m.Hop != nil && m.Hop.IsName() && l.mayLookUp(m.Hop.LookupName()) {
				matches = append(matches, m)
			}
		}
		return matches
	}
	noProperty := func(string) (string, bool) { return "", false }
	for _, c := range l.snapshot.Resolve(nil, []Group{start}, names, noProperty) {
		if c.End == EndTooDeep {
			return tooDeep(c.Name)
		}
	}
	return ""
}

func tooDeep(name string) string {
	return "the name forms a loop, or is nested too deeply: " + arrowField(name) + " (a message passes at most " + strconv.Itoa(MaxDepth) + " names)"
}

// sortWarnings puts warnings in the order of their lines.
func sortWarnings(w []Warning) {
	slices.SortStableFunc(w, func(a, b Warning) int { return a.Line - b.Line })
}

// warnTexts appends a warning if a route's pattern has a password, or if its pattern, address or
// dead-letter column begins or ends with a space. It is separate from warnRoute because, for a file,
// these warnings are among the [File.Notices], which a router logs.
func warnTexts(dst []Warning, r *Route) []Warning {
	if HasPassword(r.Pattern) {
		dst = append(dst, warning(r, PasswordInPattern))
	}
	for _, field := range [...]struct{ name, text string }{
		{"the pattern", r.Pattern}, {"the address", r.Address}, {"dead-letter", r.DeadLetter},
	} {
		if trimBlanks(field.text) != field.text {
			dst = append(dst, warning(r, field.name+" begins or ends with a space, which counts as a part of it: remove the space"))
		}
	}
	return dst
}
