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

// Keeper says who routes a message again if its copy stops waiting.
type Keeper uint8

const (
	Nobody Keeper = iota // the copy fails
	Source               // the source that has pulled it for an attached receiver
	Store                // this router, for a sender that has a store of its own
	Outbox
)

// Copy is a copy that is not sent yet, or a large one that its hop has stopped reading.
type Copy struct {
	Keeper        Keeper
	Timeout       time.Duration
	HasOwnTimeout bool // a route has set Timeout
	IsDue         bool // Timeout has passed
	IsExpired     bool // the message's time to live has passed

	IsOptional    bool
	IsPreSettled  bool // nobody would send it again, so it is lost if it stops waiting
	IsAbandoned   bool // its Store has disconnected, and will send the message again
	HoldsUpOthers bool // other required copies of a large message wait for this one
	IsStopping    bool // the router is about to close, so its sender needs an outcome now

	IsDisplaced  bool // the table no longer leads the message to this hop
	HasNewRoutes bool // the routes of its address have changed in any way
	HasIdleRoute bool // another route of its split would take it at once
	// HasUnseenRoutes means that it may have a better place of which this router does not know.
	HasUnseenRoutes bool
}

// Hop is what the router has seen of the copy's hop.
type Hop struct {
	IdleFor    time.Duration // the time since it last took or answered a copy
	HoldsJob   bool          // it is an attached receiver, and may be at work on a copy
	LongestJob time.Duration
}

// MayWait reports whether a copy goes on waiting.
func MayWait(c Copy, h Hop) bool {
	isMoving := h.IdleFor < c.Timeout
	isAtWork := h.HoldsJob && h.IdleFor < max(hungAfter*c.Timeout, LongJobFactor*h.LongestJob)
	switch {
	case c.IsExpired:
		return false
	case c.Keeper == Store && (c.IsDisplaced || (c.HasNewRoutes && !isMoving)):
		return false // It follows an edit at once, before later messages overtake it.
	case !c.IsDue:
		return true
	case c.IsPreSettled && !c.HasOwnTimeout && !c.IsOptional && !c.HoldsUpOthers:
		// It cannot reach a better place. It only must not keep its sender's credit at a hung hop.
		return isMoving || (isAtWork && !c.IsDisplaced && !c.HasIdleRoute)
	case c.IsDisplaced, c.HasIdleRoute, c.IsAbandoned:
		return false
	case c.Keeper == Source, c.Keeper == Outbox:
		return true // A timeout would only bring it to the same hop again, behind later messages.
	case c.HasOwnTimeout, c.IsOptional:
		return false
	case c.Keeper == Store:
		return true
	case c.HoldsUpOthers, c.IsStopping:
		return false
	}
	return isMoving || (isAtWork && !c.HasUnseenRoutes)
}
