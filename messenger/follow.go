package messenger

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A subscription follows the table, but must not leave messages behind at a hop that still works. Each
// review looks its address up, and compares the wanted hops with its links. Suppose that it receives
// at B, and the table now wants A:
//
//	B is up     it stays at B until B is empty and A is steady; it then attaches at A, and leaves B
//	B is down   it attaches at A at once
//
// A hop that refuses the link counts as down for a while, so that its group's next route is tried. The
// subscription ends if every hop of a required group has refused it for good.
//
// A subscription is established once Subscribe has had its answer. Before that it has received nothing,
// and changes hops freely. The functions here run under Subscription.following.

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

func (s *Subscription) isEstablished() bool { return wake.IsClosed(s.answered) }

func (s *Subscription) followsTable() bool {
	switch {
	case s.wanted[0].route == nil:
		return false // Its address names the hop itself.
	case s.isEstablished() && slices.ContainsFunc(s.wanted, s.isDynamic):
		return false // Its address exists only at the hop that has made it.
	}
	return !s.isPinned()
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

// handover says how far a subscription is in leaving the required hops that it no longer wants.
type handover uint8

const (
	noHandover      handover = iota // the subscription wants all its required hops
	handoverBusy                    // the hops to be left still send messages
	handoverEmptied                 // one of them is empty
	handoverLost                    // one of them is down
)

// observeHandover returns the furthest state of any link. A wanted link does not count as quiet.
func (s *Subscription) observeHandover() (state handover) {
	for _, l := range s.links {
		switch {
		case l.isWanted():
			l.quietSince = time.Now()
		case l.to.optional || !s.isEstablished():
		case l.seen.isDown:
			state = handoverLost
		case l.isEmpty():
			state = max(state, handoverEmptied)
		default:
			state = max(state, handoverBusy)
		}
	}
	return state
}

// addLinks attaches at the wanted hops.
func (s *Subscription) addLinks() {
	state := s.observeHandover()
	for _, to := range s.wanted {
		if s.linkAt(to) != nil || s.isRefusedBy(to.hop) {
			continue
		}
		upFor := s.messenger.prepare(to.endpoint)
		switch {
		case to.optional, state == noHandover, state == handoverLost:
			s.addLink(to)
		case state == handoverEmptied && upFor >= steadyAfter:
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
	mayLeave := func(l *subLink) bool {
		switch {
		case !s.isEstablished():
			return true
		case l.seen.isDown && !l.seen.isAttached:
			return true
		case l.seen.isDown && len(successors) > 0:
			return true // Its peer is silent and may resume, so it stays until another hop has taken over.
		case l.seen.awaitsHop:
			return false // Messages that Forward has not been able to send on would be stranded.
		}
		return hasSteady && !isWaiting && l.isEmpty()
	}
	var kept []*subLink
	for _, l := range s.links {
		if !l.isWanted() && mayLeave(l) {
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
	if !s.isEstablished() && !isWaiting && groupWithout(s.wanted, s.isAttachedAt) == nil {
		close(s.answered)
	}
}

// endIfRefused ends the subscription if all hops that a required group allows have refused it
// for good, unless it still receives at a hop that it was about to leave.
func (s *Subscription) endIfRefused(allowed []destination) {
	refused := groupWithout(allowed, func(to destination) bool {
		return !s.isRefusedBy(to.hop) || (s.isEstablished() && isTemporary(s.refusals[to.hop.Key].err))
	})
	if refused == nil || slices.ContainsFunc(s.links, func(l *subLink) bool { return !l.isWanted() }) {
		return
	}
	err := s.refusals[refused.hop.Key].err
	s.messenger.log.Error("subscription ended", "address", routetable.MaskUserinfo(s.lookup.address), "error", err)
	s.finish(err)
}

// isTemporary reports whether a refusal may be temporary. A queue is away while its node of a cluster
// restarts, and a router that stops detaches its links. A broker that has not noticed a lost
// connection still has a consumer at a durable subscription.
func isTemporary(err error) bool {
	temporary := []string{wire.CondInternalError, wire.CondIllegalState, wire.CondResourceLocked, wire.CondDetachForced}
	e, ok := errors.AsType[*Error](err)
	return ok && slices.Contains(temporary, e.Condition)
}
