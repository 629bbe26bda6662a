package dataplane

import (
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/join"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// When a site's line breaks, its subscribers are still attached there. So each of their links
// leaves a lost route, which has no receiver. A message whose plan has such a route is held,
// without copies, until one of these happens:
//
//	the site attaches the interest again    the message goes to the new link
//	joinWait has passed                     the route is removed, and the message goes on without it
//
// The hub then remembers the subscription, and whether anything else could have accepted its messages.
// That decides whether the subscribers are told of a gap when the site returns (join_gap.go).
//
// A single hub that stops in order stores its sites' subscribers and workers, and begins with lost
// routes for them.

// These bound what the hub remembers of sites that are no longer awaited. The oldest is forgotten first.
const (
	maxRememberedSites     = 10_000
	maxRememberedInterests = 500_000
)

// keepLost leaves a lost route in place of a link whose connection has ended. The caller holds x.mu
// and the lock of c.
func (x *siteSet) keepLost(c *conn, ended *subscription) {
	n := x.node
	isStopping := n.draining.Load()
	switch {
	case ended.Optional, isStopping && n.cluster.membership.Load() != nil:
	case ended.GetsCopies() || isStopping:
		sub := x.addLost(ended.site, ended.Interest)
		sub.hasGap.Store(ended.doubt != noDoubt || ended.site.line.updates.mayOweGap(ended))
		c.editTable(sub.lostRoute(), nil)
	}
}

// addLost makes a subscription without a link. The caller holds x.mu, and adds its route.
func (x *siteSet) addLost(s *site, in interest.Interest) *subscription {
	sub := &subscription{Interest: in, site: s, origin: "link:" + strconv.FormatUint(x.node.nextID.Add(1), 10)}
	x.add(sub)
	x.lost.Store(sub.origin, sub)
	return sub
}

func (sub *subscription) lostRoute() admin.Subscribe {
	return admin.Subscribe{
		Origin: sub.origin, Pattern: sub.Pattern, Address: sub.origin, Pick: sub.Pick, Selector: sub.Selector,
		Note: "site " + sub.site.Name + ", lost",
	}
}

// lostAt returns the subscription of a lost route's address, or nil. It takes no lock.
func (x *siteSet) lostAt(address string) *subscription {
	if !x.hasAny.Load() {
		return nil
	}
	value, _ := x.lost.Load(address)
	sub, _ := value.(*subscription)
	return sub
}

// withdrawLost queues the removal of a lost route, if the subscription still has one. The caller holds x.mu.
func (x *siteSet) withdrawLost(sub *subscription) {
	origin := sub.origin
	if origin == "" {
		return
	}
	sub.origin = ""
	x.node.edits.add(admin.Withdraw{Origin: origin}, func(error) {
		x.lost.Delete(origin)
		x.forgetOrigin(origin)
	})
}

// release handles the end of a site's connection, whose last frame has arrived at heardAt.
func (x *siteSet) release(s *site, hasLeft bool, heardAt int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.stopAwaiting(s)
	s.line = nil
	if hasLeft {
		x.node.log.Info("site left", "site", s.Name)
		x.forget(s)
		return
	}
	if !x.node.draining.Load() {
		x.node.log.Warn("site lost: messages for its subscribers wait", "site", s.Name, "for", joinWait)
	}
	x.beginWait(s, heardAt)
}

// beginWait counts a site as lost. A site that has not finished its return gets no more time. The
// caller holds x.mu.
func (x *siteSet) beginWait(s *site, heardAt int64) {
	s.since = heardAt
	if !x.awaited[s] {
		x.awaited[s] = true
		s.awaitedUntil = heardAt + int64(joinWait)
	}
}

// forget removes a site that has no line. The caller holds x.mu, as for the methods below.
func (x *siteSet) forget(s *site) {
	for _, sub := range s.subscriptions {
		x.remove(sub)
	}
	delete(x.awaited, s)
	delete(x.byProcess, keyOfSite(s.Identity))
}

// endReturn forgets what a site has not attached again, and the lost processes of the same router.
func (x *siteSet) endReturn(s *site) {
	for _, sub := range s.subscriptions {
		if sub.receiver == nil {
			x.remove(sub)
		}
	}
	delete(x.awaited, s)
	x.forgetLostProcesses(s)
	x.node.edits.add(nil, func(error) { // The members hear of the site's routes first.
		x.node.cluster.local.with(func(set *interestSet) { set.AnnounceSite(s.NodeID, s.Login) })
	})
}

// forgetMoved forgets a lost site that has joined another member. Its routes here would hold up the
// messages that it gets there. The caller holds no lock.
func (x *siteSet) forgetMoved(who join.Identity) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.forgetLostProcesses(&site{Identity: who})
}

// forgetLostProcesses forgets the processes of a site's router that have no line. The caller holds x.mu.
func (x *siteSet) forgetLostProcesses(s *site) {
	x.remembered = slices.DeleteFunc(x.remembered, func(other *site) bool {
		if other.line == nil && other.isProcessOf(s) {
			x.forget(other)
		}
		return other.isProcessOf(s)
	})
	for other := range x.awaited {
		if other.line == nil && other.isProcessOf(s) {
			x.forget(other)
		}
	}
}

func (s *site) isProcessOf(other *site) bool {
	return s.NodeID == other.NodeID && s.Login == other.Login
}

// expireLost removes the routes of the sites that have been awaited long enough.
func (x *siteSet) expireLost(at int64) {
	if x.node.draining.Load() { // They are about to be stored.
		return
	}
	countBefore := len(x.remembered)
	for s := range x.awaited {
		if at < s.awaitedUntil {
			continue
		}
		delete(x.awaited, s)
		for _, sub := range s.subscriptions {
			x.expire(sub)
		}
		if x.hasSuccessor(s) {
			x.forget(s)
		} else if !slices.Contains(x.remembered, s) {
			x.remembered = append(x.remembered, s)
		}
	}
	if len(x.remembered) > countBefore {
		x.boundRemembered()
	}
}

// hasSuccessor reports whether a site is lost, and a later process of its router has joined. After a
// power loss, that may come before the hub notices the loss.
func (x *siteSet) hasSuccessor(s *site) bool {
	for _, other := range x.byProcess {
		if s.line == nil && other.line != nil && other.isProcessOf(s) {
			return true
		}
	}
	return false
}

// expire ends the wait for a subscription, unless it has a link again.
func (x *siteSet) expire(sub *subscription) {
	if sub.receiver != nil {
		return
	}
	if !sub.GetsCopies() {
		x.remove(sub)
		return
	}
	x.withdrawLost(sub)
	if _, isLiteral := pattern.LiteralOf(sub.Pattern); !isLiteral {
		sub.hasGap.Store(true)
	}
	x.mark(sub.Pattern)
}

// reviewLost applies a name's answer to a subscription without a link.
func (x *siteSet) reviewLost(sub *subscription, a join.Answer, hasLiveWorker bool) {
	switch {
	case !sub.GetsCopies() && hasLiveWorker: // The jobs need not wait for this worker.
		x.remove(sub)
	case sub.origin == "" && !a.IsSole:
		sub.hasGap.Store(true)
	}
}

func (x *siteSet) boundRemembered() {
	interests := 0
	for _, s := range x.remembered {
		interests += len(s.subscriptions)
	}
	for len(x.remembered) > maxRememberedSites || interests > maxRememberedInterests {
		oldest := x.remembered[0]
		x.remembered = slices.Delete(x.remembered, 0, 1)
		interests -= len(oldest.subscriptions)
		if oldest.line == nil {
			x.forget(oldest)
		}
	}
}

// holdForLostSite holds a message whose plan has lost routes, and reports whether it did. If the
// message cannot wait, their subscribers have a gap. The caller holds the lock.
func (l *inboundLink) holdForLostSite(d *delivery, p *plan) bool {
	isInTime := time.Duration(l.conn.clock()-d.receivedAt) < l.conn.node.options.DeliveryTimeout
	isOfMember := l.kind == memberLink // That member would take a failure for a subscriber that has left, and go on.
	switch {
	case !l.mayHold(d) || d.isUnthrottled() || !(isInTime || l.hasStore || l.kind == sourceLink || isOfMember):
		for _, sub := range p.join.lost {
			if p.hasReceiver() || l.needsNoReceiver(d) || isOfMember {
				sub.hasGap.Store(true)
			}
		}
		return false
	case l.kind == sourceLink:
		l.source().hold(heldMessage{delivery: d, why: heldForReceiver})
	case l.waitsInTurn() || isOfMember:
		l.hold(heldMessage{delivery: d, why: heldForMembers})
	case !d.hasArrived(): // A held stream would close its session's window.
		d.stream.deferUntilWhole()
	default: // The link's other addresses pass.
		d.releaseCredit()
		l.hold(heldMessage{delivery: d, why: heldForSite})
	}
	return true
}

// noteLostRoute makes the plan's messages wait if a required route is a lost one.
func (b *planner) noteLostRoute(t *planTarget) {
	if sub := b.node.sites.lostAt(t.hop.Text); sub != nil && !t.optional {
		b.plan.join.lost = append(b.plan.join.lost, sub)
		b.plan.awaitsJoin = true
	}
}

// store writes the awaited subscriptions to the state directory. The node has stopped, and accepts
// no more messages.
func (x *siteSet) store() {
	n := x.node
	var sites []join.StoredSite
	x.mu.Lock()
	for s := range x.awaited {
		stored := join.StoredSite{Identity: s.Identity}
		for in, sub := range s.subscriptions {
			if sub.origin != "" && !sub.hasGap.Load() {
				stored.Interests = append(stored.Interests, in)
			}
		}
		sites = append(sites, stored)
	}
	for _, s := range x.byProcess { // A program may start another node on the same table.
		x.forget(s)
	}
	x.mu.Unlock()
	if len(sites) == 0 || !n.table.HasState() || n.cluster.membership.Load() != nil {
		return
	}
	slices.SortFunc(sites, func(a, b join.StoredSite) int { return strings.Compare(a.Name, b.Name) })
	if err := n.table.WriteValue(join.StoredValue, join.EncodeSites(sites)); err != nil {
		n.log.Warn("failed to store the sites' subscriptions: their subscribers may be told of a gap", "error", err)
	}
}

// restore adds lost routes for what store has written. It erases the record first, since that holds
// for this start alone.
func (x *siteSet) restore() {
	n := x.node
	data, err := n.table.ReadValue(join.StoredValue)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && len(data) == 0) {
		return
	}
	var sites []join.StoredSite
	if err = errors.Join(err, n.table.WriteValue(join.StoredValue, nil)); err == nil {
		sites, err = join.DecodeSites(data)
	}
	if err != nil {
		n.log.Warn("failed to read the sites' subscriptions: their subscribers may be told of a gap", "error", err)
		return
	}
	x.mu.Lock()
	x.hasAny.Store(true)
	for _, stored := range sites {
		s := x.siteOf(stored.Identity)
		x.beginWait(s, now())
		for _, in := range stored.Interests {
			if s.subscriptions[in] == nil {
				n.edits.add(x.addLost(s, in).lostRoute(), nil)
			}
		}
	}
	x.mu.Unlock()
	n.edits.await()
}
