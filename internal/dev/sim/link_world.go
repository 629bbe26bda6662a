package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// linkWorld is the part of a run that simulates link routes. Unlike the peers of other scenarios,
// its peers see individual frames, tags and transactions, so it has its own peers, history and
// checker. It shares the world's clock, network and nodes.
type linkWorld struct {
	*world
	gateways  []*gateway
	stores    []*store
	apps      []*app
	lagging   []*laggingConn
	edits     int           // counts the listings of all nodes
	editedAt  time.Duration // the time of the latest listing
	workedAt  time.Duration // the latest instant in which the peers have worked
	isHurried bool          // the last step is over, and no peer is slow any more
	calmAt    time.Duration // a minute after the last step

	parcels  []*parcel
	handouts map[string]*handout // keyed by tag
	visits   []*visit
	appLinks []*appLink
	txns     []*appTxn
	sessions []*appSession
}

// linkVerbs is the language of these scenarios. They also use wait, drain, renew, kill, cut and silence.
func linkVerbs() map[string]verb {
	const consumerOptions = "credit delay drain declared"
	return map[string]verb{
		// Who takes part.
		"gateway": {"NODE", "home memory frame", inLinks((*linkWorld).addGateway)},
		"store":   {"BROKER", "credit delay gap frame window lag no-transactions no-echo", inLinks((*linkWorld).addStore)},
		"app":     {"APP NODE", "frame window lag", inLinks((*linkWorld).addApp)},
		"produce": {"TASK APP", "session target eager", inLinks((*linkWorld).addProducer)},
		"consume": {"TASK APP ADDRESS", consumerOptions + " session settled second hoard release reject durable dynamic stream", inLinks((*linkWorld).addConsumer)},
		"bridge":  {"TASK APP ADDRESS", consumerOptions + " session target", inLinks((*linkWorld).addBridge)},
		"listen":  {"TASK APP", consumerOptions + " from target to batch linger rollback lazy pipelined answer-first late apart", inLinks((*linkWorld).addListener)},

		// Messages.
		"publish": {"TASK", "n to size settled every gap abort then", on((*task).publish)},
		"stock":   {"BROKER QUEUE", "n size every", on((*store).stock)},

		// Edits.
		"edit":     {"NODE HOW PATTERN ADDRESSES", "mode pick", on((*node).edit)},
		"rollback": {"NODE", "back", on((*node).rollBack)},

		// What clients and brokers end, and faults.
		"dismiss": {"NODE", "spread grace", inLinks((*linkWorld).dismiss)},
		"quit":    {"TASK WHAT", "", on(func(t *task, s Step) { t.quit(s[2]) })},
		"suspend": {"TASK", "", on((*task).suspend)},
		"halt":    {"TASK", "for", on((*task).halt)},
		"starve":  {"BROKER", "revoke drain for", on((*store).starve)},
		"shut":    {"BROKER", "for", on((*store).shut)},
		"deny":    {"BROKER", "for", on((*store).deny)},
		"decline": {"BROKER HOW", "n", on((*store).decline)},
		"veto":    {"BROKER WHAT", "n", on((*store).veto)},
		"expel":   {"BROKER WHAT", "nth", on((*store).expel)},
	}
}

// inLinks turns the run into a link route scenario.
func inLinks(do func(*linkWorld, Step)) func(*world, Step) {
	return func(w *world, s Step) {
		if w.links == nil {
			w.links = &linkWorld{world: w, calmAt: never, handouts: map[string]*handout{}}
		}
		do(w.links, s)
	}
}

// now is the world's time, plus a nanosecond for each edit so far. Every event within one instant
// is therefore either before or after an edit, and a table that has ended cannot justify later
// events.
func (w *linkWorld) now() time.Duration { return w.world.now() + time.Duration(w.edits) }

// work lets the peers act on what they have seen, and reports whether a lagging connection has moved bytes.
func (w *linkWorld) work() (moved bool) {
	for _, g := range w.gateways {
		w.noteTable(g)
		w.checkMemory(g)
	}
	for _, b := range w.stores {
		for _, c := range b.conns {
			c.noteExpiry()
		}
	}
	if instant := w.world.now(); instant > w.workedAt {
		w.workedAt = instant
		w.noteMoves()
	}
	for _, b := range w.stores {
		b.work()
	}
	for _, a := range w.apps {
		a.work()
	}
	for _, c := range w.lagging {
		moved = c.pump(w) || moved
	}
	w.lagging = slices.DeleteFunc(w.lagging, func(c *laggingConn) bool { return c.ended })
	return moved
}

// laggingConn reads and writes in turns that are some time apart, so that frames cross on their way.
type laggingConn struct {
	*conn
	lag  time.Duration
	turn pause
}

// connect returns the connection of a peer whose options may have "frame", "window" and "lag".
func (w *linkWorld) connect(s *socket, options Step, config engine.Config, h engine.Handler) *conn {
	config.MaxFrameSize = uint32(options.number("frame", 0))
	config.Window = uint32(options.number("window", 0))
	c := w.newConn(s, config, h)
	if options.has("lag") {
		w.conns = w.conns[:len(w.conns)-1]
		w.lagging = append(w.lagging, &laggingConn{conn: c, lag: options.duration("lag", 0)})
	}
	return c
}

func (c *laggingConn) pump(w *linkWorld) (moved bool) {
	for i := 0; i < socketBuffer>>13 && c.turn.isOver(w) && c.conn.pump(); i++ {
		moved = true
	}
	if moved {
		c.turn.begin(w, w.slowness(c.lag))
	}
	return moved
}

// pause is a period in which a peer does nothing. The zero value has already ended.
type pause struct{ until time.Duration }

// begin starts a pause, and wakes the peers at its end.
func (p *pause) begin(w *linkWorld, d time.Duration) {
	p.until = w.now() + d
	if d > 0 {
		w.after(d, func() {})
	}
}

func (p *pause) isOver(w *linkWorld) bool { return w.now() >= p.until }

// slowness returns how long a peer actually takes for a delay of d in its scenario.
func (w *linkWorld) slowness(d time.Duration) time.Duration {
	if w.isHurried {
		return min(d, time.Millisecond)
	}
	return d
}

// finish ends the faults, lets a minute pass, probes every link, and checks the promises.
func (w *linkWorld) finish() {
	w.wait(time.Millisecond)
	w.log("> the faults end")
	for _, undo := range w.undos {
		undo()
	}
	for _, g := range w.gateways {
		g.undrain()
	}
	w.isHurried = true
	w.wait(time.Minute)
	w.calmAt = w.now()
	w.checkPlaces()

	w.log("> the probes begin")
	for _, a := range w.apps {
		for _, t := range a.tasks {
			t.probe()
		}
	}
	w.wait(10 * time.Second)
	w.checkHistory()
	w.checkRefusedLogins()
	w.checkProgress()

	w.log("> the clients close")
	for _, a := range w.apps {
		a.close()
	}
	w.wait(10 * time.Second)
	if slices.ContainsFunc(w.visits, func(v *visit) bool { return !v.ended }) {
		w.wait(deliveryTimeout) // A close stays behind messages that wait for a broker.
	}
	w.checkAllClosed()
	for _, b := range w.stores {
		b.kill(Step{"kill", b.name})
	}
}

// parcel is a message. A client sends it at most once.
type parcel struct {
	id          string
	to          string
	bytes, bare []byte
	madeAt      time.Duration
	forebears   int // how many messages in a row a listener has answered, up to this one
	handouts    int // how often a broker has begun to deliver it

	isSettled, isAborted bool
	every, gap           time.Duration // the pause after it, and that in its middle

	link      *appLink      // nil until it is sent
	serial    int           // the message's sequence number on link
	sent      span          // the time from the first frame to the outcome
	since     time.Duration // the link's since time when the message was sent
	isWhole   bool          // the sender has written its last frame
	isDropped bool          // a broker dropped it because of an expired token
	txn       *appTxn
	outcome   []byte // nil until the sender has seen it settled
	landings  []*landing
}

// landing is the arrival of a client's message at a broker, or by a message route at another client.
type landing struct {
	end     *storeLink // nil at a client
	queue   string
	outcome []byte // nil until it is given
	txn     *storeTxn
}

func (x *landing) String() string {
	switch {
	case x.end == nil:
		return "a receiver of " + x.queue
	case !x.isPassed():
		return x.end.String() + " by a message route"
	}
	return x.end.String()
}

// isAt reports whether a message route to a place, which may be at a further node, has led here.
func (x *landing) isAt(p linkPlace) bool {
	return (p.broker == x.end.conn.store.name && p.queue == x.queue) || p.broker == x.end.conn.socket.other.owner
}

// isPassed reports whether the message came on the client's own link, and not by a message route.
func (x *landing) isPassed() bool { return x.end != nil && x.end.of != nil }

// handout is a broker's delivery from a queue.
type handout struct {
	*parcel
	end       *storeLink
	tag       string
	serial    int // the delivery's sequence number on end
	format    uint32
	out       engine.OutDelivery
	isWritten bool // the broker has written its last frame
	isOver    bool // the message has left the queue for good, or is back in it

	heard   []byte // the outcome that the broker received
	heardIn *storeTxn

	isReceived  bool
	isConfirmed bool   // the consumer has heard that the broker has settled it
	given       []byte // the outcome that the client has given
	givenIn     *appTxn
}

const parcelMark = "parcel:"

func (w *linkWorld) newParcel(to string, size int) *parcel {
	p := &parcel{id: fmt.Sprint("p", len(w.parcels)), to: to, madeAt: w.now(), sent: span{never, never}}
	p.bytes = (&wire.Header{Priority: 5, HasPriority: true}).Append(nil)
	head := len(p.bytes)
	p.bytes = must((&wire.Message{
		Properties: &wire.Properties{MessageID: fmt.Sprint(parcelMark, len(w.parcels), ";"), To: to},
		Data:       [][]byte{bytes.Repeat([]byte(p.id), size/len(p.id))},
	}).Append(p.bytes))
	p.bare = p.bytes[head:]
	w.parcels = append(w.parcels, p)
	return p
}

// identify returns the message that has arrived, or nil. Only a message route may change the
// sections before the bare message.
func (w *linkWorld) identify(who string, payload []byte, isPassed bool) *parcel {
	_, rest, _ := bytes.Cut(payload, []byte(parcelMark))
	number, _, _ := bytes.Cut(rest, []byte(";"))
	i, err := strconv.Atoi(string(number))
	if err != nil || i >= len(w.parcels) {
		w.fail(nothingMadeUp, "bytes", nil, "%s has got a message that nobody has sent: %.60q", who, payload)
		return nil
	}
	p := w.parcels[i]
	if !bytes.HasSuffix(payload, p.bare) || (isPassed && !bytes.Equal(payload, p.bytes)) {
		w.fail(nothingMadeUp, "bytes", p, "has changed on its way to %s", who)
	}
	return p
}

func (w *linkWorld) fail(promise, part string, p *parcel, format string, args ...any) {
	var m *message
	if p != nil {
		m = &message{id: p.id}
	}
	w.violate(promise, part, m, format, args...)
}

// wireEnd is the state that client and broker links share: one outgoing and one incoming delivery.
type wireEnd struct {
	world *linkWorld
	link  *engine.Link

	leaving  *departure
	arriving wire.Transfer // the first frame
	payload  []byte
}

// departure is a delivery that is being written.
type departure struct {
	out      *engine.OutDelivery
	transfer wire.Transfer
	parts    [][]byte // the unwritten parts, with a pause of gap between them
	gap      time.Duration
	pause    pause
	aborts   bool // send an abort in place of the last part
	done     func()
}

// canSend reports whether a new delivery would begin to leave at once.
func (e *wireEnd) canSend() bool {
	return e.leaving == nil && e.link.IsUsable() && e.link.Obstacle() == engine.NoObstacle
}

// send begins a delivery. A delivery that has a gap or is aborted is sent in two parts.
func (e *wireEnd) send(d *departure, tag string, payload []byte) {
	d.transfer.Tag = []byte(tag)
	d.transfer.HasTag = true
	d.transfer.HasMessageFormat = true
	d.transfer.HasSettled = true
	d.parts = [][]byte{payload}
	if d.gap > 0 || d.aborts {
		d.parts = [][]byte{payload[:len(payload)/2], payload[len(payload)/2:]}
	}
	e.leaving = d
	e.goOn()
}

// goOn writes as much of the outgoing delivery as it can.
func (e *wireEnd) goOn() {
	for d := e.leaving; d != nil && d.pause.isOver(e.world); d = e.leaving {
		d.transfer.More = len(d.parts) > 1
		d.transfer.Aborted = d.aborts && !d.transfer.More
		n, done := e.link.SendPart(d.out, &d.transfer, d.parts[0])
		d.parts[0] = d.parts[0][n:]
		if !done {
			return
		}
		d.parts = d.parts[1:]
		if len(d.parts) > 0 {
			d.pause.begin(e.world, e.world.slowness(d.gap))
		} else if e.leaving = nil; d.done != nil {
			d.done()
		}
	}
}

// gather collects a frame, checks its state, and reports whether the message is complete.
func (e *wireEnd) gather(in *engine.InDelivery, t *wire.Transfer, payload []byte) bool {
	if in.First {
		e.arriving = *t
		e.payload = e.payload[:0]
		e.arriving.Tag = bytes.Clone(t.Tag)
		e.arriving.State = bytes.Clone(t.State)
	}
	if t.State != nil && !bytes.Equal(t.State, e.arriving.State) { // AMQP 1.0 part 4, 4.4.1
		e.world.fail(wholeTransactions, "frames", nil, "the frames of the delivery %q have different states", e.arriving.Tag)
	}
	e.payload = append(e.payload, payload...)
	return !t.More && !t.Aborted
}

func (*wireEnd) HandleAttach(*wire.Attach)                          {}
func (*wireEnd) HandleSenderState(*engine.InDelivery, []byte, bool) {}
func (*wireEnd) Resume()                                            {}
func (*wireEnd) InDropped(*engine.InDelivery)                       {}
func (*wireEnd) OutDropped(*engine.OutDelivery)                     {}

// These properties let a broker identify the client behind a connection or link.
const (
	visitProperty = wire.Symbol("sim-visit")
	linkProperty  = wire.Symbol("sim-link")
)

// named returns the element of a list whose index a property holds, or nil.
func named[T any](list []*T, properties wire.Map, key wire.Symbol) *T {
	value, _ := properties.Get(string(key))
	if i, ok := value.(int64); ok {
		return list[i]
	}
	return nil
}

var accepted = []byte(wire.EncodedAccepted)

// outcomeIn returns the outcome of a state, also of a transactional one.
func outcomeIn(state []byte) []byte {
	if _, outcome, ok := wire.SplitTransactional(state); ok {
		return outcome
	}
	return state
}

func isAccepted(outcome []byte) bool { return wire.PeekState(outcome) == wire.Accepted }

func transactional(id, outcome []byte) []byte {
	return (&wire.State{Kind: wire.Transactional, TxnID: id, Outcome: outcome}).Append(nil)
}

func describeState(state []byte) string {
	var s wire.State
	switch _ = s.Parse(state); {
	case s.Kind == wire.Transactional:
		return describeState(s.Outcome) + " in a transaction"
	case s.Error != nil:
		return fmt.Sprintf("%v (%s)", s.Kind, describeError(s.Error))
	}
	return s.Kind.String()
}

func describeError(e *wire.Error) string {
	if e == nil {
		return "no error"
	}
	return fmt.Sprintf("%s: %s", e.Condition, e.Description)
}
