package patience

import "time"

const (
	// hungAfter is how many timeouts a receiver may spend on a job before its backlog fails. Without a
	// bound, the senders of a hung receiver would never get an answer.
	hungAfter = 10

	// LongJobFactor is how many times as long as its longest job so far a receiver may take for the
	// present one.
	LongJobFactor = 3
)

// Copy is a copy whose timeout has passed. It is not sent yet, or it is a large one that its hop has stopped
// reading.
type Copy struct {
	Timeout       time.Duration
	HasOwnTimeout bool // a route has set Timeout
	IsExpired     bool // the message's time to live has passed

	IsRetried    bool // its source or the outbox would send it to the same hop again
	HasStore     bool // its sender has a store of its own
	IsAbandoned  bool // that sender has disconnected, and will send the message again
	IsPreSettled bool // nobody would send it again, so it is lost if it stops waiting

	IsOptional     bool
	IsUncovered    bool // no sender's credit covers it
	HoldsUpOthers  bool // other required copies of a large message wait for this one
	MayAwaitItself bool // it has come back, and its hop is a router whose job may be its own first pass
	IsStopping     bool // the router is about to close, so its sender needs an outcome now

	IsDisplaced  bool // the table has not led the message to this hop for Timeout
	HasNewRoute  bool // an edit has added a route to its group
	HasIdleRoute bool // another route of its split would take it at once
}

// Hop is what the router has seen of the copy's hop.
type Hop struct {
	IdleFor    time.Duration // the time since it last took or answered a copy
	HoldsJob   bool          // it is an attached receiver or a router, and a worker may be at work on a copy
	LongestJob time.Duration
}

// MayWait reports whether a copy goes on waiting.
func MayWait(c Copy, h Hop) bool {
	isMoving := h.IdleFor < c.Timeout
	isAtWork := h.HoldsJob && !c.MayAwaitItself && h.IdleFor < max(hungAfter*c.Timeout, LongJobFactor*h.LongestJob)
	switch {
	case c.IsExpired:
		return false
	case c.IsPreSettled && !c.HasOwnTimeout && !c.IsOptional && !c.HoldsUpOthers:
		// It cannot reach a better place. It only must not keep its sender's credit at a hung hop.
		return isMoving || (isAtWork && !c.IsDisplaced && !c.HasIdleRoute)
	case c.IsDisplaced, c.HasIdleRoute, c.IsAbandoned:
		return false
	case c.IsRetried:
		return true // A timeout would only bring it to the same hop again, behind later messages.
	case c.HasOwnTimeout, c.IsOptional:
		return false
	case c.HasStore:
		return isMoving || !c.HasNewRoute
	case c.HoldsUpOthers, c.IsStopping:
		return false
	}
	return isMoving || (isAtWork && !c.IsUncovered)
}
