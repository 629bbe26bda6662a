package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The model treats a cluster as one router, in which each member has the routes of the receivers at
// all members. This file says when a member may be wrong about another member's receivers, and when
// it may report a gap.

const (
	// knownAfter is how long a receiver must be attached at a connected member for the promise to cover it.
	knownAfter = time.Second

	// redialTakes is how long after a fault two members may still be apart. They dial at least every 2 s.
	redialTakes = 3 * time.Second

	// storeTakes is how long a member may take to write to its disk after the disk works again.
	storeTakes = 2 * time.Second
)

type faultKind uint8

const (
	broken   faultKind = 1 << iota // a connection is cut or silent
	blocked                        // a running member refuses another
	stopped                        // a member shuts down, or has crashed
	replaced                       // a member has lost its state
	removed                        // a member is off the list
)

// fault is something that may keep one node from reaching another.
type fault struct {
	kind faultKind // a separation has the union of the kinds of its faults
	between
	isOneWay bool // only the connections that a dials are affected
	span
}

// gapNotice is the close of a receiver's connection with fingerpost:gap.
type gapNotice struct {
	at     time.Duration
	route  *route
	member string // the member that the error names
}

// separations returns the periods in which one member may be unable to reach another, in order.
// Faults that leave no time to redial between them are merged.
func (h *history) separations(from, to string) []fault {
	var faults []fault
	for _, f := range h.faults {
		if f.affects(from, to, f.isOneWay) && (f.kind != replaced || f.first == from) {
			faults = append(faults, *f)
		}
	}
	for _, x := range h.silences {
		if x.affects(from, to, x.isOneWay) {
			faults = append(faults, fault{kind: broken, span: x.span})
		}
	}
	for _, s := range slices.Concat(h.settings[from].stops, h.settings[to].stops) {
		faults = append(faults, fault{kind: stopped, span: s})
	}
	return mergeFaults(faults, redialTakes)
}

// mergeFaults sorts faults, and merges those that are no further apart than a pause.
func mergeFaults(faults []fault, pause time.Duration) (all []fault) {
	slices.SortFunc(faults, func(a, b fault) int { return cmp.Compare(a.from, b.from) })
	for _, f := range faults {
		if last := len(all) - 1; last >= 0 && f.from <= all[last].to+pause {
			all[last].kind |= f.kind
			all[last].to = max(all[last].to, f.to)
		} else {
			all = append(all, f)
		}
	}
	return all
}

// untilRedial returns a separation, extended by the time that the members need to reconnect.
func (f fault) untilRedial() span { return span{f.from, f.to + redialTakes} }

// mayLackRoutes reports whether a node is a member that is separated from another member at any
// time during a period, or a site that is separated from its hub.
func (h *history) mayLackRoutes(node string, during span) bool {
	isDuring := func(s fault) bool { return s.untilRedial().overlaps(during) }
	for name := range h.settings {
		if name != node && h.areMembers(node, name) && slices.ContainsFunc(slices.Concat(h.separations(node, name), h.separations(name, node)), isDuring) {
			return true
		}
	}
	return h.isCutOffFromHub(node, during)
}

// toldBy returns the time by which a member has learned of the gaps that another member caused up
// to t. That is when both have reached each other again.
func (h *history) toldBy(a, b string, t time.Duration) time.Duration {
	both := slices.Concat(h.separations(a, b), h.separations(b, a))
	for range both { // One separation may overlap the next.
		for _, s := range both {
			if apart := s.untilRedial(); apart.contains(t) {
				t = apart.to
			}
		}
	}
	return t + knownAfter
}

// hasRoute reports whether a route belongs to a node's table at some time.
func (h *history) hasRoute(node string, r *route) bool {
	if r.receiver == "" {
		return r.node == h.tableOf(node)
	}
	return r.node == node || h.shareReceivers(node, r.node)
}

// shareReceivers reports whether two nodes are of one cluster, or of one join.
func (h *history) shareReceivers(a, b string) bool {
	return h.areMembers(a, b) || (h.isInJoin(a) && h.isInJoin(b))
}

func (h *history) areMembers(a, b string) bool {
	return h.settings[a].isMember && h.settings[b].isMember && h.settings[a].cluster == h.settings[b].cluster
}

// lifeAt is lifeOf for the table of a given node. While a receiver's member is unreachable, the
// receiver's route may be missing, or may outlast the receiver. The promise about gaps is the
// exception: a known receiver of copies counts as present if its link outlasts the time by which it
// would have been told of a gap.
func (f *flight) lifeAt(node string, r *route) (added, removed span) {
	if f.isInJoin(node) {
		return f.lifeInJoin(node, r)
	}
	added, removed = f.lifeOf(r)
	if r.node == node {
		return added, removed
	}
	added.to += knownAfter
	leftAt := removed.from
	for _, s := range f.separations(node, r.node) {
		apart := s.untilRedial()
		if apart.overlaps(added) {
			added.to = apart.to + knownAfter
		}
		if apart.overlaps(removed) {
			removed.to = max(removed.to, apart.to)
		}
		isPromised := func() bool { return r.getsCopies() && (leftAt == never || leftAt > f.toldBy(node, r.node, apart.to)) }
		if apart.overlaps(f.span) && !isPromised() {
			added.to = max(added.to, min(apart.to, removed.to))
		}
	}
	// The next route replaces this one, which keeps the number of possible tables small.
	if r.next != nil {
		removed.to = min(removed.to, max(r.removed.to, r.next.added.from))
		added.to = min(added.to, removed.to)
	}
	return added, removed
}

func (r *route) getsCopies() bool { return r.pick == "all" && !r.optional }

// wasRemoved reports whether a member was off the list for all of a span.
func (h *history) wasRemoved(member string, s span) bool {
	return slices.ContainsFunc(h.faults, func(f *fault) bool {
		return f.kind == removed && f.first == member && f.contains(s.from) && f.contains(s.to)
	})
}

// checkRemoved checks that a removed router does not accept a message. What happens in the instant of a removal or
// of a return may fall on either side. The promise excepts a message that has become a dead letter.
func (w *world) checkRemoved(a *attempt) {
	isLetter := slices.ContainsFunc(a.message.arrivals, (*arrival).isLetter)
	if a.outcome == wire.Accepted && !isLetter && w.wasRemoved(a.node, span{a.from - 1, a.to + 1}) {
		w.violate(gapsAreTold, "removed", a.message, "was accepted by %s, which is not a member", a.node)
	}
}

// checkGap checks that a gap is no false alarm.
func (w *world) checkGap(g gapNotice) {
	r := g.route
	if w.isInJoin(r.node) {
		w.checkJoinGap(g)
		return
	}
	if !r.getsCopies() || w.settings[g.member] == nil {
		w.violate(gapsAreTold, "to others", nil, "%s, which competes or is a tap, was told of a gap at %q", r.address, g.member)
		return
	}
	if g.member == r.node && w.wasRemoved(r.node, span{g.at, g.at}) {
		return
	}
	mayHaveOldRecord := false // A removal leaves the member's record until its next restart.
	for _, s := range w.separations(g.member, r.node) {
		restarts := w.countStops(g.member, s.span) > 0
		if s.untilRedial().contains(g.at) && (w.mayMakeGap(g.member, s) || w.mayRepeatGap(g.member, s) || (restarts && mayHaveOldRecord)) {
			return
		}
		mayHaveOldRecord = s.kind&removed != 0 || (mayHaveOldRecord && !restarts)
	}
	w.violate(gapsAreTold, "false alarm", nil, "%s was told of a gap at %v, but %s cannot have routed a message without it",
		r.address, g.at, g.member)
}

// mayMakeGap reports whether a member may have routed a message without the other member's routes
// during a separation, or cannot rule that out.
func (w *world) mayMakeGap(member string, s fault) bool {
	switch {
	case s.kind&(replaced|removed) != 0: // What it or its predecessor last accepted is unknown.
		return true
	// Only a process that never met the other member reports a gap regardless.
	case s.kind == stopped && w.countStops(member, s.span) < 2:
		return false
	case s.kind == broken: // The routes stay for forgetAfter.
		s.from += w.settings[member].forgetAfter
		if s.to < s.from {
			return false
		}
	}
	for _, m := range w.messages {
		for _, a := range m.attempts {
			if a.node == member && s.untilRedial().overlaps(span{a.from, min(a.to, a.from+w.patience(a))}) {
				return true
			}
		}
	}
	return false
}

// mayRepeatGap reports whether a restarting member may still have the record of an earlier gap,
// because its disk refused the write that clears the record.
func (w *world) mayRepeatGap(member string, s fault) bool {
	isRefused := func(jam span) bool { return span{jam.from, jam.to + storeTakes}.overlaps(s.span) }
	return w.countStops(member, s.span) > 0 && slices.ContainsFunc(w.settings[member].jams, isRefused)
}

func (h *history) countStops(node string, s span) (n int) {
	for _, stop := range h.settings[node].stops {
		if stop.overlaps(s) {
			n++
		}
	}
	return n
}
