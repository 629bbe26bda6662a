package health

// Copy is what the verdict on a waiting copy depends on.
type Copy struct {
	Size          int
	Late          bool // the copy's timeout has passed
	OverShare     bool // the copy's link already has its share of credit at this hop
	Uncovered     bool // no sender's credit covers it, so the hard limit applies
	Entrusted     bool // the copy was sent pre-settled under credit; its sender may have left
	HasCompetitor bool // an idle competing consumer can take the copy
	IsSooner      bool // that consumer would take it sooner, although this one works
	CanLeave      bool // the hop is drained, and another route can take it
	Held          bool // the copy arrived after the drain began
	InDoubt       bool // the hop may have it already
}

// Verdict is what becomes of a waiting copy.
type Verdict uint8

const (
	Stay     Verdict = iota
	TimeOut          // the copy ends as late
	Refuse           // the copy ends because the hop is busy
	Reassign         // the copy goes to a competing consumer
	Reroute          // the copy goes to another route of its group
)

// Allowance is a number of copies and of bytes.
type Allowance struct{ Copies, Bytes int }

// Take subtracts a copy of the given size, and reports whether any allowance was left for it.
func (a *Allowance) Take(size int) bool {
	ok := a.Copies > 0 && a.Bytes > 0
	a.Copies--
	a.Bytes -= size
	return ok
}

// Judge returns the verdict on a copy. The caller presents a queue's copies front first. left is
// what remains of the hard limit, and Judge subtracts each uncovered copy from it.
func Judge(s State, c Copy, left *Allowance) Verdict {
	stuck := s.Is(Stuck)
	// While the hop makes progress, pre-settled copies are not dropped just because their sender
	// has left.
	spared := c.Entrusted && !stuck
	switch {
	case c.Late:
		return TimeOut
	case stuck && c.OverShare, c.Uncovered && !spared && !left.Take(c.Size):
		return Refuse
	case c.HasCompetitor && (stuck || c.IsSooner):
		return Reassign
	case c.CanLeave && (c.Held || (stuck && !c.InDoubt)):
		return Reroute
	}
	return Stay
}
