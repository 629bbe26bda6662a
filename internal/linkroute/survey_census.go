package linkroute

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// The survey's tallies say what has happened at an address. To decide whether a move may go on, it
// also needs what is there now. Keeping that up to date would cost each message, so a census
// collects it from all clients when it is asked for.
//
// For example, a receiver of "orders" has moved from broker A to B, and holds 3 messages. It has a
// usage at each broker (survey.go). The census counts 1 link and 3 unsettled deliveries for B, and
// no link for A.

// Census counts the links, unsettled deliveries and open transactions. Each client follows the
// current table first. The caller holds no lock.
func (r *Router) Census() *survey.Census {
	census := survey.NewCensus()
	census.DeadLetter = r.Node.DeadLetter()
	r.mu.Lock()
	census.Homes = slices.Clone(r.homes)
	r.mu.Unlock()
	r.eachClient(func(c *Client) {
		if c.phase == open {
			c.follow()
		}
		for l := range c.allLinks() {
			l.addTo(census)
		}
		for _, t := range c.transactions {
			census.Transactions = append(census.Transactions, slices.Clone(t.touched))
		}
	})
	return census
}

// addTo adds the link and its unsettled deliveries to a census.
func (l *link) addTo(census *survey.Census) {
	isAttached := l.far != nil && !l.isClosing()
	var holdup survey.Holdup
	if isAttached {
		l.forgetTargets() // An anonymous sender would do that at its next message.
		holdup = l.holdup()
	}
	uses := map[*survey.Tally]bool{} // Folded addresses share a tally.
	for _, u := range l.feed.usages.All {
		census.Unsettled[u.tally] += u.open
		if isAttached && !uses[u.tally] && l.isUsing(u) {
			uses[u.tally] = true
			census.Links[u.tally]++
			census.Holdups[u.tally] = census.Holdups[u.tally].Plus(holdup)
			census.Demands[u.tally] = census.Demands[u.tally].With(l.demand(u))
		}
	}
	if isAttached && l.feed.subscription != nil {
		census.Subscriptions[l.subscriptionAt(l.far)] = true
	}
	isNamedSender := l.isSender && !l.isAnonymous()
	if isNamedSender && l.far != nil && l.far.usage != nil {
		census.Unsettled[l.far.usage.tally] += l.queue.deliveries
	}
}

// demand returns how a receiver asks for the messages of a usage.
func (l *link) demand(u *usage) (d survey.Demand) {
	switch {
	case l.isSender:
	case u.isBrowsing:
		d.Browsers = 1
	case l.engine.Credit() == 0:
		d = survey.Demand{WithoutCredit: 1, Polls: l.feed.drains}
	}
	if !l.isSender && u.open > 0 {
		d.Holders = []survey.Holder{{Member: l.client.router.Name, Connection: l.client.host.ID()}}
	}
	return d
}

func (l *link) holdup() survey.Holdup {
	h := l.standby.holdup()
	if s := StateOf(l.engine); s.State == problem.LinkMoving {
		h.Moving = s.Reason
		h.IsMoveRefused = s.wait.isRefusal()
	}
	return h
}

// isUsing reports whether the link is still at the usage's broker. For an anonymous sender, that is
// true as long as its next message to the address could go there.
func (l *link) isUsing(u *usage) bool {
	if !l.isAnonymous() {
		return l.far.usage == u
	}
	c := l.client
	x := &l.anonymous
	mayLag := x.view != c.view || x.fallback.isRecent()
	if t := x.targets[u.address]; mayLag && t != nil && t.usage == u {
		return true
	}
	ch, _ := c.choiceFor(c.view, &c.home, new(c.Naming().subjectFor(u.address, true)))
	return ch.hasBroker(u.broker)
}
