package linkroute

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A far end is the link that the router attaches at a broker on behalf of a client's link. The table
// may offer several brokers, and the connection to each may not exist yet, so it gets there in steps:
//
//	step                     then set     waits for
//	newFarEnd                link
//	connect                  broker       the connection to open (broker.Opened)
//	attach                   engine       the broker's answer
//	HandleAttach             isAttached
//
// With the candidates A and B, and A down, connect picks A, the dial fails, and handleBrokerGone
// calls connect again for B. A broker that refuses the attach itself ends the far end, and no
// further candidate is tried. farend_gone.go has the ways in which a far end ends, and role.go says
// what it is to its link.

// farEnd is the broker-side link that is paired with a link of the client. It implements
// engine.Relay.
type farEnd struct {
	deliveryEvents
	link *link // nil once the far end is disowned
	// former is the link whose pre-settled messages the broker may still hold. See farEnds.left.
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
	isAttached bool // the broker has accepted the attach; this stays set after the end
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
	isDetaching bool // the router has sent its detach
	// isEndedByBroker is set if the broker has ended the link or its session unasked. The broker may
	// then have ignored the last frames.
	isEndedByBroker bool
	failure         *wire.Error // why the far end has ended
	failedAt        time.Time
	detail          error // details of the failure, shown only to operators

	checks messageChecks

	arriving *delivery // the delivery that the broker has partly sent
	open     int       // number of unfinished deliveries on this far end
	usedAt   time.Time // when the far end was created, or its tally was last flushed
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
	far := &farEnd{link: l, serial: l.client.nextSerial(), isSender: l.isSender, candidates: candidates, usedAt: time.Now()}
	l.ends = append(l.ends, far)
	return far
}

// connectNext connects a new far end, which is to become the link's current one.
func (l *link) connectNext(candidates []destination) *farEnd {
	next := l.newFarEnd(candidates)
	l.farEnds.next = next
	next.connect()
	return next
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
	far.sendAttach(a)
}

// sendAttach attaches the far end on the broker session that mirrors the client's.
func (far *farEnd) sendAttach(a *wire.Attach) {
	l := far.link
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
		isConnected := far.broker != nil && far.broker.conn != nil
		if !far.isDisowned() && isConnected && far.engine == nil {
			far.attach()
		}
	}
}

// isReady reports whether the far end, which may be nil, can become its link's current far end.
func (far *farEnd) isReady() bool {
	return far != nil && far.isAttached
}

// HandleAttach handles the broker's answer to the attach.
func (far *farEnd) HandleAttach(a *wire.Attach) {
	l := far.link
	far.isDown = false
	if far.broker != nil {
		far.broker.noteAnswer()
	}
	// A refusal is passed only to a client that awaits its answer. The broker's detach follows it.
	if far.isDisowned() || (l.isAnswered && l.isRefusal(a)) {
		return
	}
	far.noteAttached(a)
	switch far.role() {
	case standbyEnd, nextStandbyEnd:
		l.standby.handleAnswer(a)
	case firstEnd:
		l.handleAnswer(a)
		if !l.isRefusal(a) && !l.isClosing() {
			l.beginStandby()
		}
	case nextEnd:
		l.checkNext(a)
	}
	l.passAcquiring()
	l.pump()
}

// noteAttached records what the broker's answer shows about the far end and its connection.
func (far *farEnd) noteAttached(a *wire.Attach) {
	c := far.link.client
	far.isAttached = true
	far.broker.hasServed = true
	far.broker.renewal.replaces = nil
	far.presettles = !far.isSender && a.SndSettleMode == wire.SenderSettled
	far.readsQueue = far.readsQueue && !amqp.ReadsInPlace(a.Source)
	far.setChecks()
	// Earlier candidates were unreachable or refused, so this broker becomes the client's home.
	if far.isHome && far.key != c.home.at.key && far.tried > 1 {
		c.home.settleAt(far.key)
		c.markStale()
	}
}
