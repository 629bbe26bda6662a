package dataplane

// One slow hop must not hold up a message's other hops, or fill the memory. So each new copy gets two
// marks, which its send queue enforces (retry_timeouts.go):
//
//	the copy                              timed   droppable
//	is the only one that counts           no      only if the sender is unthrottled
//	is one of several that count          yes     only if the sender is unthrottled
//	does not count: optional or demoted   yes     yes
//
// The receiver of a timed copy must settle it within Options.FanOutTimeout. No credit covers a
// droppable copy, so a hop at its hard limit drops it. A pre-settled copy for a slow hop may be
// demoted first, which frees its sender's credit.

// classifyCopies works out which copies are demoted, and which may time out or be dropped.
func (d *delivery) classifyCopies(at int64) {
	switch len(d.copies) {
	case 0:
		return
	case 1:
		c := &d.copies[0]
		if q := c.queue; q != nil && c.counts() && d.link != nil {
			d.link.recent.note(q, q, at)
			if d.mayDemote() {
				d.demoteIfSlow(c, q, at)
			}
		}
		c.timed = !c.counts()
		c.droppable = c.timed || d.isUnthrottled()
		return
	}
	d.classifyFanOut(at)
}

// mayDemote reports whether the message may free its sender's credit without waiting for a slow hop.
// An accepted reply must not become droppable, and acceptReply has a limit of its own.
func (d *delivery) mayDemote() bool { return d.Settled && d.stream == nil && !d.isAcceptedReply() }

func (d *delivery) classifyFanOut(at int64) {
	many := d.counting > 1
	unthrottled := d.isUnthrottled()
	if first, last := d.outerRequiredCopies(); d.link != nil && first != nil && first.queue != nil {
		d.link.recent.note(first.queue, last.queue, at)
	}
	if d.mayDemote() {
		d.demoteSlowCopies()
	}
	for i := range d.copies {
		c := &d.copies[i]
		c.timed = many || !c.counts()
		c.droppable = unthrottled || !c.counts()
	}
}

// outerRequiredCopies returns the first and the last of the new copies that count, or nil if none does.
func (d *delivery) outerRequiredCopies() (first, last *Copy) {
	if d.counting == 0 {
		return nil, nil
	}
	i := 0
	j := len(d.copies) - 1
	for !d.copies[i].counts() {
		i++
	}
	for !d.copies[j].counts() {
		j--
	}
	return &d.copies[i], &d.copies[j]
}

// isUnthrottled reports whether neither an outcome nor credit slows the sender.
func (d *delivery) isUnthrottled() bool {
	return d.Settled && d.link != nil && !d.link.rules().hasCredit
}
