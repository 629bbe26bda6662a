package linkroute

import (
	"slices"
	"time"
)

// followSoon marks the client as stale if the table has changed, so that its links follow the new
// table before the lock is released.
func (c *Client) followSoon() {
	if c.view.Revision() != c.router.Table.Snapshot().Revision() {
		c.isStale = true
	}
}

// follow starts and cancels moves according to the current table.
func (c *Client) follow() {
	c.followSoon()
	if !c.isStale && (c.home.name == "" || c.home.order != nil || c.home.problem != nil) {
		return
	}
	for _, s := range c.sessions.All {
		s.unit.keepTable()
	}
	c.view = c.router.view()
	c.isStale = false
	c.claims = nil
	c.dropSpelledTemporaries()
	c.home = c.homeIn(c.view, c.order)
	for _, s := range c.sessions.All {
		s.unit.isPinned = s.unit.hasPinnedLink()
		for l := range s.links.All {
			l.follow()
		}
	}
	for l := range c.allLinks() { // Only now is it known which sessions move.
		l.forgetTargets()
		l.pump()
	}
	for _, s := range c.sessions.All {
		s.unit.releaseTable()
	}
}

func (l *link) follow() {
	c := l.client
	m := &l.move
	if l.far == nil || (l.isClosing() && !l.awaitsBroker()) {
		l.checkOutage()
		return
	}
	l.followStandby()
	if l.hasDueStandby() {
		m.view = c.view
		return
	}
	if l.staysAtBroker() {
		m.view = c.view // The move must not keep an old table in memory.
		m.isRenewal = l.needsRenewal()
		if m.isRenewal {
			l.wantMove()
			l.moveInPlace()
		} else {
			l.cancelMove()
		}
		return
	}
	if m.view != c.view && l.isAnonymous() && len(l.ends) > 1 { // Far ends that get no message from now on are detached.
		c.wakeAt(time.Now().Add(retryTarget))
	}
	m.view = c.view
	ch, err := c.choiceFor(c.view, &c.home, &l.subject)
	p, stays := l.far.within(ch.all)
	if stays {
		l.far.setPlacement(p)
	}
	m.isRenewal = (stays || err != nil) && l.needsRenewal()
	if stays && !m.isRenewal {
		l.cancelMove()
		return
	}
	l.wantMove()
	if m.isRenewal {
		l.moveInPlace()
		return
	}
	if l.next != nil {
		if p, stays := l.next.within(ch.all); stays {
			l.next.setPlacement(p)
			return
		}
		l.dropNext()
	}
	m.to = ""
	if err != nil {
		l.noteRefusal(err, nil)
		return
	}
	candidates := c.order(ch)
	// The link may stay where it is, so move only to a more preferred place.
	if i := indexOf(ch.all, l.far.place); i >= 0 {
		candidates = slices.DeleteFunc(slices.Clone(candidates), func(d destination) bool { return d.tier >= ch.all[i].tier })
	}
	m.to = candidates[0].broker.Name
	l.next = l.newFarEnd(candidates)
	l.next.connect()
}
