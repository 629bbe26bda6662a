package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// A plan may be reused only by a message that would get the same plan. So the planner records what
// each of its lookups has depended on, and that decides which messages share the plan. For a message
// to shop/7:
//
//	the route                                    the plan serves
//	shop/7 --> amqp://a/all                      shop/7 alone
//	shop/* --> amqp://a/all                      every address that matches the same routes: anyName
//	shop/* --> route:stock/$1                    those for which stock/$1 matches the same routes too
//	shop/* --> amqp://a/$1                       shop/7 alone, since its hop has captured text: see bind
//	shop/7 --> amqp://a/all, with a selector     the messages for which the same predicates hold: tested
//
// A lookup whose answer may differ between those messages becomes a question, which each of them
// repeats (plan_questions.go).
//
// Every name that is looked up is added to plan.deps, even a name that is specific to the message for
// which the plan is made. Each pattern of the plan matches one of these names, so the plan becomes
// invalid when any of its groups changes.

// dependence records what a plan depends on while the plan is made.
type dependence struct {
	inquiry *inquiry
	plan    *plan

	questions []question
	varying   []string // the names that were derived from this message's address
	common    []string // the other names
}

// askedName is a name that the planner has looked up.
type askedName struct {
	text string
	// via is the same for all messages of the plan, and tells the name from the plan's other names. It is
	// empty for the first one.
	via string
	// varies is set if a message with another address, but the same answers so far, would look up a
	// different name here.
	varies    bool
	question  int // if it varies, the index of its question; the first is 0
	selective routetable.Selective
}

// isTopic reports whether the name may lack subscribers, as a topic or an event may.
func (a *askedName) isTopic() bool { return address.IsTopic(a.text) }

// leaveSpentOut corrects a name for which the table has found no required route. A route that would only
// lead the name to itself again is spent, and must not seem to decline the message.
func (a *askedName) leaveSpentOut(table *routetable.Snapshot) {
	if a.selective&routetable.SelectiveOther != 0 && !table.MayDecline(a.text) {
		a.selective &^= routetable.SelectiveOther
	}
}

// first records the names that routetable.Snapshot.Route tried, up to the name that matched, and
// returns that name. If no name matched, or only fallback routes did, the plan depends on all the
// names.
func (d *dependence) first(l *inboundLink, to string, hasTo bool, groups []routetable.Group, found bool) askedName {
	p := d.plan
	if !hasTo && !l.hasTarget {
		return askedName{}
	}
	m := d.inquiry.askFirst(l, to, hasTo)
	own := askedName{
		text:      d.inquiry.names[0],
		varies:    hasTo && !m.Plain && !l.conn.node.plans.isSpecial(to),
		selective: m.Selective,
	}
	isOwn := len(groups) > 0 && p.address == own.text // The groups are those of the first name.
	p.tested = m.Tested
	p.anyName = own.varies
	p.byOwnName = own.varies && isOwn
	d.note(own)
	// These routes may have been unusable only because of text captured from this address.
	if !isOwn && len(m.Keys) > 0 {
		d.bind()
	}

	isFinal := found && !slices.ContainsFunc(groups, func(g routetable.Group) bool { return g.Fallback })
	if !found {
		own.leaveSpentOut(d.inquiry.snapshot)
	}
	last := own
	var scratch [2]string
	for _, name := range appendLaterNames(scratch[:0], l, to, hasTo) {
		if isFinal && p.address == last.text {
			break
		}
		last = d.fixed(name)
		if !found {
			last.leaveSpentOut(d.inquiry.snapshot)
		}
		own.selective |= last.selective
	}
	p.selective = own.selective != 0
	if !found {
		p.declined = own.selective
	}
	if isOwn {
		return own
	}
	return askedName{text: p.address, selective: last.selective}
}

// appendLaterNames appends the names that routetable.Snapshot.Route tries after a message's own
// address: the name inside that address if it is a URL, and then the link's target.
func appendLaterNames(names []string, l *inboundLink, to string, hasTo bool) []string {
	if name, ok := address.URLName(to); ok {
		names = append(names, name)
	}
	if hasTo && l.hasTarget {
		names = append(names, l.target)
	}
	return names
}

// inner records the lookup of the name that a route leads to. under is the name that the route
// matched.
func (d *dependence) inner(r *routetable.Route, name string, under askedName) askedName {
	a := d.askInner(r, name, under)
	a.via = name
	if r.HasCaptures() {
		a.via = under.via + " " + r.Pattern + " " + r.Address
	}
	return a
}

func (d *dependence) askInner(r *routetable.Route, name string, under askedName) askedName {
	if !under.varies || !r.HasCaptures() || !d.plan.anyName {
		return d.fixed(name)
	}
	m := d.inquiry.matcher.Match(d.inquiry.snapshot, name, d.inquiry.property)
	d.plan.tested = d.plan.tested || m.Tested
	d.questions = append(d.questions, question{kind: askCaptured, route: r, of: under.question})
	return d.note(askedName{text: name, varies: !m.Plain, question: len(d.questions), selective: m.Selective})
}

// fixed records the lookup of a name that every message of the plan has.
func (d *dependence) fixed(name string) askedName {
	a := askedName{text: name}
	if d.inquiry.snapshot.HasWhen() {
		if m := d.inquiry.matcher.Match(d.inquiry.snapshot, name, d.inquiry.property); m.Tested {
			d.plan.tested = true
			a.selective = m.Selective
			d.questions = append(d.questions, question{kind: askName, name: name})
		}
	}
	return d.note(a)
}

func (d *dependence) note(a askedName) askedName {
	if a.varies {
		d.varying = append(d.varying, a.text)
	} else if d.plan.anyName {
		d.common = append(d.common, a.text)
	}
	d.plan.deps.add(a.text)
	return a
}

// expand records the use of a route that matched the name given by under. If the route's address
// has the scheme route:, a later message can repeat the substitution of captures as a question.
// Captured text in any other address yields a different hop for each message address, so the plan
// is then restricted to its own address.
func (d *dependence) expand(r *routetable.Route, under askedName) {
	if under.varies && r.HasCaptures() {
		if _, leadsToName := r.AppendName(nil, under.text); !leadsToName {
			d.bind()
		}
	}
}

// bind restricts the plan to its own address, because the plan contains text from that address or
// was shaped by it.
func (d *dependence) bind() {
	if !d.plan.anyName {
		return
	}
	d.plan.anyName = false
	d.plan.byOwnName = false
	d.questions = append(d.questions, question{kind: askAddress})
}

// conclude removes the address from a plan that serves any address with the same answers.
func (d *dependence) conclude() {
	p := d.plan
	switch {
	case p.hops.foreign, p.hops.neighbour, p.hops.replyLink: // Such a hop needs the address.
		d.bind()
	case p.problem.text != "", slices.Contains(d.varying, p.problem.unmatchedName): // The error may quote it.
		d.bind()
	}
	if !p.anyName {
		return
	}
	p.name = ""
	p.deps.questions = d.questions
	p.deps.common = d.common
	if p.byOwnName {
		p.address = ""
	}
}
