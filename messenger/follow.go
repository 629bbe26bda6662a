package messenger

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A subscription follows the table. Each review looks its address up, and compares the result with
// its links. The functions here run under Subscription.following.

const (
	// steadyAfter is how long a hop must be up before a subscription leaves a living hop for it.
	// It exceeds maxRedialPause and a tick, so that producers have returned by then.
	steadyAfter = 6 * time.Second
	// emptyAfter is how long a hop must send nothing before its queue counts as empty.
	emptyAfter = 2 * time.Second
	// refusalLasts is how long a hop counts as down after it has refused or closed a link.
	refusalLasts = 6 * time.Second
	// otherHopsWait is how long Subscribe waits for the hops that it can do without.
	otherHopsWait = time.Second
)

// refusal records that a hop has refused or closed a subscription's link.
type refusal struct {
	err error
	at  time.Time
}

// follow brings the links in line with the table. The caller holds no lock.
func (s *Subscription) follow() {
	s.following.Lock()
	defer s.following.Unlock()
	if s.Err() != nil || s.messenger.ctx.Err() != nil || s.isDraining.Load() {
		return
	}
	s.observeLinks()
	allowed := s.wanted
	if s.followsTable() {
		if wanted, _ := s.choose(s.options.EveryHop); wanted != nil {
			s.wanted = wanted
			if len(s.refusals) > 0 {
				allowed, _ = s.choose(true)
			}
		}
	}
	s.addLinks()
	s.removeLinks()
	s.reportAnswers()
	s.endIfRefused(allowed)
}

func (s *Subscription) followsTable() bool {
	hasDynamicAddress := isClosed(s.answered) && slices.ContainsFunc(s.wanted, s.isDynamic)
	return s.wanted[0].route != nil && !hasDynamicAddress && !s.isPinned()
}

// choose returns the hops that the table picks for the subscription, or nil if it has no required
// one. err says why a required route is of no use.
func (s *Subscription) choose(everyHop bool) (usable []destination, err error) {
	table, err := s.messenger.tableForReceivers()
	if err != nil {
		return nil, err
	}
	found, _ := s.lookup.resolve(pick.Resolver{
		Table: table, Every: everyHop, DryRun: s.wanted != nil,
		Hop: func(match *routetable.Match) pick.Hop {
			if s.isRefusedBy(match.Hop) {
				return pick.Hop{Status: pick.Down}
			}
			return s.lookup.describe(match)
		},
		Keeps: func(match *routetable.Match) bool {
			comesFromMatch := func(to destination) bool { return to.comesFrom(match) }
			return slices.ContainsFunc(s.wanted, comesFromMatch)
		},
	})
	var unusable error
	for _, to := range found {
		switch problem := s.check(to); {
		case problem == nil:
			usable = append(usable, to)
		case to.optional:
		case to.isNull() || to.isPicked():
			unusable = problem
		default:
			err = problem
		}
	}
	if !slices.ContainsFunc(usable, destination.isRequired) {
		return nil, cmp.Or(err, unusable)
	}
	return usable, err
}

func (s *Subscription) isRefusedBy(hop *routetable.Hop) bool {
	return time.Since(s.refusals[hop.Key].at) < refusalLasts
}

// observeLinks reads the state of each link, and replaces those that have failed by refusals.
func (s *Subscription) observeLinks() {
	var kept []*subLink
	for _, l := range s.links {
		l.observe()
		key := l.to.hop.Key
		if l.seen.err == nil {
			kept = append(kept, l)
			if l.seen.isAttached {
				delete(s.refusals, key)
			}
			continue
		}
		if s.refusals[key].err == nil {
			s.messenger.log.Warn("subscription's link refused or closed", "hop", l.to.text, "error", l.seen.err)
		}
		s.refusals[key] = refusal{&HopError{Hop: l.to.text, Err: l.seen.err}, time.Now()}
	}
	s.links = kept
}

func (s *Subscription) linkAt(to destination) *subLink {
	for _, l := range s.links {
		if l.to.hasHopOf(to) {
			return l
		}
	}
	return nil
}

func (s *Subscription) isAttachedAt(to destination) bool {
	l := s.linkAt(to)
	return l != nil && l.seen.isAttached && !l.seen.isDown
}

// awaitsAnswer reports whether a hop has neither accepted a link nor failed.
func (s *Subscription) awaitsAnswer(to destination) bool {
	if l := s.linkAt(to); l != nil {
		return !l.seen.isAttached && !l.seen.isDown
	}
	return !s.isRefusedBy(to.hop)
}

// addLinks attaches at the wanted hops. While a living hop is still to be left, the required ones
// wait until they are steady and it is empty.
func (s *Subscription) addLinks() {
	var isLeaving, hasLostHop, hasEmptied bool
	for _, l := range s.links {
		if l.isWanted() {
			l.quietSince = time.Now()
		} else if !l.to.optional && isClosed(s.answered) {
			isLeaving = true
			hasLostHop = hasLostHop || l.seen.isDown
			hasEmptied = hasEmptied || l.isEmpty()
		}
	}
	for _, to := range s.wanted {
		if s.linkAt(to) != nil || s.isRefusedBy(to.hop) {
			continue
		}
		upFor := s.messenger.prepare(to.endpoint)
		mustWait := isLeaving && !hasLostHop && !to.optional
		if !mustWait || (hasEmptied && upFor >= steadyAfter) {
			s.addLink(to)
		}
	}
}

// removeLinks leaves the hops that are no longer wanted, as far as others have taken over.
func (s *Subscription) removeLinks() {
	var successors []destination
	var hasSteady, isWaiting bool
	for _, to := range s.wanted {
		if to.optional {
			continue
		}
		isWaiting = isWaiting || s.awaitsAnswer(to)
		if s.isAttachedAt(to) {
			successors = append(successors, to)
			hasSteady = hasSteady || s.linkAt(to).seen.upFor >= steadyAfter
		}
	}
	var kept []*subLink
	for _, l := range s.links {
		// A link that is attached at a hop which is down has a silent peer, which may resume.
		isLost := l.seen.isDown && (!l.seen.isAttached || len(successors) > 0)
		isReplaced := hasSteady && !isWaiting && l.isEmpty() && !l.seen.awaitsHop
		mayLeave := isLost || isReplaced || !isClosed(s.answered)
		if mayLeave && !l.isWanted() {
			l.leave(successors)
		} else {
			kept = append(kept, l)
		}
	}
	s.links = kept
}

// groupWithout returns a member of a required group in which no hop passes a test, or nil.
func groupWithout(destinations []destination, passes func(destination) bool) *destination {
	for i, to := range destinations {
		serves := func(other destination) bool { return other.group == to.group && !other.optional && passes(other) }
		if !to.optional && !slices.ContainsFunc(destinations, serves) {
			return &destinations[i]
		}
	}
	return nil
}

// reportAnswers tells Subscribe and Address what the peers have answered.
func (s *Subscription) reportAnswers() {
	if i := slices.IndexFunc(s.wanted, s.isAttachedAt); i >= 0 {
		s.mu.Lock()
		s.address = s.linkAt(s.wanted[i]).seen.address
		s.mu.Unlock()
	}
	isWaiting := time.Since(s.began) < otherHopsWait && slices.ContainsFunc(s.wanted, s.awaitsAnswer)
	if !isClosed(s.answered) && !isWaiting && groupWithout(s.wanted, s.isAttachedAt) == nil {
		close(s.answered)
	}
}

// endIfRefused ends the subscription if all hops that a required group allows have refused it
// for good, unless it still receives at a hop that it was about to leave.
func (s *Subscription) endIfRefused(allowed []destination) {
	refused := groupWithout(allowed, func(to destination) bool {
		return !s.isRefusedBy(to.hop) || (isClosed(s.answered) && mayPass(s.refusals[to.hop.Key].err))
	})
	if refused == nil || slices.ContainsFunc(s.links, func(l *subLink) bool { return !l.isWanted() }) {
		return
	}
	err := s.refusals[refused.hop.Key].err
	s.messenger.log.Error("subscription ended", "address", routetable.MaskUserinfo(s.lookup.address), "error", err)
	s.finish(err)
}

// mayPass reports whether a refusal may be temporary. A queue is away while its node of a cluster
// restarts, and a router that stops detaches its links. A broker that has not noticed a lost
// connection still has a consumer at a durable subscription.
func mayPass(err error) bool {
	temporary := []string{wire.CondInternalError, wire.CondIllegalState, wire.CondResourceLocked, wire.CondDetachForced}
	e, ok := errors.AsType[*Error](err)
	return ok && slices.Contains(temporary, e.Condition)
}

func isClosed(signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}
