package linkroute

import (
	"cmp"
	"slices"
)

// A link usually has one far end, but it has several while it moves, has a standby, or sends
// anonymously. What an event on a far end means depends on that far end's role:
//
//	firstEnd ------------------------+
//	nextEnd -------------------------+--> currentEnd --> retiringEnd (receivers only)
//	standbyEnd --> nextStandbyEnd ---+
//	additionalEnd
//
// For example, a receiver of "orders" moves from broker A to B. Its far end at B is the nextEnd
// until the switch. Then B's is the currentEnd, and A's is the retiringEnd until A has answered the
// detach. A sender's old far end gets no role: it is abandoned at the switch.

// role says what a far end is to its link. It is computed by link.roleOf, and never stored.
type role uint8

const (
	currentEnd     role = iota // carries the link's messages and credit
	firstEnd                   // is being attached for a link that has no current far end yet
	nextEnd                    // is to replace the current far end in a move
	standbyEnd                 // is attached for a standby route, without credit
	nextStandbyEnd             // is a standby that is to replace the current far end
	retiringEnd                // was a receiver's current far end, and is being detached
	additionalEnd              // serves some addresses of an anonymous sender
)

func (r role) isStandby() bool { return r == standbyEnd || r == nextStandbyEnd }

// isMove reports whether the far end is meant to replace the current one.
func (r role) isMove() bool { return r == nextEnd || r == nextStandbyEnd }

// isMain reports whether the far end's attach and detach mirror the client's.
func (r role) isMain() bool { return r == currentEnd || r == firstEnd }

// farEnds holds the far ends of a link. Only its methods write it.
type farEnds struct {
	far      *farEnd   // the currentEnd; nil until a broker has answered, and never again after that
	next     *farEnd   // the firstEnd, nextEnd or nextStandbyEnd, or nil
	down     *farEnd   // the latest firstEnd that found all its brokers down; nil once one has answered
	retiring *farEnd   // the retiringEnd, or nil
	ends     []*farEnd // the far ends of all roles, without those that are disowned
	// left holds a sender's former far ends that carried pre-settled messages, until their detach
	// is answered. See link.mayOvertake.
	left []*farEnd
}

// roleOf returns the role of a far end that the link has, or that has just ended.
func (l *link) roleOf(far *farEnd) role {
	isStandby := l.standby != nil && l.standby.far == far
	switch {
	case far == l.far:
		return currentEnd
	case far == l.retiring:
		return retiringEnd
	case far == l.next && l.far == nil:
		return firstEnd
	case far == l.next && isStandby:
		return nextStandbyEnd
	case far == l.next:
		return nextEnd
	case isStandby:
		return standbyEnd
	}
	return additionalEnd
}

// role returns the role of a far end that is not disowned.
func (far *farEnd) role() role { return far.link.roleOf(far) }

// isStandby reports whether the far end is its link's standby.
func (far *farEnd) isStandby() bool { return !far.isDisowned() && far.role().isStandby() }

// isAdditional reports whether the far end serves addresses of an anonymous sender, beside that
// link's main far end.
func (far *farEnd) isAdditional() bool {
	return !far.isDisowned() && far.link.isAnonymous() && far.role() == additionalEnd
}

// isWorking reports whether the far end carries its link's messages, or will carry them as the
// link's first far end.
func (far *farEnd) isWorking() bool {
	role := far.role()
	return !far.isDetaching && !role.isMove() && !role.isStandby()
}

// main returns the currentEnd, or else the firstEnd, or nil.
func (e *farEnds) main() *farEnd { return cmp.Or(e.far, e.next) }

// noteDown replaces the firstEnd by the record that its brokers are down.
func (e *farEnds) noteDown(first *farEnd) {
	e.next = nil
	e.down = first
}

// promoteNext makes the next far end current. It returns the one that was current, or nil.
func (e *farEnds) promoteNext() (old *farEnd) {
	old = e.far
	e.far = e.next
	e.next = nil
	e.down = nil
	return old
}

// except deletes x from a list, in place.
func except[T comparable](list []T, x T) []T {
	return slices.DeleteFunc(list, func(y T) bool { return y == x })
}
