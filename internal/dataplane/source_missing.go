package dataplane

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/attempts"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A source takes no messages that it knows it cannot deliver, and tells the operator what it lacks.
// If it has a To, one plan answers that for all messages before any is pulled. For example, To is
// "orders", whose route leads to a broker that is down. The source gives no credit, and reports that
// it waits for "the hop amqp://broker/orders". Without a To, only the held messages show what is
// missing.

// lack is what a source waits for. It is zero if nothing is missing.
type lack struct {
	text string // what follows "it waits for"
	name string // the name that has no receiver, if that is the lack
	hop  string // the masked address of the hop that takes nothing, if that is the lack

	refusal string // the error with which that hop has answered, if any

	isDrained bool          // an operator has paused that hop
	failure   attempts.Kind // what the failures look like, if jobs keep failing
	failures  string        // how many jobs have failed, and how often
}

// String returns the lack as SourceState.WaitingFor has it.
func (l lack) String() string {
	return problem.Finding{Reason: l.text, Error: cmp.Or(l.refusal, l.failures)}.String()
}

// findings returns the lack as a problem has it.
func (l lack) findings() []problem.Finding {
	switch {
	case l.name != "":
		return []problem.Finding{{Reason: l.name + " has no receiver"}}
	case l.isDrained:
		return []problem.Finding{{Reason: l.text}}
	}
	waits := problem.Finding{Reason: "it waits for " + cmp.Or(l.text, "its link"), Error: l.refusal, Advice: adviceFor(l.failure)}
	return []problem.Finding{waits, {Reason: l.failures}}
}

func lackOfReceiver(name string) lack {
	return lack{text: "a route or a receiver for " + strconv.Quote(name), name: name}
}

// lacksReceiver reports whether the source's To lacks a receiver that it needs, whatever the message.
func (s *source) lacksReceiver() bool {
	p := s.onlyPlan()
	return p != nil && s.unreadName(p) != ""
}

// unreadName returns a name without a receiver that stops every message of the source's only plan, or "".
func (s *source) unreadName(p *plan) string {
	if m, isHeld := p.awaitedByAll(p.lookup.missing, p.roots); isHeld && !s.config.Carry {
		return m.hop.LookupName()
	}
	if !p.hasReceiver() {
		return cmp.Or(label(masked(p.problem.unmatchedName)), s.config.To)
	}
	return ""
}

// missingForTarget returns what prevents the delivery of every message of a source that has a To.
// The caller holds the lock.
func (s *source) missingForTarget() lack {
	if missing := s.missingForLink(); missing != "" {
		return lack{text: missing}
	}
	switch p := s.onlyPlan(); {
	case p == nil:
	case s.unreadName(p) != "":
		return lackOfReceiver(s.unreadName(p))
	case p.isRefused():
		return lack{text: "a usable route: " + p.problem.text}
	default:
		if t := p.missingTarget(p.roots, (*planTarget).present); t != nil {
			if name := t.findDrainedName(); name != "" {
				return lack{text: name + " is drained", hop: name, isDrained: true}
			}
			return lack{text: "the hop " + t.hop.Text, hop: t.hop.Text}
		}
	}
	return lack{}
}

// missingTarget returns a target that the groups need and that is not ready, or nil.
func (p *plan) missingTarget(groups []int32, isReady func(*planTarget) bool) *planTarget {
	for _, gi := range groups {
		g := &p.groups[gi]
		var missing *planTarget
		for i := range g.targets {
			switch t := &g.targets[i]; {
			case t.optional, t.onlyTaps && g.rule.All():
				missing = nil
			case t.outlet == nil && !t.onlyTaps:
				missing = p.missingTarget(t.inner, isReady)
			case isReady(t):
				missing = nil
			default:
				missing = t
			}
			// One missing target decides a group that needs all, and one ready target any other group.
			if g.rule.All() == (missing != nil) {
				break
			}
		}
		if missing != nil {
			return missing
		}
	}
	return nil
}

// waitingFor says why the source takes no messages although it is not paused, or what its held
// messages lack. The caller holds the lock.
func (s *source) waitingFor() lack {
	forAll := s.missingForTarget()
	if failures := s.describeFailures(); failures.text != "" && !forAll.isDrained { // That also explains why receivers are missing.
		return failures
	}
	if forAll.text != "" {
		return forAll
	}
	if i := slices.IndexFunc(s.held(), func(h heldMessage) bool { return h.why == heldForReceiver }); i >= 0 {
		d := s.held()[i].delivery
		name := s.link.addressOf(d)
		p := s.node.plans.find(s.link, &d.Message)
		declined := p.declined
		if awaited := d.extras().fanOut.awaited(); len(awaited) > 0 {
			name = label(masked(awaited[0].hop.LookupName()))
			declined = awaited[0].declined
		} else if p.problem.unmatchedName != "" {
			name = label(masked(p.problem.unmatchedName))
		}
		if declined != 0 {
			return lack{text: "a receiver of " + strconv.Quote(name) + " whose selector takes the held messages"}
		}
		return lackOfReceiver(name)
	}
	if s.isFullOfAside() {
		return lack{text: "routectl source resume, since it holds as many jobs as it may, and all are set aside"}
	}
	isFull := len(s.held())-s.attempts.Summary().Aside >= maxHeld
	if isFull && s.held()[len(s.held())-1].why == heldForKey {
		return lack{text: "the earlier jobs of the keys that move to another worker"}
	}
	var oldest uint64
	var missing lack
	for seq, atHop := range s.missingAtHops {
		if missing.text == "" || seq < oldest {
			oldest = seq
			missing = atHop
		}
	}
	awaitsRetry := func(h heldMessage) bool { return h.due != 0 && h.why != heldAside }
	if missing.text == "" && (isFull || slices.ContainsFunc(s.held(), awaitsRetry)) {
		return lack{text: "receivers that accept the held messages"}
	}
	return missing
}

// noteMissingAtHop records what a message lacks after its attempt has failed at a dialled hop. Its
// next attempt may wait there for a long time, and the source should not look healthy meanwhile.
// The caller holds the lock.
func (s *source) noteMissingAtHop(d *delivery) {
	delete(s.missingAtHops, d.seq)
	for i := range d.copies {
		c := &d.copies[i]
		if !c.counts() || !c.cause.Rule().Outage || (!c.isDialled() && c.cause != cause.BackPressure) {
			continue
		}
		hop := masked(c.Hop().Text)
		missing := lack{text: "the hop " + hop, hop: hop}
		if c.cause == cause.BackPressure {
			missing.text = "capacity at " + hop
			missing.refusal = peerText(errorText(c.outcome))
		} else if c.leadsToRouter() && c.state == copySent && !c.extras().inDoubt {
			missing.text = "a receiver of " + strconv.Quote(s.link.addressOf(d)) + " at " + hop
		}
		if s.missingAtHops == nil {
			s.missingAtHops = map[uint64]lack{}
		}
		s.missingAtHops[d.seq] = missing
		return
	}
}
