package sim

import (
	"slices"
	"strings"
	"time"
)

// A fault excuses only what happens to the copies whose path it is on. The model says which paths a
// message may take, and this file says what has happened on them.

// leg is the step of a copy from a node to the next node, to a broker or to a receiver. Equal legs
// share one pointer: see history.extend.
type leg struct {
	between
	target   string // the name in the route's address, which tells the hops at one host apart
	previous *leg   // nil at the node where the message has entered
}

// path is one way to a place.
type path struct {
	place string
	last  *leg
}

// extend returns the leg that follows another.
func (h *history) extend(previous *leg, from, to, target string) *leg {
	l := leg{between{from, to}, target, previous}
	if h.legs[l] == nil {
		h.legs[l] = &l
	}
	return h.legs[l]
}

// legs yields the legs of a path from its end.
func (p path) legs(yield func(*leg) bool) {
	for l := p.last; l != nil; l = l.previous {
		if !yield(l) {
			return
		}
	}
}

func (p path) first() *leg {
	l := p.last
	for l.previous != nil {
		l = l.previous
	}
	return l
}

// isRemote reports whether the path leads through a second node.
func (p path) isRemote() bool { return p.last.previous != nil }

// uses reports whether one of the path's connections is among the selected ones.
func (p path) uses(x between) bool {
	for l := range p.legs {
		if x.covers(l.first, l.second) {
			return true
		}
	}
	return false
}

// dials reports whether the path has a leg from x.first to x.second.
func (p path) dials(x between) bool {
	for l := range p.legs {
		if l.between == x {
			return true
		}
	}
	return false
}

// leaves reports whether the path has a leg from a node.
func (p path) leaves(node string) bool {
	for l := range p.legs {
		if l.first == node {
			return true
		}
	}
	return false
}

// paths is a set of paths.
type paths []path

// with returns the union of two sets, and changes neither.
func (ps paths) with(others paths) paths {
	if len(ps) < len(others) {
		ps, others = others, ps
	}
	all := slices.Clip(ps)
	for _, p := range others {
		if !slices.Contains(ps, p) {
			all = append(all, p)
		}
	}
	return all
}

// to returns the paths that lead to a place.
func (ps paths) to(place string) paths {
	return slices.DeleteFunc(slices.Clone(ps), func(p path) bool { return p.place != place })
}

// beside returns the paths that begin with the same hop as a path in others, and then diverge from
// it.
func (ps paths) beside(others paths) paths {
	return slices.DeleteFunc(slices.Clone(ps), func(p path) bool {
		return !slices.ContainsFunc(others, func(o path) bool { return o != p && o.first() == p.first() })
	})
}

func (ps paths) areRemote() bool { return slices.ContainsFunc(ps, path.isRemote) }

// linkBreak is the end of a connection from one node to another, or of a link from a node to a
// broker. A token renewal does not count as a break.
type linkBreak struct {
	between
	span // begins when one end saw the break, and ends when the other did
}

// breaksOn returns the breaks on some paths during a period.
func (h *history) breaksOn(ps paths, during span) (all []linkBreak) {
	for _, b := range h.breaks {
		if !b.overlaps(during) {
			continue
		}
		for _, l := range h.legsUsing(b.between) {
			if slices.ContainsFunc(ps, func(p path) bool { return p.dials(l) }) {
				all = append(all, linkBreak{l, b.span})
			}
		}
	}
	return all
}

// hasSilenceOn reports whether a connection of some paths was silent during a period.
func (h *history) hasSilenceOn(ps paths, during span) bool {
	return slices.ContainsFunc(h.silences, func(x *silence) bool {
		return x.overlaps(during) && slices.ContainsFunc(ps, func(p path) bool { return slices.ContainsFunc(h.legsUsing(x.between), p.uses) })
	})
}

// isInterrupted reports whether some paths had a break or a silence during a period.
func (h *history) isInterrupted(ps paths, during span) bool {
	return len(h.breaksOn(ps, during)) > 0 || h.hasSilenceOn(ps, during)
}

// recoveryTakes is the longest time after a fault until a node tries its hop again.
const recoveryTakes = 6 * time.Second

// mayHoldUp reports whether a copy may have been kept waiting or turned back on a path during a period.
func (w *world) mayHoldUp(p path, during span) bool {
	during.from -= recoveryTakes
	for l := range p.legs {
		if w.isUnsteady(l.first, during) {
			return true
		}
	}
	end, exists := w.actors[p.last.second].(consuming)
	isRefusal := func(x *arrival) bool { return x.consumer == p.last.second && x.answer != accept && x.overlaps(during) }
	return !exists || end.mayHoldUp(during) || w.hasLeft(p.place, during) || w.isInterrupted(paths{p}, during) ||
		slices.ContainsFunc(w.arrivals, isRefusal) || w.mayAwaitFirstCredit(p, during)
}

// mayCutOff reports whether the node at the end of a path may have been out of reach during a period.
func (h *history) mayCutOff(p path, during span) bool {
	for l := range p.legs {
		if h.isUnsteady(l.first, during) || h.isUnsteady(l.second, during) {
			return true
		}
	}
	return h.isInterrupted(paths{p}, during)
}

// isUnsteady reports whether a node was stopped, or drained a hop, during a period. A member also depends on
// its disk, and on reaching the others.
func (h *history) isUnsteady(node string, during span) bool {
	s := h.settings[node]
	drains := func(hub string) bool { return slices.ContainsFunc(h.settings[hub].drains, during.overlaps) }
	if h.isHub(node) && slices.ContainsFunc(h.hubs, drains) { // A site's copy may pass any member.
		return true
	}
	return slices.ContainsFunc(slices.Concat(s.stops, s.drains, s.jams), during.overlaps) || h.mayLackRoutes(node, during)
}

// hasLeft reports whether a place is the link of a receiver, and has ended during a period.
func (h *history) hasLeft(place string, during span) bool {
	r := h.routeOf(place)
	if r == nil || r.removed.to == never {
		return false
	}
	_, removed := h.lifeOf(r)
	return removed.overlaps(during)
}

// routeOf returns the route of a place that is the link of a receiver, and otherwise nil.
func (h *history) routeOf(place string) *route {
	place = strings.TrimSuffix(place, asLetter)
	i := slices.IndexFunc(h.routes, func(r *route) bool { return r.receiver != "" && r.address == place })
	if i < 0 {
		return nil
	}
	return h.routes[i]
}
