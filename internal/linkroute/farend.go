package linkroute

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// farEnd is the broker-side link that is paired with a link of the client. It implements
// engine.Relay.
type farEnd struct {
	deliveryEvents
	link *link // nil once the link no longer uses this far end
	// former is the link whose pre-settled messages the broker may still hold. See link.left.
	former *link
	placement
	candidates []destination // tried in order until a broker is reachable
	tried      int
	serial     uint64 // determines the order of attaches

	broker  *broker        // nil once the far end has ended
	remote  string         // the address as it was sent to the broker
	session *brokerSession // nil until the broker is connected
	engine  *engine.Link   // nil until the broker is connected

	isSender   bool // the client is the sender
	isAttached bool // the broker has accepted the attach
	isShared   bool // the link is anonymous, and serves the addresses of one route; see sharedEnd
	// readsQueue is set if the source is declared to be a queue and the broker's answer does not
	// contradict that.
	readsQueue bool
	// presettles is set if the far end has carried a pre-settled delivery, or if its broker sends
	// only pre-settled deliveries.
	presettles bool
	// isDown is set if the broker connection was lost, or if a candidate was unreachable and no
	// other has answered.
	isDown      bool
	isDetaching bool        // the router has sent its detach
	failure     *wire.Error // why the far end has ended
	failedAt    time.Time
	detail      error // details of the failure, shown only to operators

	checks messageChecks

	arriving *delivery // the delivery that the broker has partly sent
	open     int       // number of unfinished deliveries on this far end
	usedAt   time.Time // when the tally was last updated
	chosenBy *view     // the latest table that routed an anonymous sender's message here

	counter Counter // the route's counter; nil for the router itself
	hop     *hopState
	// usage holds the survey counters. For an anonymous sender, it belongs to the latest message's
	// address. It may be nil.
	usage     *usage
	tally     admin.RowCounters
	outcomes  outcomeTally
	sent      uint64 // number of messages carried
	isTallied bool   // the far end is in Client.tallied
}

// newFarEnd returns a far end that is not connected yet.
func (l *link) newFarEnd(candidates []destination) *farEnd {
	l.client.serial++
	far := &farEnd{link: l, serial: l.client.serial, isSender: l.isSender, candidates: candidates, usedAt: time.Now()}
	l.ends = append(l.ends, far)
	return far
}

// connect attaches the far end at its next candidate.
func (far *farEnd) connect() {
	c := far.link.client
	far.session = nil
	far.engine = nil
	far.setPlacement(placeAt(far.candidates, far.tried))
	far.tried++
	b := far.keptBroker()
	if b == nil {
		var err *wire.Error
		b, err = c.brokerFor(&far.destination, far.tried < len(far.candidates))
		if err != nil {
			far.isDown = false
			far.finish(err)
			return
		}
	}
	far.broker = b
	far.hop = b.hop
	b.ends.Put(far, struct{}{})
	if b.hop != nil {
		b.hop.links.Add(1)
	}
	if b.conn != nil {
		far.attach()
	}
}

func (far *farEnd) setPlacement(p placement) {
	c := far.link.client
	c.flushTallies()
	far.placement = p
	far.counter = nil
	if p.route != nil {
		far.counter = c.router.Node.Counter(p.route)
	}
}

// attach sends the client's attach to the broker, with the translated address.
func (far *farEnd) attach() {
	l := far.link
	conn := far.broker.conn.Engine
	if !conn.IsOpen() || conn.Remote().IsRefusal() { // handleBrokerGone follows.
		return
	}
	if !far.claimHandle() {
		l.client.waitingEnds = append(l.client.waitingEnds, far)
		return
	}
	if server := far.broker.server; server != nil {
		far.outcomes.service = server.service
	}
	a := far.translate()
	far.readsQueue = !l.isSender && a.Source != nil && amqp.NamesQueue(a.Source)
	if l.isAnswered { // The unsettled map refers to another broker's deliveries.
		a.Unsettled = nil
		a.IncompleteUnsettled = false
	}
	if far.isNameTaken(a) {
		if l.isDurable() { // A different name would create a different subscription.
			l.client.waitingEnds = append(l.client.waitingEnds, far)
			return
		}
		a.Name = l.client.freeName(far.broker, stemOf(a), a.Role)
	}
	var refusal *wire.Error
	far.session, refusal = l.session.at(far.broker)
	if refusal != nil {
		far.finish(refusal)
		return
	}
	var err error
	far.engine, err = far.session.engine.AttachRelayed(a, far)
	if err != nil {
		far.finish(errorOf(err))
	} else if !l.isAnswered { // The client's flows follow its attach, as they would at the broker.
		l.updateCredit()
	}
}

// attachWaiting tries again for each far end that has waited for a handle, and for each durable
// subscription whose previous link was still attached.
func (c *Client) attachWaiting() {
	waiting := c.waitingEnds
	c.waitingEnds = nil
	for _, far := range waiting {
		if far.link != nil && far.broker != nil && far.broker.conn != nil && far.engine == nil {
			far.attach()
		}
	}
}

// isMove reports whether the far end is meant to replace its link's current far end.
func (far *farEnd) isMove() bool { return far == far.link.next && far.link.far != nil }

// isWorking reports whether the far end carries its link's messages, or will carry them as the
// link's first far end.
func (far *farEnd) isWorking() bool { return !far.isDetaching && !far.isMove() && !far.isStandby() }

// isReady reports whether the far end, which may be nil, can become its link's current far end.
func (far *farEnd) isReady() bool {
	return far != nil && far.isAttached
}

// isNameTaken reports whether the router's own doing would make an attach collide with another
// link. If the client itself uses a name in several sessions, the broker is to see that.
//
// Some brokers scope names to the container, so the session's other connections to the broker count
// too (AMQP 1.0 part 2, 2.6.1). A durable subscription must keep its name, so only its own
// connection is checked.
func (far *farEnd) isNameTaken(a *wire.Attach) bool {
	l := far.link
	if bs := l.session.far.Get(far.broker); bs != nil && l.isAnswered && bs.detaching.Get(a.Name) != nil {
		return true
	}
	for b, bs := range l.session.far.All {
		sharesNames := b == far.broker || (b.Key == far.broker.Key && !l.isDurable())
		if sharesNames && bs.engine.HasLink(a.Name, a.Role) {
			return true
		}
	}
	return l.isDurable() && far.broker.hasLeavingReceiver(a.Name)
}

// hasLeavingReceiver reports whether a receiver with the name is still attached, although its client
// has given it up. An attach in another session must not overtake its end.
func (b *broker) hasLeavingReceiver(name string) bool {
	if !b.conn.Engine.HasLink(name, wire.RoleReceiver) {
		return false
	}
	for far := range b.ends.All {
		hasName := !far.isSender && far.engine != nil && far.engine.Name() == name
		if hasName && (far.link == nil || far.link.isClosing()) {
			return true
		}
	}
	return false
}

// stemOf returns the prefix for an alternative link name. For a shared subscription, the part of
// the name before "|" is preserved.
func stemOf(a *wire.Attach) string {
	if a.Role == wire.RoleReceiver && a.Source != nil && slices.Contains(a.Source.Capabilities, "shared") && !strings.Contains(a.Name, "|") {
		return a.Name + "|"
	}
	return a.Name
}

// freeName returns a link name that the broker has not seen. Reusing a name would steal the link
// that has it, and some brokers consider a name in use until they have answered its detach.
func (c *Client) freeName(b *broker, stem string, role wire.Role) string {
	for {
		c.serial++
		if name := fmt.Sprintf("%s/%d", stem, c.serial); !b.conn.Engine.HasLink(name, role) {
			return name
		}
	}
}

// withAddress returns a copy of an attach with address set in the broker's terminus. An empty
// address leaves the terminus unchanged.
func withAddress(a *wire.Attach, isSender bool, address string) *wire.Attach {
	copied := *a
	switch {
	case address == "":
	case isSender:
		copied.Target = new(*cmp.Or(a.Target, &wire.Target{}))
		copied.Target.Address = address
	default:
		copied.Source = new(*cmp.Or(a.Source, &wire.Source{}))
		copied.Source.Address = address
	}
	return &copied
}

// isRefusal reports whether a broker's attach announces a detach (AMQP 1.0 part 2, 2.6.3).
func (l *link) isRefusal(a *wire.Attach) bool {
	if l.isSender {
		return a.Target == nil && l.asked.Target != nil
	}
	return a.Source == nil
}

// HandleAttach handles the broker's answer to the attach.
func (far *farEnd) HandleAttach(a *wire.Attach) {
	l := far.link
	far.isDown = false
	if far.broker != nil {
		far.broker.noteAnswer()
	}
	if l == nil || (l.isAnswered && l.isRefusal(a)) {
		return
	}
	far.isAttached = true
	far.broker.hasServed = true
	far.broker.renewal.replaces = nil
	far.presettles = !l.isSender && a.SndSettleMode == wire.SenderSettled
	far.readsQueue = far.readsQueue && !amqp.ReadsInPlace(a.Source)
	far.setChecks()
	// Earlier candidates were unreachable or refused.
	if far.isHome && far.key != l.client.home.at.key && far.tried > 1 {
		l.client.home.settleAt(far.key)
		l.client.isStale = true
	}
	switch {
	case far.isStandby():
		l.standby.handleAnswer(a)
	case far != l.next:
	case l.far == nil:
		l.handleAnswer(a)
		if !l.isRefusal(a) && !l.isClosing() {
			l.beginStandby()
		}
	default:
		l.checkNext(a)
	}
	l.passAcquiring()
	l.pump()
}

// HandleDetach handles the broker's detach, or its answer to the router's detach.
func (far *farEnd) HandleDetach(d *wire.Detach) {
	if l := far.link; l != nil && far == l.far {
		l.handleBrokerDetach(&wire.Detach{Closed: d.Closed, Error: withoutHost(d.Error)})
		return
	}
	if !far.isDetaching {
		far.failure = cmp.Or(withoutHost(d.Error), newError(wire.CondDetachForced, "the broker has detached the link"))
		far.finish(far.failure)
	}
	far.engine.SendDetach(d.Closed, nil)
}

// Dropped is called when the link at the broker is gone. If the connection has ended,
// handleBrokerGone follows.
func (far *farEnd) Dropped(err error) {
	if far.broker != nil && far.broker.conn.Engine.IsOpen() {
		far.finish(cmp.Or(far.session.endError, errorOf(err), newError(wire.CondDetachForced, "the broker has ended the link")))
	}
}

// handleBrokerGone handles the end of the broker connection. If the far end was not attached yet,
// it tries the next address or candidate. If the connection was meant to replace one that is still in
// use, a new link is attached on that older connection.
func (far *farEnd) handleBrokerGone(cause error) {
	b := far.broker
	far.detail = cause
	switch {
	case far.link == nil || far.isAttached || far.isDetaching:
		far.isDown = b.isUnreachable
		far.finish(b.failure)
	case b.hasPredecessor() && far.isMove() && far.link.move.isRenewal:
		far.finish(nil)
	case b.hasPredecessor(), b.refusals.next != nil:
		far.tried--
		far.leaveBroker()
		far.connect()
	case !b.mayBeSkipped():
		far.isDown = false
		far.finish(b.failure)
	case far.tried < len(far.candidates):
		far.isDown = far.isDown || b.isUnreachable
		far.leaveBroker()
		far.connect()
	default:
		far.isDown = far.isDown || b.isUnreachable
		far.finish(b.failure)
	}
}

func (far *farEnd) leaveBroker() {
	if b := far.broker; b != nil {
		b.ends.Delete(far)
		if far.engine != nil && far.session.detaching.Get(far.engine.Name()) == far {
			far.session.detaching.Delete(far.engine.Name())
		}
		far.broker = nil
		if b.hop != nil {
			b.hop.links.Add(-1)
		}
	}
}

// finish ends the far end and notifies its link.
func (far *farEnd) finish(why *wire.Error) {
	far.leaveBroker()
	if l := far.former; l != nil {
		l.left = slices.DeleteFunc(l.left, func(x *farEnd) bool { return x == far })
		far.former = nil
		defer l.pump()
	}
	if l := far.link; l != nil {
		wasVital := far.isVital()
		far.failure = why
		far.failedAt = time.Now()
		far.disown()
		l.handleEndGone(far, wasVital)
	}
}

func (far *farEnd) disown() {
	l := far.link
	l.ends = slices.DeleteFunc(l.ends, func(x *farEnd) bool { return x == far })
	far.link = nil
}

// isVital reports whether the client's link cannot go on without the far end. A broker may end a
// shared far end for one message's address, and drop the pre-settled messages to the others.
func (far *farEnd) isVital() bool {
	l := far.link
	return l != nil && !far.isDetaching && (far == l.main() || far.open > 0 || (far.isShared && far.presettles))
}

// detach detaches the far end at the broker. Its deliveries continue until the broker has answered.
func (far *farEnd) detach(closed bool, e *wire.Error) {
	if far.isDetaching {
		return
	}
	far.noteLeaving()
	far.surveyDetach(closed)
	far.isDetaching = true
	if far.engine != nil && !far.engine.Gone() {
		if far.broker != nil {
			far.session.detaching.Put(far.engine.Name(), far)
		}
		far.engine.SendDetach(closed, e)
	} else if far.engine == nil || far.broker == nil {
		far.finish(nil)
	}
}

// abandon detaches a far end and does not notify its link of the answer.
func (far *farEnd) abandon() {
	if far.link != nil {
		far.noteLeaving()
		far.disown()
		far.detach(true, nil)
	}
}

// noteLeaving records a far end that is about to be detached, if the sender's later messages could
// overtake the messages that it has carried.
func (far *farEnd) noteLeaving() {
	l := far.link
	mayBeOvertaken := l != nil && l.isSender && far.presettles
	if mayBeOvertaken && far.broker != nil && far.former == nil {
		l.left = append(l.left, far)
		far.former = l
	}
}

// mayOvertake reports whether a message on far could overtake a message that an earlier far end has
// carried.
func (l *link) mayOvertake(far *farEnd) bool {
	return !l.session.unit.move.sendersRetireBy.IsZero() || slices.ContainsFunc(l.left, func(x *farEnd) bool {
		return x.key == far.key && (x.address == far.address || x.address == "" || far.address == "")
	})
}
