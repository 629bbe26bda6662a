package linkroute

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// An edit can move a sender from message routes to a link route. Until the broker has attached the
// link, the sender keeps using the message routes that the link route hides. If there are no such
// routes, its messages wait, as they do for any hop that is down.

// hidesRoutes reports whether message routes would match an address if no link route did.
func (v *view) hidesRoutes(address string) bool {
	hidden := v.WithoutLinkRoutesFor(address)
	if _, claim := hidden.LookupLink(address, true); claim == routetable.ClaimMessages {
		return true
	}
	for _, g := range hidden.LookupUncached(nil, address, nil) { // These are receivers and fallback routes.
		if slices.ContainsFunc(g.Matches, func(m routetable.Match) bool { return !m.Route.Optional }) {
			return true
		}
	}
	return false
}

// lacksRoutes reports whether a sender is still served by the message routes although none of them
// matches its address.
func (l *link) lacksRoutes() bool {
	isToLeave := l.move.isWanted() || l.move.hasFailedAdoption() // The move then has yet to begin.
	return isToLeave && l.far.isSelf() && !l.isAnonymous() && !l.client.view.hidesRoutes(l.far.address)
}

// awaitsBroker reports whether a sender has queued messages that only its new broker can accept.
// Its move then continues even if the client has ended the link.
func (l *link) awaitsBroker() bool {
	return !l.queue.isEmpty() && l.detaches.toClient == nil && l.lacksRoutes()
}

// awaitBroker lets the message that p begins wait, and releases it after the delivery timeout. If the
// router has closed the client, an unsettled message ends at once: the client will send it again.
func (l *link) awaitBroker(p *part) {
	const why = "its new broker has not attached the link"
	if p.delivery.isInDoubt && l.client.farewell.isDue() {
		p.delivery.discard(why, nil)
		return
	}
	since := cmp.Or(p.queuedAt, time.Now())
	if since.Before(l.move.lostBrokerAt) {
		since = l.move.lostBrokerAt
	}
	deadline := since.Add(l.client.router.DeliveryTimeout)
	l.client.wakeAt(deadline)
	if !isPast(deadline) {
		return
	}
	if p.delivery.incoming == nil {
		l.client.warnOfDrop(why)
	}
	failure := &wire.State{Kind: wire.Released}
	if l.client.host.RejectsFailures(l.asked.Source) {
		failure = deadletter.AsRejection(wire.Released, &wire.Error{Description: why})
	}
	p.delivery.discard(why, failure.Append(nil))
}

// NoteChange records which routes became link routes in a table change. It may be called under any
// lock.
func (r *Router) NoteChange(c routetable.Change) {
	r.claimed.mu.Lock()
	defer r.claimed.mu.Unlock()
	if !r.Table.Snapshot().HasLinkRoutes() {
		r.claimed.at = nil
		return
	}
	lists := c.Lists()
	wasLink := map[uint64]bool{}
	for route := range lists.Before.All() {
		wasLink[route.ID] = route.Mode.Passes(true)
	}
	if r.claimed.at == nil {
		r.claimed.at = map[uint64]uint64{}
	}
	for _, list := range []routetable.RouteList{lists.Added, lists.Updated} {
		for route := range list.All() {
			if route.Mode.Passes(true) && !wasLink[route.ID] {
				r.claimed.at[route.ID] = c.Revision
			}
		}
	}
	oldest := map[string]uint64{} // The other link routes of a pattern continue the claim of a removed one.
	for route := range lists.Removed.All() {
		if since, isListed := oldest[route.Pattern]; route.Mode.Passes(true) && (!isListed || r.claimed.at[route.ID] < since) {
			oldest[route.Pattern] = r.claimed.at[route.ID]
		}
		delete(r.claimed.at, route.ID)
	}
	for pattern, since := range oldest {
		heirs, _ := r.Table.Snapshot().RowsOf(pattern, math.MaxInt)
		for _, heir := range heirs {
			if r.claimed.at[heir.ID] > since {
				r.claimed.at[heir.ID] = since
			}
		}
	}
}

// claimTimes records the revision at which each route became a link route. It omits routes that
// were link routes when the router started.
type claimTimes struct {
	mu sync.Mutex        // guards at; no other lock is acquired while it is held
	at map[uint64]uint64 // keyed by route id
}

// predatesClaim reports whether the node served an anonymous sender before link routes claimed an
// address.
func (l *link) predatesClaim(address string) bool {
	view := l.client.view
	winner, _ := view.LookupLink(address, true)
	x := &l.client.router.claimed
	x.mu.Lock()
	defer x.mu.Unlock()
	isOlder := func(m routetable.Match) bool { return x.at[m.Route.ID] <= l.anonymous.attachedAt }
	if len(winner.Matches) == 0 || slices.ContainsFunc(winner.Matches, isOlder) {
		return false
	}
	// The new route may have taken the address from an older link route with a wider pattern.
	isOther := func(pattern string) bool { return pattern != winner.Matches[0].Route.Pattern }
	former, claim := view.LookupLinkAmong(address, true, isOther)
	return claim != routetable.ClaimLink || !slices.ContainsFunc(former.Matches, isOlder)
}
