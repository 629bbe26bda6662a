package sim

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A route to a router that has routed the message by the same name is an echo. Its own router leaves it out. If
// nothing else takes the message there, it has no receiver, and the previous router's copy has failed.
//
// There is one excuse. A copy that only leads back does not count, if it has come by routes with the pattern *
// from a router at which the message has receivers of its own. Where it has entered, they may also decline it.
// A router that fans the message out does not pass the excuse on.

// leftByFallback follows the name in a pass that has left its node only by fallbacks. A route back to that node is an echo
// only if it is a fallback too, or if the message is pre-settled. Back there, the message takes no fallback and no
// optional route.
const leftByFallback = "!"

// fallbackWay is what a position holds for that rule.
type fallbackWay struct {
	isPossible bool // a fallback has led here at this node
	isCertain  bool // it is one of the first name, so no other required route applies
	mayBeEcho  bool // the message has left the previous node by a fallback
	isBack     bool // it has left this node so before
}

// through returns the way of a copy that takes a route.
func (x fallbackWay) through(r *route, isFirstName bool) fallbackWay {
	x.isPossible = (x.isPossible || r.fallback) && !r.optional
	x.isCertain = (x.isCertain || (r.fallback && isFirstName)) && !r.optional
	return x
}

// excuse is what a position holds for the rule of the excuse.
type excuse struct {
	isGiven         bool // by the previous router
	hasOwnReceivers bool // at this router
	fansOut         bool // this router makes further copies, so it means each of its routes
	passesOn        bool // the copy that is being followed is excused
}

func isOwnReceiver(r *route) bool { return r.receiver != "" && !r.optional }

// passesExcuse reports whether the copy of a name's route is excused. The own receivers may be those of another name
// to which the message's name leads. But they do not excuse the fallback of a further name.
func (f *flight) passesExcuse(at position, name string, r *route) bool {
	isPassedOn := at.excuse.isGiven && !at.excuse.fansOut
	mayDecline := func(own *route) bool {
		return isOwnReceiver(own) && own.pattern == name && !f.holds(own) && f.hasRoute(at.node, own) && f.overlaps(span{own.added.from, own.removed.to})
	}
	if r.fallback && at.aliases != "" && !slices.ContainsFunc(f.routes, mayDecline) {
		return r.pattern == "*" && isPassedOn
	}
	hasAccepted := func(own *route) bool {
		accepted := f.accepted
		if strings.Contains(at.passes, at.node+"="+own.pattern+" ") { // Its first copy is that of an earlier pass.
			accepted = strings.Replace(accepted, ","+own.address+",", ",", 1)
		}
		return isOwnReceiver(own) && f.hasRoute(at.node, own) && strings.Contains(accepted, ","+own.address+",")
	}
	return r.pattern == "*" && (isPassedOn || at.excuse.hasOwnReceivers || slices.ContainsFunc(f.routes, hasAccepted))
}

// hasRouted reports whether a node, or another member of its cluster, has routed the message by a name.
func (f *flight) hasRouted(at position, name string) bool {
	for node := range f.settings {
		if (node == at.node || f.areMembers(node, at.node)) && strings.Contains(at.passes, node+"="+name+" ") {
			return true
		}
	}
	return false
}

// echoOf returns the fate of a route that is left out. A fallback only stands in for a receiver, so its echo leaves
// the name without one.
func (at position) echoOf(r *route) fate {
	return fate{void: true, waived: !r.fallback || at.excuse.isGiven, leadsBack: true, mayMiss: r.fallback}
}

// readEcho returns the fate of a route's copy, given what becomes of it at the host.
func (f *flight) readEcho(at position, r *route, host string, there fate) fate {
	if !there.isEcho {
		return there
	}
	there.isEcho = false
	echo := at.echoOf(r)
	// The copy is made, and may wait, if its router has not reached the host yet, or is the host.
	lately := span{f.from - recoveryTakes, f.to}
	isSlowToOpen := func(x linkBreak) bool {
		return x.between == between{at.node, host} && x.to-x.from >= stuckAfter && x.overlaps(f.span)
	}
	echo.mayLoop = host == at.node || f.mayBeApart(at.node, host, lately) || slices.ContainsFunc(f.handshakes, isSlowToOpen)
	return there.or(echo)
}

// concludeEchoes returns the fate of a message at a router, given that of its routes.
func (a fate) concludeEchoes(at position) fate {
	switch {
	case !a.leadsBack || !a.void:
	case at.excuse.isGiven:
		a.excused = a.excused || a.waived
	default:
		a.mayMiss = true
		a.mayLoop = true // A message that cannot be routed again fails as a loop.
	}
	return a
}

// mayBeApart reports whether a node may have been unable to reach another during a period.
func (h *history) mayBeApart(from, to string, during span) bool {
	isBarrier := func(f *fault) bool { return f.kind == blocked && f.affects(from, to, f.isOneWay) && f.overlaps(during) }
	return h.mayCutOff(path{last: h.extend(nil, from, to, "")}, during) || slices.ContainsFunc(h.faults, isBarrier)
}

// mayHaveBounced reports whether a copy was made for an echo, and its message was then routed again. That happens
// until a router has learned the node ids of its hop.
func (w *world) mayHaveBounced(m *message, f fate, during span) bool {
	isOpening := slices.ContainsFunc(w.handshakes, func(x linkBreak) bool { return x.overlaps(during) })
	hasFailed := slices.ContainsFunc(w.net.crossingsOf(m), func(c crossing) bool { return c.outcome == wire.Modified })
	return f.leadsBack && (slices.ContainsFunc(w.bounces, during.overlaps) || (isOpening && (f.hasChoice || hasFailed)))
}

// mayBeExcusedLater reports whether an edit where a message has entered may have excused a copy that was handed back.
// No arrival shows that the copy has followed it: a receiver that declines the message has attached, or a route has
// gone, and has left its hop to a default route.
func (w *world) mayBeExcusedLater(a *attempt, f fate) bool {
	return f.leadsBack && slices.ContainsFunc(w.routes, func(r *route) bool {
		isDefaultToSameHost := func(other *route) bool {
			return other.pattern == "*" && other.host() == r.host() && w.hasRoute(a.node, other)
		}
		hasAttached := isOwnReceiver(r) && len(r.colours) > 0 && r.added.overlaps(a.span)
		hasGone := r.host() != "" && r.pattern != "*" && r.removed.overlaps(a.span) && slices.ContainsFunc(w.routes, isDefaultToSameHost)
		return w.hasRoute(a.node, r) && (hasAttached || hasGone)
	})
}

// mayShareEcho reports whether a link on a message's way has carried another message that only leads back, and was
// handed back during a period. The messages of that link then wait and fail with it (docs/reference/networks.md).
func (w *world) mayShareEcho(f fate, during span) bool {
	during.from -= offersTake
	isReleased := func(c crossing) bool { return c.outcome == wire.Released }
	return slices.ContainsFunc(w.messages, func(m *message) bool {
		return w.hasCrossed(m, f.paths, during, isReleased) && w.fateUntil(m, during.to).leadsBack
	})
}
