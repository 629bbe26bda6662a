package dataplane

import (
	"fmt"
	"iter"
	"slices"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// The warnings of a drain or an edit choose which messages to ask about, and put the predictions into
// words. predict.go alone decides what becomes of those messages.

// warnOfDrain returns warnings if starting or ending a drain will not do what the operator probably
// expects. The table need not have that change yet.
func (hs *hopSet) warnOfDrain(hop pick.Drained, drained bool) []string {
	v := hs.node.observer.newView(hs.node.table.Snapshot())
	delete(v.drains, hop)
	if drained {
		v.drains[hop] = true
	}
	name, isName := hop.Name()
	isPulledTo := map[string]bool{}
	for _, source := range hs.node.Sources() {
		isPulledTo[source.To] = true
	}

	isUsed, mayBe := leadsTo(v.table, hop)
	isUsed = isUsed || (mayBe && !isName) || (isName && hasReceivers(v.table, name))
	patterns := patternsThatMayReach(v.table, hop)
	if isUsed && isName {
		patterns = append(patterns, literalPattern(name))
	}
	found := sentences{}
	messages := messagesOf(v.table, patterns)
	left := len(messages)
	for m, f := range v.predictSome(messages) {
		left--
		if !f.plan.mayReach(hop) {
			continue
		}
		isUsed = isUsed || !isName
		switch lacking := f.lackingChoices(); {
		case f.Fate == pick.Waits && drained:
			rest := " without a route that can take its place: those messages " + describeWait(f.Prediction)
			if f.Then == pick.Fails && f.DeadLetter == "" {
				rest += "; pre-settled ones are lost"
			}
			if isPulledTo[m.name] {
				rest += "; a source's jobs wait without a limit"
			}
			found.add("the drain leaves ", m.name, rest)
		case f.Fate == pick.Waits:
			found.add("messages to ", m.name, " still have no way: "+describeObstacle(f.Prediction))
		case f.Fate == pick.Delivered && drained && lacking != nil:
			found.add("the drain leaves ", m.name, fmt.Sprintf(" to %s, which had no receiver at its last answer", problem.ListSome(lacking)))
		case f.Fate == pick.Delivered && drained && isName: // The operator expects a pause.
			found.add("the messages of ", m.name, fmt.Sprintf(" do not wait: the share of %s goes to %s", hop, problem.ListSome(f.places())))
		}
	}
	warnings := found.list()
	if left > 0 {
		warnings = append(warnings, fmt.Sprintf("%d more names were not examined, because they lead to too many hops; ask routectl explain", left))
	} else if drained && !isUsed {
		warnings = append(warnings, "no route leads to "+hop.String()+": compare it with the addresses in routectl list")
	}
	first := len(warnings)
	for other := range v.drains {
		name, isName := other.Name()
		if !drained && (other.Covers(hop) || hop.Covers(other) || (isName && "amqp://"+name == hop.String())) {
			warnings = append(warnings, other.String()+" is still drained")
		}
	}
	slices.Sort(warnings[first:])
	return warnings
}

// warnOfEdit names the edited patterns whose messages were delivered before, and wait afterwards. A
// pattern that has lost all its configured routes was meant to.
func (o *routeObserver) warnOfEdit(before, after *routetable.Snapshot, patterns []string) []string {
	was := o.newView(before)
	is := o.newView(after)
	found := sentences{}
	isNew := func(m supposedMessage) bool {
		return m.group == nil && len(before.LookupUncached(nil, m.name, nil)) == 0
	}
	examine := func(patterns []string) (waiting []string) {
		for m, f := range is.predictSome(slices.DeleteFunc(messagesOf(after, patterns), isNew)) {
			if f.Fate != pick.Waits || !f.plan.hasConfiguredRoute() {
				continue
			}
			waiting = append(waiting, m.name)
			if earlier, ok := m.inEarlierTable(before, after); ok && was.predict(earlier).Fate == pick.Delivered {
				found.add("after this edit, messages to ", m.name, " "+describeWait(f.Prediction)+": "+describeObstacle(f.Prediction))
			}
		}
		return waiting
	}
	patterns = slices.Sorted(slices.Values(patterns))
	waiting := examine(patterns)
	examine(namesUnder(before, waiting, patterns)) // A wildcard whose messages wait may hold up other names.
	return found.list()
}

// These bound the work of namesUnder.
const (
	maxWildcards  = 8
	maxNamesUnder = 1000
)

// namesUnder returns the table's first literal patterns that one of some wildcards matches, except the known ones,
// which are sorted.
func namesUnder(table *routetable.Snapshot, wildcards, known []string) (names []string) {
	var compiled []*pattern.Pattern
	for _, text := range slices.Compact(wildcards) {
		if p, err := pattern.Compile(text); err == nil && !p.IsLiteral() && len(compiled) < maxWildcards {
			compiled = append(compiled, p)
		}
	}
	if compiled == nil {
		return nil
	}
	table.Where(func(text, _ string) bool {
		if len(names) == maxNamesUnder {
			return false
		}
		name, isLiteral := pattern.LiteralOf(text)
		isMatched := isLiteral && slices.ContainsFunc(compiled, func(p *pattern.Pattern) bool { return p.Match(name) })
		if _, isKnown := slices.BinarySearch(known, text); isMatched && !isKnown {
			names = append(names, text)
		}
		return false
	})
	return names
}

// inEarlierTable returns the message that stands for m before an edit. A group has a counterpart only
// if it is the only one of a wildcard in both tables.
func (m supposedMessage) inEarlierTable(before, after *routetable.Snapshot) (supposedMessage, bool) {
	if m.group == nil {
		return m, true
	}
	_, isLiteral := pattern.LiteralOf(m.name)
	if isLiteral || len(pick.GroupsOf(before, m.name)) != 1 || len(pick.GroupsOf(after, m.name)) != 1 {
		return m, false
	}
	if earlier := messagesOf(before, []string{m.name}); len(earlier) == 1 {
		return earlier[0], true
	}
	return m, false
}

func describeWait(p pick.Prediction) string {
	switch {
	case p.Then != pick.Fails:
		return fmt.Sprintf("wait for up to %v", p.Wait())
	case p.DeadLetter != "":
		return fmt.Sprintf("wait, and become dead letters for %s after %v", p.DeadLetter, p.Wait())
	}
	return fmt.Sprintf("wait, and fail after %v", p.Wait())
}

func describeObstacle(p pick.Prediction) string {
	return fmt.Sprintf("%s is down (%s)", p.Awaits, pick.DownText(p.Reason))
}

func literalPattern(name string) string {
	quoted, _ := routetable.QuotePattern(name)
	return quoted
}

// patternsThatMayReach returns the patterns of the message routes to a drain's endpoint or receivers,
// and of the routes that lead to those by name. It spares a large table a prediction for every name.
func patternsThatMayReach(table *routetable.Snapshot, hop pick.Drained) (patterns []string) {
	leadingTo := map[string][]string{} // the patterns of the routes to each name
	for r := range table.Routes() {
		to, err := routetable.ParseHop(r.Address)
		if err != nil || r.Optional || r.Mode != routetable.ModeMessage {
			continue
		}
		if to.IsName() {
			leadingTo[to.LookupName()] = append(leadingTo[to.LookupName()], r.Pattern)
		} else if at, _ := pick.EndpointOf(to); at.Endpoint == hop.Endpoint {
			patterns = append(patterns, r.Pattern)
		}
	}
	if name, isName := hop.Name(); isName {
		patterns = leadingTo[name]
	} else if hop.Target != "" { // A wildcard may lead the messages of this name to the target.
		patterns = append(patterns, literalPattern(hop.Target))
	}
	for i := 0; i < len(patterns); i++ {
		name, _ := pattern.LiteralOf(patterns[i])
		patterns = append(patterns, leadingTo[name]...)
		delete(leadingTo, name)
	}
	return patterns
}

// predictSome predicts messages in turn, until their plans have had a few times as many targets as the
// table has routes. Otherwise many names before one large pool would cost the product of their numbers.
func (v *routeView) predictSome(messages []supposedMessage) iter.Seq2[supposedMessage, *forecast] {
	return func(yield func(supposedMessage, *forecast) bool) {
		targets := 50_000 + 2*v.table.Len()
		for _, m := range messages {
			f := v.predict(m)
			for i := range f.plan.groups {
				targets -= len(f.plan.groups[i].targets)
			}
			if !yield(m, f) || targets < 0 {
				return
			}
		}
	}
}

// messagesOf returns the messages that stand for all those of some patterns: one for each plain name,
// and one for each group of routes with a wildcard or a predicate.
func messagesOf(table *routetable.Snapshot, patterns []string) (all []supposedMessage) {
	slices.Sort(patterns)
	for _, p := range slices.Compact(patterns) {
		name, isLiteral := pattern.LiteralOf(p)
		if isLiteral {
			all = append(all, supposedMessage{name: name, isAny: true})
		}
		if isLiteral && !table.HasWhen() {
			continue
		}
		for _, g := range pick.GroupsOf(table, p) {
			isUnknown := func(m routetable.Match) bool { return m.Hop == nil || m.Route.Mode != routetable.ModeMessage }
			hasPredicate := func(m routetable.Match) bool { return m.Route.Predicate() != nil }
			if !slices.ContainsFunc(g.Matches, isUnknown) && (!isLiteral || slices.ContainsFunc(g.Matches, hasPredicate)) {
				all = append(all, supposedMessage{name: p, group: &g.Group, isAny: true})
			}
		}
	}
	return all
}

// mayReach reports whether the plan of a prediction leads to a drain's hop, or through its name.
func (p *plan) mayReach(hop pick.Drained) bool {
	name, isName := hop.Name()
	if isName && slices.Contains(p.deps.names, name) {
		return true
	}
	for _, t := range p.targets {
		if h, isHop := t.outlet.(*hopView); isHop && hop.Covers(h.drain) {
			return true
		}
	}
	return false
}

// hasConfiguredRoute reports whether the plan of a prediction has more than a name's own receivers.
func (p *plan) hasConfiguredRoute() bool { return p.hasNames || p.hops.dialled }

// places returns the hops that take the message, with attached receivers as route:NAME.
func (f *forecast) places() (all []string) {
	for _, t := range f.hops {
		all = append(all, viewOfTarget(t).place())
	}
	return all
}

// lackingChoices returns the hops that the message's groups could pick, if all are routers that lack its receiver.
func (f *forecast) lackingChoices() (all []string) {
	for _, t := range f.hops {
		switch h := viewOfTarget(t); {
		case !t.inPickOneGroup:
		case !h.lacksReceiver:
			return nil
		default:
			all = append(all, h.text)
		}
	}
	return all
}

// sentences collects warnings, and joins those that differ only in a name.
type sentences map[[2]string][]string

func (s sentences) add(start, name, rest string) {
	key := [2]string{start, rest}
	s[key] = append(s[key], masked(name))
}

// maxSentences bounds the warnings about the fates of messages in one answer.
const maxSentences = 20

func (s sentences) list() (all []string) {
	for key, names := range s {
		all = append(all, key[0]+problem.ListSome(names)+key[1])
	}
	slices.Sort(all)
	if more := len(all) - maxSentences; more > 0 {
		return append(all[:maxSentences], fmt.Sprintf("and %d more such warnings", more))
	}
	return all
}
