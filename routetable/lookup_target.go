package routetable

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
)

// TargetDecides reports whether the messages that a router or a Messenger sends on a link are routed by its
// target, whatever their own address. That holds if a route fits the target that is neither optional nor a
// fallback, even one whose predicate declines a message. It also holds for a topic, a reply address, and a
// name whose receivers have left: a message must not take another way only because nobody reads at the moment.
//
// It serves the router itself.
func (s *Snapshot) TargetDecides(target string) bool {
	if address.IsTopic(target) || strings.HasPrefix(target, "$reply/") {
		return true
	}
	var groups [4]Group
	if _, first, _ := s.lookupForMessage(groups[:0], target, nil); first || s.hasPredicateFor(target) {
		return true
	}
	emptied, _ := s.Emptied(target)
	return emptied.wasLearned
}

// hasPredicateFor reports whether a route with a predicate fits addr, and is neither optional nor a
// fallback.
func (s *Snapshot) hasPredicateFor(addr string) bool {
	m := s.caches.matchers.Get().(*Matcher)
	defer s.caches.putMatcher(m)
	if kinds := m.Match(s, addr, nil).Selective; kinds != SelectiveOther {
		return kinds != 0 // A receiver's route is never a fallback.
	}
	return slices.ContainsFunc(s.RoutesFor(addr), func(r *Route) bool { return r.selective() != 0 && !r.Fallback })
}

// MayDecline reports whether a route of the kind [SelectiveOther] fits name, and is not spent. A route
// that is spent declines nothing, although [Matched.Selective] counts it.
//
// It serves the router itself.
func (s *Snapshot) MayDecline(name string) bool {
	renamings := s.renamingsOf(name)
	for r := range s.fitting(name) {
		if r.compiled.when != nil && r.selective() == SelectiveOther && !s.isSpent(r, renamings) {
			return true
		}
	}
	return false
}
