package dataplane

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// A route to a router that has routed the message by the same name is an echo, and leads nowhere:
//
//	hub     NEWS --> amqp://west
//	west    * --> amqp://hub ; fallback       its receiver of NEWS restarts
//
// West makes no copy for the hub, so the message has no receiver there, and waits. Had the receiver been
// attached, beside a route NEWS --> amqp://hub, it alone would have got the message.
//
// A message that was sent at west leaves by the fallback, which serves nobody. The hub's route back to west is then no
// echo, so the message fares like one that was sent at the hub. Back at west, it takes neither a fallback nor an optional
// route again. The hub's fallbacks and optional routes do not lead back to west, and neither does any route of a
// pre-settled message.
//
// The message's marks (loop.go) show most echoes, and the message then gets a plan without those hops. They
// do not if the hop's node id is not known yet, or if the hop chooses between two names. Such a copy bounces,
// and its message goes on without that hop, so it bounces at most once at each.

// excusedKey is the delivery annotation of a copy that need not wait for a receiver if it only leads back.
const excusedKey = "x-opt-fingerpost-excused"

// maxLearnedIDs bounds the members of a hop's cluster that are remembered.
const maxLearnedIDs = 64

// dialledHop is a hop of a plan, which may be a router.
type dialledHop struct {
	hop  *routetable.Hop
	peer *peer
}

// echoCache is a link's latest plan without echoes.
type echoCache struct {
	plan    *plan
	omitted omissions
	address string
}

// withoutEchoes returns the plan that a message from another router has in place of p. The caller holds the lock.
func (l *inboundLink) withoutEchoes(d *delivery, p *plan) *plan {
	var echoes, unserved [4]string
	omitted := omissions{p.skipsOptional, p.hasFallback && l.isBackFromFallback(d, p), echoes[:0], unserved[:0]}
	for _, to := range p.dialledHops {
		isEcho := d.hasBounced(to.hop) || d.hasPassed(to, routedPass)
		switch {
		case (isEcho || d.avoidsFallbackPasses(p) || p.onlyMirrorsTo(to.hop)) && d.hasPassed(to, fallbackPass):
			omitted.unserved = append(omitted.unserved, to.hop.Key)
		case isEcho:
			omitted.echoes = append(omitted.echoes, to.hop.Key)
		case !p.hasOwnReceivers && (l.handBack.takesBack || to.peer.mayBeUnknown()):
			l.plans.mayFollowReceiver = true // See isAwaitedHere.
		}
	}
	omitsRoutes := omitted.skipsFallbacks || len(omitted.echoes) > 0 || len(omitted.unserved) > 0
	if !omitsRoutes || p.hidden != nil || d.extras().durable.plan != nil || d.isCarried() {
		return p
	}
	if l.isEcho(d, p) {
		return p // The message is an echo itself, and bounces.
	}
	c := l.conn
	to, hasTo := d.lookupName()
	x := l.plans.echo
	if x != nil && x.plan.whole == p && x.omitted.equals(&omitted) && (x.plan.anyName || x.address == string(to)) {
		return x.plan
	}
	x = &echoCache{omitted: omitted.clone(), address: string(to)}
	inquiry := c.inquire(c.node.table.Snapshot(), &d.Message)
	x.plan, _ = c.node.plans.planRoutes(inquiry, l, x.address, hasTo, x.omitted)
	x.plan.whole = p
	l.plans.echo = x
	return x.plan
}

// isEcho reports whether this router has routed the message by the address of the plan before.
func (l *inboundLink) isEcho(d *delivery, p *plan) bool {
	return d.extras().loop.returned && l.wasRouted(&d.Message, l.routedName(d, p))
}

// routedName returns the address of the plan, or the message's if no route has matched.
func (l *inboundLink) routedName(d *delivery, p *plan) string {
	return cmp.Or(p.addressOf(&d.Message), view(l.wholeAddress(d)))
}

func (d *delivery) hasBounced(hop *routetable.Hop) bool {
	h := d.extras().pull.history
	return h != nil && slices.Contains(h.bounced, hop.Key)
}

// onlyMirrorsTo reports whether all routes of the plan to a dialled hop are optional.
func (p *plan) onlyMirrorsTo(hop *routetable.Hop) bool {
	return p.hasOptional && !p.hasQueue(func(t *planTarget) bool { return !t.optional && t.hop.Key == hop.Key })
}

// isEchoAt reports whether a hop of the plan p gets no copy, since the message has been there.
func (d *delivery) isEchoAt(to dialledHop, p *plan) bool {
	return d.hasPassed(to, routedPass) || (d.avoidsFallbackPasses(p) && d.hasPassed(to, fallbackPass))
}

// avoidsFallbackPasses reports whether the message does not return to a router that it has left by a fallback. A
// pre-settled message would be dropped there, although another route of a failover or a split has a receiver.
func (d *delivery) avoidsFallbackPasses(p *plan) bool { return p.isFallback || d.Settled }

// hasPassed reports whether a hop has had the message, by the name under which it would arrive there.
func (d *delivery) hasPassed(to dialledHop, kind passKind) bool {
	ids := to.peer.nodeIDs.Load()
	if ids == nil || d.namesake(to.peer) != nil {
		return false
	}
	return slices.ContainsFunc(*ids, func(id string) bool {
		if !bytes.Contains(d.annotationSections(), bytesOf(id)) { // This test is much cheaper.
			return false
		}
		name := cmp.Or(to.hop.Name, d.nameAtBareHost())
		return d.hasMark(id, nil, name, kind) && (len(*ids) == 1 || d.conn.node.cluster.isShared(name))
	})
}

// nameAtBareHost returns the name by which a router that has had the message routes it, if the route gives none. A
// target that has decided here is the target of the copy's link, and decides there too.
func (d *delivery) nameAtBareHost() string {
	if x := &d.extras().naming; x.onward != "" && !x.byTarget {
		return x.onward
	}
	return view(d.link.wholeAddress(d))
}

// mayBeUnknown reports whether the peer has never answered, or is being dialled again. It may then turn out to be
// any router.
func (p *peer) mayBeUnknown() bool { return !p.hasOpened.Load() || (!p.up.Load() && !p.down.Load()) }

// noteNodeID records the id with which the peer has answered a dial. The caller holds the lock.
func (p *peer) noteNodeID(id string) {
	switch ids := p.nodeIDs.Load(); {
	case id == "":
		p.nodeIDs.Store(nil)
	case ids == nil || !slices.Contains(*ids, id):
		p.nodeIDs.Store(&[]string{id})
		p.stopEchoes()
		p.node.sites.reviewAfter(p.node.sites.markDialledSites)
	}
}

// stopEchoes ends the queued copies that the peer's new id shows to be echoes. Behind other copies they could wait
// for credit that depends on their own messages. The caller holds the lock.
func (p *peer) stopEchoes() {
	for _, q := range p.allQueues() {
		if q.waiting.count == 0 || p.neighbour != nil {
			continue
		}
		for _, c := range q.removeIf(nil, func(c *Copy) bool { return c.delivery.annotated && q.wouldLoop(c) }) {
			c.end(cause.LoopAhead, p.echoState())
			p.conn.deferSettle(c)
		}
	}
}

// echoState returns the state of a copy that is stopped before it reaches the peer. It names the peer, as the peer's
// own rejection would, so that an earlier router does not take the loop for an echo of its own. The caller holds the lock.
func (p *peer) echoState() *wire.State {
	if p.neighbour != nil {
		return nil
	}
	return cause.Echo{Router: p.nodeID, Member: p.nodeID}.Rejection(cause.LoopAhead.Rule().State.Error.Description)
}

// readEcho returns the cause of a copy that a dialled router has rejected as a loop, and learns the members of that
// router's cluster. A loop that a later router has found is a failure. The caller holds the lock.
func (q *sendQueue) readEcho(c *Copy, state *wire.State) cause.Cause {
	if namesake := c.delivery.namesake(q.peer); namesake != nil {
		q.node.noteSameID(q.peer.router.Load(), namesake)
		return cause.NoRouteAhead
	}
	echo, ok := cause.EchoOf(state)
	ids := q.peer.nodeIDs.Load()
	switch {
	case ids == nil, c.isExcused():
	case !ok && !q.peer.isHop(): // Neighbours and members do not say who has found a loop.
	case echo.Router != q.peer.nodeID:
		return cause.NoRouteAhead
	case !slices.Contains(*ids, echo.Member) && len(*ids) < maxLearnedIDs && len(echo.Member) == nodeIDLen:
		q.peer.nodeIDs.Store(new(append(slices.Clone(*ids), echo.Member)))
	}
	return cause.LoopAhead
}

// isBounce reports whether a copy that was stopped as a loop is no failure: its message is routed again, or nobody
// awaits the copy. Any other such copy is left out of the outcome. The caller holds the lock of the sender's connection.
func (c *Copy) isBounce() bool {
	d := c.delivery
	switch {
	case !c.isDialled(), c.queue.peer.neighbour != nil:
		return false
	case d.Settled, !c.counts():
		return true
	}
	isReadable := d.stream == nil || (c.isWhole() && d.isOnlyRequired(c))
	canBeRoutedAgain := d.followsTable() && d.link.rules().hasLetters && isReadable && d.senderWaits()
	isDecidedByOthers := c.isExcused() && !d.isOnlyRequired(c)
	return canBeRoutedAgain && !isDecidedByOthers && !d.hasBounced(c.Hop())
}

// leaveOutBounces spares a message a new lookup if that would only leave out the hops at which it has bounced. A
// subscriber that has restarted meanwhile would get it twice. The caller holds the lock.
func (d *delivery) leaveOutBounces() {
	hasOtherCopy := false
	for c := range d.countedCopies {
		hasOtherCopy = hasOtherCopy || (c.cause != cause.Bounced && c.cause != cause.LoopAhead)
	}
	for c := range d.countedCopies {
		t := c.plannedTarget()
		if hasOtherCopy && c.cause == cause.Bounced && !t.inPickOneGroup && len(t.names) == 0 {
			c.end(cause.LoopAhead, nil)
		}
	}
}

// isExcused reports whether the copy does not count if it only leads back. Without that, a site with the route
// * --> amqp://hub could not send to its own receivers. Any holder of the copy may call it.
func (c *Copy) isExcused() bool {
	p := c.plan()
	if !p.hasDefaultHop || !c.plannedTarget().isDefaultHop || c.extras().servesNamedRoute {
		return false
	}
	d := c.delivery
	entersHere := d.link != nil && !d.link.handBack.readsReasons
	isDeclined := cmp.Or(c.outlook().plan, p).hasOwnSelectors // Its receiver may have attached while it waited.
	return p.excuses(c.plannedTarget(), isDeclined && entersHere, d.extras().loop.isExcused && p.whole == nil)
}

// excuses is Copy.isExcused for a default hop of the plan. isDeclined says that the message enters here, where a selector
// may have declined it. wasExcused says that the previous router has excused it, and that the plan leaves out no echo.
func (p *plan) excuses(t *planTarget, isDeclined, wasExcused bool) bool {
	// The excuse goes round a ring, but a router that fans out means each of its routes.
	isPassedOn := wasExcused && !p.fansOut()
	if t.standsInForName { // The receivers here are those of other names.
		return isPassedOn
	}
	return p.hasOwnReceivers || isDeclined || isPassedOn
}

// needsNoCopy reports whether a message only leads back, and receivers have taken it: here before a bounce, or at the
// router that has excused its copy.
func (d *delivery) needsNoCopy(p *plan) bool {
	return p.problem.echo != "" && p.problem.unmatchedName == "" && (d.wasTakenHere() || d.extras().loop.isExcused)
}

func (d *delivery) wasTakenHere() bool {
	earlier := d.extras().pull.history
	return earlier != nil && earlier.taken && !earlier.owed
}

// endExcused ends a message for which needsNoCopy holds. The caller holds the lock.
func (l *inboundLink) endExcused(d *delivery, p *plan) {
	if d.wasTakenHere() || d.Settled {
		d.accept()
	} else {
		d.giveUp(cause.Loop, outcomeOf(cause.Loop, cause.Rejection(cause.CondLoop, l.noRouteText(d, p))))
	}
}
