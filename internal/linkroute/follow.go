package linkroute

import "time"

// A link is routed when it attaches, but the right destination can change afterwards. Whatever may
// change it only marks the client as stale. Before the lock is released, Client.follow then routes
// all the client's links again, and starts or cancels their moves. These make a client stale:
//
//   - The table has a new revision, or a link was attached by an earlier one.
//   - The client's open, its home, its rights or a temporary address has changed.
//   - A token is due or renewed, or a unit's need to stay on its connection has changed (renewal.go).
//   - A link has turned out to read a stream, or has switched with a standby or for a renewal.
//
// For example, a receiver of "orders" is at broker A:
//
//	the table now says      link.follow
//	A                       cancels a move, if there is one
//	B                       joins its unit's move, and attaches a nextEnd at B (move.go)
//	C, before the switch    abandons the far end at B, and attaches one at C
//	no usable broker        stays at A, and tries again later

// routing is the table that a client follows. Only its methods write it.
type routing struct {
	view    *view           // the table by which the links are routed
	isStale bool            // the links must be routed again
	claims  map[string]bool // caches the results of ClaimsMessage for view
}

// markStale makes the client route its links again before the lock is released.
func (r *routing) markStale() { r.isStale = true }

func (r *routing) switchTo(v *view) {
	r.view = v
	r.isStale = false
	r.claims = nil
}

func (r *routing) rememberClaim(address string, isClaimed bool) {
	if r.claims == nil || len(r.claims) >= maxTargets {
		r.claims = map[string]bool{}
	}
	r.claims[address] = isClaimed
}

// followSoon marks the client as stale if the table has changed, so that its links follow the new
// table before the lock is released.
func (c *Client) followSoon() {
	if c.view.Revision() != c.router.Table.Snapshot().Revision() {
		c.markStale()
	}
}

// follow starts and cancels moves according to the current table.
func (c *Client) follow() {
	c.followSoon()
	if !c.isStale && !c.home.isUnresolved() {
		return
	}
	for _, s := range c.sessions.All {
		s.unit.keepTable()
	}
	c.routing.switchTo(c.router.view())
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

// follow routes the link by its client's table.
func (l *link) follow() {
	c := l.client
	// A link without a current far end has nothing to move, and a closing one moves only for the
	// sake of its queued messages.
	if l.far == nil || (l.isClosing() && !l.awaitsBroker()) {
		l.checkOutage()
		return
	}
	l.followStandby()
	switch {
	case l.hasDueStandby(): // The standby decides when the link moves.
		l.move.view = c.view
	case l.staysAtBroker():
		l.move.view = c.view // The move must not keep an old table in memory.
		l.stay(l.needsRenewal())
	default:
		l.followRoute()
	}
}

// followRoute routes a link that is free to change brokers.
func (l *link) followRoute() {
	c := l.client
	if l.move.view != c.view && l.isAnonymous() && len(l.ends) > 1 {
		c.wakeAt(time.Now().Add(retryTarget)) // Far ends that get no message from now on are detached.
	}
	l.move.view = c.view
	ch, refusal := c.choiceFor(c.view, &c.home, &l.subject)
	p, stays := l.far.within(ch.all)
	switch {
	case stays:
		l.far.setPlacement(p)
		l.stay(l.needsRenewal())
	case refusal != nil && l.needsRenewal(): // The link has nowhere to go, and its token expires.
		l.stay(true)
	default:
		l.move.isRenewal = false
		l.wantMove()
		l.attachNext(ch, refusal)
	}
}

// stay keeps the link at its broker. For a renewal, it moves to another connection there.
func (l *link) stay(isRenewal bool) {
	l.move.isRenewal = isRenewal
	if isRenewal {
		l.wantMove()
		l.moveInPlace()
	} else {
		l.cancelMove()
	}
}
