package routetable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// Explanation is the result of [Snapshot.Explain].
type Explanation struct {
	// Address is the address that was explained.
	Address string `json:"address"`
	// Revision is the revision of the table that was used.
	Revision uint64 `json:"revision"`
	// Matches lists every route whose pattern fits, in table order.
	Matches []Explained `json:"matches"`
	// Hops lists the canonical text of every hop that the table allows, without duplicates.
	Hops []string `json:"hops"`
	// Arrivals gives the name at each of the Hops that is a bare host behind other names.
	Arrivals []Arrival `json:"arrivals,omitempty"`
	// Routed is the address that was used for routing. It is empty if that is Address.
	Routed string `json:"routed,omitempty"`
	// Emptied names a pattern that used to match and has lost its routes. It is set only if no
	// route matches.
	Emptied *Emptied `json:"emptied,omitempty"`
	// Near describes up to 10 patterns that nearly fit, and why they do not.
	Near []string `json:"near,omitempty"`

	// Next lists the hops that the next message to Address must reach through nested names. Only a
	// running router fills it.
	Next []string `json:"next,omitempty"`

	// Drained lists the hops that an operator has drained. A running router fills it.
	Drained []string `json:"drained,omitempty"`

	// Links says which routes handle a link to Address. It is nil if no link route matches and no
	// listener has a home.
	Links *LinkExplanation `json:"links,omitempty"`

	// Sites has the name of the site behind each hop that leads to a site's receivers. A running hub
	// fills it. It serves the router itself.
	Sites map[string]string `json:"-"`

	// Echoes lists the hops that have routed the message already. A running router leaves them out
	// of its prediction.
	Echoes []string `json:"-"`
	// Passage is the message's passage through a running router. It is for those who follow the message.
	Passage Passage `json:"-"`

	table    *Snapshot
	groups   []Group
	property func(string) (string, bool)
}

// Lookup returns the inputs of the explanation: the table, the groups of routes that are used, and
// the properties of the message.
func (x *Explanation) Lookup() (*Snapshot, []Group, func(string) (string, bool)) {
	return x.table, x.groups, x.property
}

// Explained is one route whose pattern fits the address.
type Explained struct {
	// Pattern is the route's pattern.
	Pattern string `json:"pattern"`
	// Address is the route's address, before expansion.
	Address string `json:"address"`
	// Captures holds the text that each wildcard matched.
	Captures []string `json:"captures"`
	// Result is Address with the captures filled in.
	Result string `json:"result"`
	// Hop is the canonical text of Result. It is empty if Result is not usable.
	Hop string `json:"hop,omitempty"`
	// Problem says why Result is not usable. It is empty otherwise.
	Problem string `json:"problem,omitempty"`
	// Warning says why the route cannot carry a message to this address. If it is set, so is
	// Problem.
	Warning string `json:"warning,omitempty"`
	// Pick is the route's pick column.
	Pick Pick `json:"pick"`
	// Group is the number of the route's group, counted from 1.
	Group int `json:"group"`
	// Fallback and the next six fields repeat the route's columns; see [Route].
	Fallback     bool       `json:"fallback"`
	Optional     bool       `json:"optional"`
	Selector     string     `json:"selector,omitempty"`
	DeadLetter   string     `json:"deadLetter,omitempty"`
	Capabilities string     `json:"capabilities,omitempty"`
	Durability   Durability `json:"durability,omitempty"`
	Encode       Encoding   `json:"encode,omitempty"`
	Mode         Mode       `json:"mode,omitempty"`
	// Used reports whether the lookup uses the route.
	Used bool `json:"used"`
	// StandsIn reports whether the route is learned, and is used only while the configured routes
	// lead to nobody who is connected.
	StandsIn bool `json:"standsIn,omitempty"`
	// Why says why the route is not used, in plain words and without credentials.
	Why string `json:"why,omitempty"`
	// JoinEffect says whether a site's join is the reason. It serves the router itself.
	JoinEffect JoinEffect `json:"-"`
	// Nowhere says why a used route reaches no hop: its name leads to none, or the message is rejected.
	Nowhere string `json:"nowhere,omitempty"`
	// Depth is the number of nested names through which a used route leads. It is MaxDepth+1 if
	// they are nested too deeply.
	Depth int `json:"depth,omitempty"`
	// Chosen reports whether the route would be picked. It is nil unless a running router fills it.
	Chosen *bool `json:"chosen,omitempty"`
	// Route is the route itself. It is shared and must not be changed.
	Route *Route `json:"-"`
}

// Explain says which routes fit addr, what they expand it to, and where the message would go. addr is
// a message's to, and target is its link's target or empty. As on an application's link, a target decides
// in place of addr. property is as for LookupInto.
//
// The routes are in table order, whether they are used or not. The lists are never nil. Hops holds
// "null" only if it would otherwise be empty.
func (s *Snapshot) Explain(addr, target string, property func(string) (string, bool)) *Explanation {
	x := &Explanation{Address: addr, Revision: s.revision, Matches: []Explained{}, Hops: []string{}}
	property = withTo(property, addr)
	first := cmp.Or(target, addr)
	groups, routed, ok := s.Route(nil, Envelope{To: first, HasTo: first == addr, Target: target, HasTarget: target != "", Property: property})
	if !ok && len(groups) == 0 {
		routed = first
		// A route whose expanded address is invalid still counts as used, but reaches no hop.
		groups = s.LookupInto(nil, first, property)
	}
	if routed != addr {
		x.Routed = routed
	}
	x.table = s
	x.groups = groups
	x.property = property
	used := map[uint64]int{}
	for i := range groups {
		for _, m := range groups[i].Matches {
			used[m.Route.ID] = groups[i].Number
		}
	}
	x.Matches = s.explainRoutes(x.Matches, routed, used, len(groups))
	if slices.ContainsFunc(groups, func(g Group) bool { return g.hasStandIns }) {
		for i := range x.Matches {
			m := &x.Matches[i]
			m.StandsIn = m.Used && !m.Optional && Learned(m.Route.Origin)
		}
	}
	s.explainUnused(x.Matches, routed, property)
	s.explainJoin(x.Matches, routed, property)
	if len(x.Matches) == 0 {
		if e, ok := s.Emptied(routed); ok {
			x.Emptied = &e
		}
	}
	barriers := barred{routed}
	barriers.mark(x.Matches, groups)
	if err := s.CheckLookups(groups, false, property); err != nil {
		x.reject(err)
	} else {
		s.explainNames(x.Matches, groups, barriers, property)
		x.Hops = s.hops(x.Hops, groups, barriers.choose, property)
		for _, a := range s.Arrivals(routed, property) {
			isListed := func(o Arrival) bool { return o.Hop == a.Hop && o.Name == a.Name }
			if slices.Contains(x.Hops, a.Hop) && !slices.ContainsFunc(x.Arrivals, isListed) {
				x.Arrivals = append(x.Arrivals, a)
			}
		}
	}
	x.Near = s.near(routed)
	if s.links.count > 0 {
		if links := s.explainLinks(addr); len(links.Senders.Hops)+len(links.Receivers.Hops)+len(links.Standby) > 0 {
			x.Links = links
		}
	}
	return x
}

// reject records that a router rejects the message, so that no route leads anywhere.
func (x *Explanation) reject(why error) {
	x.groups = nil
	for i := range x.Matches {
		if m := &x.Matches[i]; m.Used {
			m.Nowhere = "the message is rejected, because " + why.Error()
		}
	}
}

// explainRoutes appends every route whose pattern fits addr. Groups that are not used get the numbers after n.
func (s *Snapshot) explainRoutes(dst []Explained, addr string, used map[uint64]int, n int) []Explained {
	routes := s.withoutSpent(s.RoutesFor(addr), nil) // Routes that skip a renamed address stay, with their reason.
	drafts := groupRoutes(make([]draftGroup, 0, len(routes)), routes, func(*Route) bool { return true })
	for i := range drafts {
		c := &drafts[i]
		ends := c.pattern.Capture(nil, addr)
		captures := make([]string, 0, len(ends)/2)
		for i := 0; i < len(ends); i += 2 {
			captures = append(captures, addr[ends[i]:ends[i+1]])
		}
		number := 0
		for _, m := range c.matches {
			if number == 0 {
				number = used[m.Route.ID]
			}
		}
		if number == 0 {
			n++
			number = n
		}
		for _, m := range s.expandAll(c, addr) {
			r := m.Route
			_, isUsed := used[r.ID]
			e := Explained{
				Pattern: r.Pattern, Address: r.Address, Captures: captures, Result: m.Result, Problem: m.Problem, Pick: r.Pick,
				Group: number, Fallback: r.Fallback, Optional: r.Optional, Used: isUsed, Route: r,
				Selector: r.Selector, DeadLetter: r.DeadLetter, Capabilities: r.Capabilities, Durability: r.Durability, Encode: r.Encode, Mode: r.Mode,
			}
			if m.Hop != nil {
				e.Hop = m.Hop.Text
			}
			dst = append(dst, e)
		}
	}
	slices.SortFunc(dst, func(a, b Explained) int { return compareRoutes(a.Route, b.Route) })
	return dst
}

// explainUnused sets Why for each route that is not used.
func (s *Snapshot) explainUnused(routes []Explained, addr string, property func(string) (string, bool)) {
	var winner *Route // the first used route that is not optional
	for i := range routes {
		x := &routes[i]
		if x.Mode != ModeMessage && x.Problem != "" {
			continue // Lookups skip an unusable link route.
		}
		if !x.Used || x.Optional || x.StandsIn {
			continue
		}
		outranksFallback := winner != nil && winner.Fallback && !x.Fallback
		if winner == nil || (outranksFallback && x.Problem == "") {
			winner = x.Route
		}
	}
	renamings := s.renamingsOf(addr)
	first := "" // computed once, because Position is slow
	for i := range routes {
		if x := &routes[i]; !x.Used {
			if first == "" && winner != nil {
				first = routeText(winner) + fmt.Sprintf(" at position %d", s.Position(winner)+1)
			}
			x.Why = s.whyNot(x.Route, addr, winner, first, property)
			if by := renamingFor(x.Route, renamings); by != nil {
				x.Why = "the address is renamed already: it has the form " + short(arrowField(by.form.Text))
			}
		}
	}
}

// explainNames sets Depth and Nowhere for each used route that leads to a name. Nowhere stays empty
// for a topic without subscribers, because a message to it is accepted.
func (s *Snapshot) explainNames(routes []Explained, groups []Group, barriers barred, property func(string) (string, bool)) {
	at := map[uint64]*Explained{}
	for i := range routes {
		at[routes[i].Route.ID] = &routes[i]
	}
	for _, g := range groups {
		for i := range g.Matches {
			x := at[g.Matches[i].Route.ID]
			if x == nil || x.Problem != "" || !g.Matches[i].Hop.IsName() {
				continue
			}
			one := g
			one.Matches = g.Matches[i : i+1]
			ends := s.Resolve(nil, []Group{one}, barriers.choose, property)
			x.Nowhere = nowhere(ends, x.Optional)
			for _, c := range ends {
				x.Depth = max(x.Depth, c.Depth)
			}
		}
	}
}

// nowhere returns the reason why none of the candidates is a hop, or "" if a candidate is a hop.
// Optional candidates count only for an optional route.
func nowhere(candidates []Candidate, optional bool) string {
	const most = 5
	var why []string
	for _, c := range candidates {
		text := ""
		switch leads := c.End == EndHop || (c.End == EndEmpty && strings.HasPrefix(c.Name, pattern.TopicPrefix)); {
		case leads && (optional || !c.Optional):
			return ""
		case leads:
			text = routeText(c.Route) + " is optional"
		case c.End == EndEmpty:
			text = "no route matches the name " + short(arrowField(c.Name))
		case c.End == EndTooDeep:
			text = "the name forms a loop, or is nested too deeply: " + short(arrowField(c.Name))
		case c.End == EndProblem:
			text = routeText(c.Route) + ": " + short(c.Problem)
		}
		if len(why) == most {
			text = "and more"
		}
		if len(why) <= most && !slices.Contains(why, text) {
			why = append(why, text)
		}
	}
	return strings.Join(why, "; ")
}

// whyNot says why a route whose pattern fits is not used. winner is the first used route that is
// not optional, or nil. first is the description of winner.
func (s *Snapshot) whyNot(r *Route, addr string, winner *Route, first string, property func(string) (string, bool)) string {
	property = forName(addr, property)
	if w := r.compiled.when; w != nil && (property == nil || !w.Match(property)) {
		return whyDeclined(r, property)
	}
	switch {
	case r.isStandby():
		return "a standby route takes no messages and claims no links"
	case winner == nil:
		return "no required route was found"
	case r.isLastResort() && !winner.isLastResort():
		return "it gives way to a route that can carry the traffic: " + first
	case winner.Mode != ModeMessage && !r.Optional && r.Fallback == winner.Fallback:
		if r.Mode != ModeMessage {
			return "senders take another link route: " + first
		}
		return "a link route outranks it: " + first
	case winner.compiled.pattern.Match(addr) && !r.compiled.pattern.Match(addr):
		return "the address is not treated as a plain name, since a route of the topic was found: " + first
	case r.Fallback && !winner.Fallback:
		return "fallback: another route was found: " + first
	case r.Optional:
		return "optional: the search ended before it, at " + first
	}
	mode := s.mode(addr)
	if !r.compiled.pattern.Match(addr) {
		mode = s.mode("") // The route fits the address as a plain name.
	}
	switch mode {
	case address.FirstPattern:
		if r.Pattern != winner.Pattern {
			return "match first: another pattern comes first: " + first
		}
	case address.FirstGroup:
		if Learned(r.Origin) && !Learned(winner.Origin) {
			return "a configured route outranks it: " + first
		}
		return "one group only: another one comes first: " + first
	}
	return "order: " + first + " comes first"
}

// whyDeclined names the part of a route's predicate that does not hold.
func whyDeclined(r *Route, property func(string) (string, bool)) string {
	if r.When != "" {
		if when, err := predicate.Compile(r.When); err != nil || property == nil || !when.Match(property) {
			return "its when does not hold: " + short(r.When)
		}
	}
	return "its selector does not hold: " + short(r.Selector)
}

// routeText returns a route in the arrow form, with credentials masked.
func routeText(r *Route) string {
	return short(arrowField(r.Pattern)) + " --> " + short(arrowField(MaskUserinfo(r.Address)))
}

// short truncates a text that is quoted in a message.
func short(text string) string {
	const most = 200
	if len(text) <= most {
		return text
	}
	end := most
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + "…"
}

// maxNear limits the length of Explanation.Near.
const maxNear = 10

// near describes the patterns that would fit addr if wildcards matched the router's reserved
// prefixes; see pattern.MinPrefix.
func (s *Snapshot) near(addr string) []string {
	g := pattern.MinPrefix(addr)
	if g == 0 || len(addr) > MaxTextBytes {
		return nil
	}
	names := "names that begin with $"
	if addr[0] != '$' {
		names = "names of the scheme " + addr[:g-1]
	}
	var near []string
	for _, p := range s.unguarded(addr) {
		text := short(arrowField(p.Text)) + " does not match " + names
		prefix := p.Forms[0].Prefix
		hasOnlyWildcards := prefix == "" && len(p.Literals) == 0
		hasSpecialStart := strings.HasPrefix(p.Text, pattern.GlobPrefix) || strings.HasPrefix(p.Text, "\\")
		hasPercentInTopic := addr[:g] == pattern.TopicPrefix && strings.Contains(p.Text, "%")
		if hasOnlyWildcards && !hasSpecialStart && !hasPercentInTopic {
			text += ": write " + short(arrowField(addr[:g]+p.Text))
		}
		near = append(near, text)
	}
	slices.Sort(near)
	return near
}

// unguarded returns at most maxNear patterns that would fit addr without pattern.MinPrefix.
func (s *Snapshot) unguarded(addr string) []*pattern.Pattern {
	var found []*pattern.Pattern
	var p index.Probes
	s.index.Find(&p, addr, index.Hash(addr))
	for _, slot := range p.Expand(&s.index) {
		rec := s.record(slot)
		if len(found) == maxNear || rec == nil || rec.flags()&recWild == 0 {
			continue
		}
		p := s.routeOf(slot).compiled.pattern
		fits := slices.ContainsFunc(p.Forms, func(f pattern.Form) bool { return f.Matches(addr) })
		if fits && !p.Fits(addr) && !slices.ContainsFunc(found, func(o *pattern.Pattern) bool { return o.Text == p.Text }) {
			found = append(found, p)
		}
	}
	return found
}

// hops appends the canonical texts of the candidates that groups lead to, each once.
func (s *Snapshot) hops(dst []string, groups []Group, choose func(*Group) []Match, property func(string) (string, bool)) []string {
	null := false
	seen := map[string]bool{}
	for _, c := range s.Resolve(nil, groups, choose, property) {
		switch {
		case c.End != EndHop:
		case c.Hop.Scheme == NullAddress:
			null = true
		case !seen[c.Hop.Key]:
			seen[c.Hop.Key] = true
			dst = append(dst, c.Hop.Text)
		}
	}
	if null && len(dst) == 0 {
		dst = append(dst, NullAddress)
	}
	return dst
}

// LinkExplanation says which routes handle the links that clients attach to an address.
//
// It serves the router itself.
type LinkExplanation struct {
	// Senders and Receivers describe what happens to a sending and to a receiving link.
	Senders   LinkFate `json:"senders"`
	Receivers LinkFate `json:"receivers"`

	// Standby lists the hops of the standby routes. A passed link is also attached at one of them.
	Standby []string `json:"standby,omitempty"`

	// Homes lists the listeners that have a home. A running router fills it.
	Homes []Home `json:"homes,omitempty"`
}

// LinkFate is the result of [Snapshot.LookupLink] for one kind of link.
//
// It serves the router itself.
type LinkFate struct {
	// Claim says which kind of route, if any, claims the link.
	Claim Claim `json:"claim"`
	// Pattern and Pick are the pattern and the pick column of the matching link routes.
	Pattern string `json:"pattern,omitempty"`
	Pick    Pick   `json:"pick,omitempty"`
	// Hops lists the canonical texts of the hops. The link is attached at one of them.
	Hops []string `json:"hops,omitempty"`
}

// Home is the link route to which a listener passes the links that no route claims.
//
// It serves the router itself.
type Home struct {
	// Listener identifies the listener.
	Listener string `json:"listener"`
	// Name is the name that the listener looks up to find its home.
	Name string `json:"name"`
	// Hops lists the hops of the home. It is empty if no link route matches Name.
	Hops []string `json:"hops"`
}

// explainLinks says which routes handle the links to an address.
func (s *Snapshot) explainLinks(addr string) *LinkExplanation {
	x := &LinkExplanation{Senders: s.linkFate(addr, true), Receivers: s.linkFate(addr, false)}
	for _, m := range s.LookupStandby(addr, nil).Matches {
		x.Standby = append(x.Standby, m.Hop.Text)
	}
	return x
}

func (s *Snapshot) linkFate(addr string, isSender bool) LinkFate {
	g, claim := s.LookupLink(addr, isSender)
	fate := LinkFate{Claim: claim, Pattern: g.Pattern, Pick: g.Pick}
	for _, m := range g.Matches {
		fate.Hops = append(fate.Hops, m.Hop.Text)
	}
	return fate
}

// AddHome adds a listener's home to x.Links, with the hops that its name leads to.
//
// It serves the router itself.
func (x *Explanation) AddHome(listener, name string) {
	if x.Links == nil {
		x.Links = x.table.explainLinks(x.Address)
	}
	hops := append([]string{}, x.table.linkFate(name, false).Hops...)
	x.Links.Homes = append(x.Links.Homes, Home{Listener: listener, Name: name, Hops: hops})
}
