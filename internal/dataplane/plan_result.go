package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// Routes may match an address and still lead to no receiver. A plan's result tells those cases
// apart, since the sender gets a different outcome in each. For the address orders:
//
//	the required routes lead to       without a tap       with a tap, which gets a copy
//	a receiver or another hop         planRouted          planRouted
//	null                              planDiscarded       planRouted
//	a topic without a subscriber      planNoSubscriber    planNoSubscriberButTaps
//	a circle of names                 planRefused         planOnlyTaps
//	nothing, or no route matches      planUnmatched       planOnlyTaps
//
// If the routes lead to several of these, the first line that applies decides. "Nothing" is a name
// that no route matches, or a hop that is not there. Any optional route counts as a tap here, and
// null counts as a hop in a group that picks one route. A required route that leads through too many
// names, and not in a circle, refuses the plan whatever the others lead to.
//
// inboundLink.route, in forward.go, acts on the result.

// planResult says what becomes of the messages of a plan. Only this file writes it.
type planResult uint8

const (
	// The message is unrouted. It may wait for a route, and then fails.
	planUnmatched planResult = iota
	planOnlyTaps             // the taps get their copies when it no longer waits

	// The message is accepted although nobody subscribes, unless it needs a receiver: see need.go.
	planNoSubscriberButTaps
	planNoSubscriber

	// The table has decided the message's fate.
	planDiscarded // the message is accepted, and gets no copy
	planRefused   // the message is rejected with plan.problem
	planRouted    // the message gets copies, and the required ones decide its outcome
)

// isFound reports whether the routes lead anywhere at all, be it to a tap, to null or to a refusal.
func (p *plan) isFound() bool { return p.result != planUnmatched }

// hasReceiver reports whether a message has no reason to wait for a receiver. That is also true if the
// table discards or refuses the message.
func (p *plan) hasReceiver() bool {
	return p.result == planDiscarded || p.result == planRefused || p.result == planRouted
}

func (p *plan) isRefused() bool { return p.result == planRefused }

// hasOnlyTaps reports whether the message is unrouted, although optional routes give it copies.
func (p *plan) hasOnlyTaps() bool { return p.result == planOnlyTaps }

// lacksSubscriber reports whether the required routes lead only to topics without a subscriber.
func (p *plan) lacksSubscriber() bool {
	return p.result == planNoSubscriberButTaps || p.result == planNoSubscriber
}

// isDiscarded reports whether the routes mean the message to get no copy at all.
func (p *plan) isDiscarded() bool { return p.result == planNoSubscriber || p.result == planDiscarded }

// planProblem says why a plan leads nowhere.
type planProblem struct {
	condition wire.Symbol
	text      string // what the sender is told

	absentHop     string // a hop that a route names and that is not there
	unmatchedName string // a name that a route leads to and that no route matches
	echo          string // a route that only leads back: see loop_echo.go
}

// targetCount is what the planner has found at the ends of a plan's routes.
type targetCount struct {
	required    int  // the hops of required routes
	optional    int  // the hops of optional routes
	nulls       int  // the required routes to null
	emptyTopics int  // the required routes to a topic without a subscriber
	isTooDeep   bool // a route leads through more than routetable.MaxDepth names
}

func (n *targetCount) noteHop(isOptional bool) {
	if isOptional {
		n.optional++
	} else {
		n.required++
	}
}

// noteMadeRequired records that a required route has joined an optional route to the same hop.
func (n *targetCount) noteMadeRequired() {
	n.optional--
	n.required++
}

// endings counts the required routes that end at a hop or at null.
func (n *targetCount) endings() int { return n.required + n.nulls }

// result is the table at the top of this file. hasGroups says whether the plan has any target.
func (n *targetCount) result(hasGroups bool) planResult {
	hasTaps := n.optional > 0
	switch {
	case n.required > 0:
		return planRouted
	case hasGroups && !hasTaps: // A group can pick null, which then gets a copy like any hop.
		return planRouted
	case n.nulls > 0 && hasTaps: // Only the taps get copies, so the message is accepted at once.
		return planRouted
	case n.nulls > 0:
		return planDiscarded
	case n.emptyTopics > 0 && hasTaps:
		return planNoSubscriberButTaps
	case n.emptyTopics > 0:
		return planNoSubscriber
	case hasTaps:
		return planOnlyTaps
	case n.isTooDeep:
		return planRefused
	}
	return planUnmatched
}

const tooDeepText = "the address leads through more than 8 names"

// conclude sets the result of a plan whose groups are complete.
func (p *plan) conclude(n targetCount) {
	p.result = n.result(len(p.roots) > 0)
	switch p.result {
	case planOnlyTaps:
		p.problem.text = "no route that counts matches the address " + p.address
	case planRefused:
		p.problem.text = tooDeepText
		p.problem.condition = cause.CondLoop
	}
	switch isUnrouted := p.result == planUnmatched || p.result == planOnlyTaps; {
	case !isUnrouted: // Another route has taken the message, so failed predicates do not matter.
		p.declined = 0
	case p.declined != 0: // The predicates are the reason: see declinedOutcome.
		p.problem = planProblem{}
	}
}

// refuseTooManyNames sets the result of a plan whose routes lead to more names than may be looked up.
func (p *plan) refuseTooManyNames(why string) {
	p.result = planRefused
	p.declined = 0
	p.problem = planProblem{condition: cause.CondLoop, text: why}
}
