package events

import "time"

// SweepTakersAt does what the router's clock would do for its takers at a time.
func (r *Router) SweepTakersAt(now time.Time) { r.sweepTakers(now) }
