package sim

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// app is a client with several sessions and links. It recreates any that it loses, unless it ended
// them itself.
type app struct {
	world   *linkWorld
	name    string
	gateway *gateway
	options Step
	tasks   []*task
	visit   *visit // the latest connection
	retry   pause
	hasLeft bool
}

// visit is one connection of a client.
type visit struct {
	engine.NoHandler
	*conn
	app      *app
	name     string
	life     span
	isOpen   bool // the router has answered its open
	sessions map[string]*appSession

	// What the brokers have done to it.
	conns                        []*storeConn // all broker connections opened for this client
	expulsions, refusals, vetoes []string     // the brokers' errors

	isLost bool // the connection ended without a reply to a close from the client

	graceEnds time.Duration // the earliest end of its grace in a shutdown; 0 if none has begun
}

// appSession is a session of a client, or all sessions of a listener that has one for each link.
// The promises treat those as one, once they have shared a transaction.
type appSession struct {
	*engine.Session
	others   []*engine.Session
	sharedAt time.Duration // when a transaction over all of them first committed, or never
	visit    *visit
	links    []*appLink
	begunAt  time.Duration
	leftAt   time.Duration // when the client has ended it, or its connection
	isLost   bool          // the router has ended it

	// tables that ended before this time no longer apply to its links: see link_follow.go
	since      time.Duration
	restsSince time.Duration // when it was last seen to have a reason not to move
	staysUntil time.Duration // likewise, for a change to a fresh token
}

// addApp connects a client. It accepts the same options as connect.
func (w *linkWorld) addApp(s Step) {
	if a := (&app{world: w, name: s[1], gateway: w.gateway(s[2]), options: s}); a.gateway != nil && w.enrol(a.name, a) {
		w.apps = append(w.apps, a)
	}
}

func (a *app) work() {
	w := a.world
	if !a.hasLeft && (a.visit == nil || (a.visit.ended && a.retry.isOver(w))) {
		v := &visit{app: a, name: fmt.Sprint(a.name, "#", len(w.visits)), life: span{w.now(), never}, sessions: map[string]*appSession{}}
		config := engine.Config{Client: true, Properties: wire.Map{{Key: visitProperty, Value: int64(len(w.visits))}}}
		a.visit = v
		w.visits = append(w.visits, v)
		v.conn = w.connect(must(w.net.dial(a.name, a.gateway.name, false)), a.options, config, v)
		v.Start()
	}
	for _, t := range a.tasks {
		if a.visit != nil && a.visit.isOpen && a.visit.IsOpen() && !t.hasQuit {
			t.work()
		}
	}
}

func (v *visit) Opened() {
	_, hasFailed := v.Remote().Properties.Get("amqp:connection-establishment-failed")
	v.isOpen = !hasFailed
}

func (v *visit) Closed(err error) {
	a := v.app
	a.world.log("%s is closed: %v", v.name, err)
	a.world.checkProtocol(v.name, err)
	v.life.to = a.world.now()
	a.retry.begin(a.world, retryAfter)
	var e *wire.Error
	if said, ok := errors.AsType[*engine.ConnectionError](err); ok {
		e = &wire.Error{Condition: said.Condition, Description: said.Text}
	}
	v.isLost = v.isLost || !a.hasLeft || (e != nil && e.Condition != "")
	if !a.hasLeft {
		a.world.checkClose(v, e)
	}
}

// session returns the session with the given name, and begins it if necessary.
func (v *visit) session(name string) *appSession {
	if s := v.sessions[name]; s != nil && !s.Ended() {
		return s
	}
	w := v.app.world
	s := &appSession{Session: must(v.Begin()), visit: v, begunAt: w.now(), since: w.now(), leftAt: never, sharedAt: never}
	w.sessions = append(w.sessions, s)
	v.sessions[name] = s
	s.OnEnd = func(e *wire.Error) {
		s.isLost = s.isLost || (s.leftAt == never && v.IsOpen()) || e != nil
		if s.leftAt == never && v.IsOpen() {
			w.log("%s loses its session %s: %s", v.name, name, describeError(e))
			w.checkSessionEnd(v, e)
		}
	}
	return s
}

func (s *appSession) end(now time.Duration) {
	s.leftAt = min(s.leftAt, now)
	s.EndWith(nil)
	for _, other := range s.others {
		other.EndWith(nil)
	}
}

// beginOther begins a session for one more link.
func (s *appSession) beginOther() *engine.Session {
	other := must(s.visit.Begin())
	other.OnEnd = s.OnEnd
	s.others = append(s.others, other)
	return other
}

// close closes the connection permanently, after everything that the client has written.
func (a *app) close() {
	a.hasLeft = true
	if a.visit == nil || !a.visit.isOpen {
		a.kill(nil)
	} else {
		for _, s := range a.visit.sessions {
			s.leftAt = min(s.leftAt, a.world.now())
		}
		a.visit.Close(nil)
	}
}

// kill ends the client permanently, without sending a close.
func (a *app) kill(Step) {
	a.hasLeft = true
	if a.visit != nil {
		a.visit.isLost = true
		a.visit.end(io.EOF)
	}
}

// task is a producer, a consumer, a bridge or a transacted listener.
type task struct {
	world   *linkWorld
	name    string
	app     *app
	options Step

	sessionName     string
	from            string // empty if it receives nothing
	sends           bool
	isTransacted    bool
	session         *appSession
	in, out         *appLink
	coordinator     *appLink
	txn             *appTxn
	transactions    int // number of transactions discharged
	retry, thinking pause
	sendPause       pause

	backlog []*parcel
	then    string // what it quits once the backlog is sent
	hasQuit bool
	halts   int // number of halts in effect
}

func (w *linkWorld) addTask(s Step, t *task) {
	t.world = w
	t.name = s[1]
	t.options = s
	t.sessionName = cmp.Or(t.sessionName, s.text("session"), "s1")
	t.app, _ = w.actors[s[2]].(*app)
	if t.app != nil && w.enrol(t.name, t) {
		t.app.tasks = append(t.app.tasks, t)
	}
}

// addProducer attaches a sender in a "session". It is anonymous unless it has a "target".
// With "eager" it sends a link's first message without waiting for credit, as Azure's Python SDKs do.
func (w *linkWorld) addProducer(s Step) { w.addTask(s, &task{sends: true}) }

// addConsumer attaches a receiver in a "session". It prefetches "credit" messages, or polls for
// them with "drain", and takes "delay" for each. With "hoard" it settles nothing until it holds
// that many messages or hoardFor has passed. It releases or modifies every message whose serial is
// a multiple of "release", and rejects every multiple of "reject". "settled" and "second" select
// the settle modes. "declared", "durable", "dynamic" and "stream" select the kind of source.
func (w *linkWorld) addConsumer(s Step) { w.addTask(s, &task{from: s[3]}) }

// addBridge attaches a consumer that answers each message to a "target", without a transaction. It settles a
// message only when its answer has an outcome.
func (w *linkWorld) addBridge(s Step) { w.addTask(s, &task{from: s[3], sends: true}) }

// publish queues "n" messages of "size" bytes, which rotate through the addresses in the list "to".
// "settled" pre-settles them, "every" is the pause between two messages, and "gap" is a pause in
// the middle of each. With "abort" every third message is aborted. If "then" is set, the task quits
// its link, session or connection right after the last message.
func (t *task) publish(s Step) {
	addresses := strings.Split(cmp.Or(s.text("to"), "orders"), ",")
	for i := 0; t.sends && i < s.number("n", 1); i++ {
		p := t.world.newParcel(addresses[i%len(addresses)], s.number("size", 10))
		p.isSettled = s.has("settled")
		p.isAborted = s.has("abort") && i%3 == 1
		p.every = s.duration("every", 0)
		p.gap = s.duration("gap", 0)
		t.backlog = append(t.backlog, p)
	}
	t.then = cmp.Or(t.then, s.text("then"))
}

// quit permanently ends the task's links, its session or its connection.
func (t *task) quit(what string) {
	t.hasQuit = true
	t.world.log("%s quits its %s", t.name, what)
	switch {
	case what == "connection":
		t.app.close()
	case what == "session" && t.session != nil:
		t.session.end(t.world.now())
	default:
		t.detach()
	}
}

// detach detaches the task's links. It closes a durable subscription only when it quits.
func (t *task) detach() {
	for _, l := range t.links() {
		if l.link.IsUsable() {
			l.isClosed = t.hasQuit || !l.isDurable
		}
		l.leftAt = min(l.leftAt, t.world.now())
		l.link.SendDetach(l.isClosed, nil)
	}
}

// suspend makes a consumer detach its link and attach it again later.
func (t *task) suspend(Step) {
	if t.in != nil && !t.sends && !t.isTransacted {
		t.detach()
	}
}

// halt takes a receiver's credit back for a while, as JMS's Connection.stop may.
func (t *task) halt(s Step) {
	t.halts++
	if t.in != nil && t.in.isLive() {
		t.in.hasHalted = true
		t.in.drainAt = never
		t.in.link.SetCredit(0, false)
		t.in.link.SendFlow(&wire.Flow{Echo: true})
	}
	t.world.undoLater(s, func() { t.halts-- })
}

func (t *task) links() []*appLink {
	return slices.DeleteFunc([]*appLink{t.coordinator, t.in, t.out}, func(l *appLink) bool { return l == nil })
}

// probe gives the task's links some messages.
func (t *task) probe() {
	t.publish(Step{"publish", t.name, "n=4", "to=" + cmp.Or(t.options.text("to"), strings.Join(linkAddresses, ","))})
	if t.in != nil {
		for _, end := range t.in.liveEnds() {
			end.conn.store.stock(Step{"stock", "", end.queue, "n=3"})
		}
	}
}

func (t *task) work() {
	if slices.ContainsFunc(t.links(), func(l *appLink) bool { return l.link.Gone() }) {
		if t.isTransacted {
			t.session.end(t.world.now())
		}
		t.detach()
		t.in = nil
		t.out = nil
		t.coordinator = nil
		t.txn = nil
		t.session = nil
		t.retry.begin(t.world, retryAfter)
	}
	// A durable subscription always uses the same link name.
	isNameFree := !t.app.visit.HasLink(t.name, wire.RoleReceiver)
	if t.session == nil && t.retry.isOver(t.world) && isNameFree {
		t.attach()
	}
	if t.session == nil || slices.ContainsFunc(t.links(), func(l *appLink) bool { return l.attached.to == never }) {
		return
	}
	if t.in != nil && t.in.leftAt != never { // It is suspended.
		return
	}
	if t.out != nil {
		t.out.goOn()
	}
	switch {
	case t.isTransacted:
		t.transact()
	case t.sends:
		for t.canPublish() {
			t.publishNext()
		}
		t.bridge()
	default:
		t.consume()
	}
	if t.in != nil {
		t.in.grantCredit()
	}
	if t.out != nil && t.out.leaving == nil && t.out.link.Draining() {
		t.out.link.FinishDrain(nil)
	}
	if t.then != "" && t.sends && len(t.backlog) == 0 && t.out.leaving == nil && (t.txn == nil || t.txn.size() == 0 || t.txn.isDischarged) {
		t.quit(t.then)
	}
}

func (t *task) attach() {
	s := t.options
	t.session = t.app.visit.session(t.sessionName)
	if t.isTransacted {
		t.coordinator = t.newLink("", &wire.Attach{
			Source:                  &wire.Source{},
			Coordinator:             true,
			CoordinatorCapabilities: []wire.Symbol{wire.LocalTransactions},
		})
	}
	if t.from != "" {
		a := &wire.Attach{Role: wire.RoleReceiver, Source: &wire.Source{Address: t.from}, Target: &wire.Target{}}
		if s.has("settled") {
			a.SndSettleMode = wire.SenderSettled
		} else if s.has("second") {
			a.RcvSettleMode = wire.ReceiverSecond
		}
		if s.has("declared") {
			a.Source = declaredSource(t.from)
		} else if s.has("dynamic") {
			a.Source = &wire.Source{Dynamic: true}
		} else if s.has("stream") {
			a.Source.Capabilities = []wire.Symbol{"queue", "stream"} // Clients address a stream as a queue.
		} else if s.has("durable") {
			a.Source.Durable = 2
			a.Source.ExpiryPolicy = wire.ExpireNever
		}
		t.in = t.newLink(a.Source.Address, a)
	}
	if t.sends {
		t.attachSender()
	}
}

func (t *task) attachSender() {
	target := t.options.text("target")
	t.out = t.newLink(target, &wire.Attach{SndSettleMode: wire.SenderMixed, Source: wire.SendersSource("", false), Target: &wire.Target{Address: target}})
}

func declaredSource(address string) *wire.Source {
	if isTopic(address) {
		return &wire.Source{Address: address, Capabilities: []wire.Symbol{"topic"}}
	}
	return &wire.Source{Address: address, Capabilities: []wire.Symbol{"queue"}}
}

func (t *task) canPublish() bool {
	return len(t.backlog) > 0 && t.sendPause.isOver(t.world) && (t.out.canSend() || t.out.sendsEarly())
}

func (t *task) publishNext() {
	p := t.backlog[0]
	t.backlog = t.backlog[1:]
	t.sendPause.begin(t.world, t.world.slowness(p.every))
	t.out.publish(p)
}

// hoardFor is how long a consumer waits for more messages before it settles the ones it holds.
const hoardFor = 15 * time.Second

func (t *task) consume() {
	l := t.in
	hoard := t.options.number("hoard", 0)
	if l.settling == 0 && len(l.held) > 0 && (len(l.held) >= hoard || t.world.isHurried || t.world.now() >= l.held[0].at+hoardFor) {
		l.settling = len(l.held)
	}
	for ; l.settling > 0 && t.isReady(); l.settling-- {
		outcome := accepted
		if n := t.options.number("release", 0); n > 0 && l.held[0].serial%n == 0 {
			outcome = verdict([]string{"release", "modify"}[l.held[0].serial/n%2], t.name, l.held[0].parcel)
		} else if n := t.options.number("reject", 0); n > 0 && l.held[0].serial%n == 0 {
			outcome = verdict("reject", t.name, l.held[0].parcel)
		}
		l.settleNext(outcome)
	}
}

func (t *task) bridge() {
	for t.in != nil && len(t.in.held) > 0 && t.isReady() {
		x := t.in.held[0]
		if x.answer == nil && x.forebears < maxForebears {
			switch {
			case t.out.canSend():
				x.answer = t.answer(x.parcel)
			case !x.holdsUpOwnSession():
				return
			}
		}
		if x.handout != nil && x.answer != nil && x.answer.awaitsOutcome() { // By message routes it might wait for itself.
			return
		}
		t.in.settleNext(accepted)
	}
}

// answer sends the answer to a message.
func (t *task) answer(question *parcel) *parcel {
	p := t.world.newParcel(cmp.Or(t.options.text("to"), t.out.address, "orders"), 10)
	p.forebears = question.forebears + 1
	t.out.publish(p)
	return p
}

// isReady reports whether the processing delay for the first held message has passed.
func (t *task) isReady() bool {
	if h := t.in.held[0]; !h.isBegun {
		h.isBegun = true
		t.thinking.begin(t.world, t.world.slowness(t.options.duration("delay", 0)))
	}
	return t.thinking.isOver(t.world)
}

// appLink is a link of a client, from its attach to its end.
type appLink struct {
	wireEnd
	task      *task
	name      string
	visit     *visit
	session   *appSession
	asked     *wire.Attach
	address   string
	isDurable bool          // the link is a durable subscription
	isLate    bool          // the link was attached inside a transaction with work
	attached  span          // the time from the attach to its answer
	leftAt    time.Duration // when the client has detached it
	isClosed  bool          // the client's detach had closed=true
	isLost    bool          // the router has detached it
	ends      []*storeLink  // all far ends that brokers have attached for this link
	worksAt   *storeLink    // the latest far end that has received credit or a message, or nil

	hasHalted   bool      // the client has taken credit back
	serial      int       // counts its deliveries
	parcels     []*parcel // a sender's sent messages, indexed by serial starting at 1
	granted     int       // the highest serial that a receiver has given credit for
	held        []*heldDelivery
	settling    int                // number of held deliveries that the consumer has decided to settle
	latest      map[*storeLink]int // the serial of each far end's latest delivery
	poll        pause
	drainAt     time.Duration // when the pending drain was requested, or never
	drainedFrom int           // serial at that time
}

// heldDelivery is a message that a receiver has not dealt with.
type heldDelivery struct {
	*parcel
	link    *appLink
	in      *engine.InDelivery // nil if the message arrived pre-settled
	handout *handout           // nil if it came by a message route
	landing *landing           // nil unless it came by a message route
	serial  int
	at      time.Duration
	isBegun bool
	answer  *parcel // set if the answer is sent before the message is settled
}

// holdsUpOwnSession reports whether the message came by a message route from the session that now holds it.
// The session's window may then stay closed until the message is settled: see "Memory" in docs/reference/limits.md.
func (x *heldDelivery) holdsUpOwnSession() bool {
	return x.handout == nil && x.parcel.link.session == x.link.session
}

func (t *task) newLink(address string, a *wire.Attach) *appLink {
	w := t.world
	l := &appLink{
		wireEnd: wireEnd{world: w}, task: t, name: fmt.Sprint(t.name, "#", len(w.appLinks)), visit: t.app.visit, session: t.session,
		asked: a, isDurable: a.Source.Durable != 0, address: address, attached: span{w.now(), never}, leftAt: never, drainAt: never, latest: map[*storeLink]int{},
	}
	a.Name = l.name
	a.Properties = wire.Map{{Key: linkProperty, Value: int64(len(w.appLinks))}}
	if l.isDurable {
		a.Name = t.name
	}
	session := t.session.Session
	if t.options.has("apart") && !a.Coordinator {
		session = t.session.beginOther()
		a.Name = t.app.name // All such links have one name.
	}
	l.link = must(session.AttachRelayed(a, l))
	w.appLinks = append(w.appLinks, l)
	t.session.links = append(t.session.links, l)
	return l
}

func (l *appLink) isLive() bool { return l.link.IsUsable() && l.attached.to != never }

// sendsEarly reports whether an eager sender lacks only the credit for its first message.
func (l *appLink) sendsEarly() bool {
	return l.task.options.has("eager") && l.serial == 0 && l.isLive() && l.link.Obstacle() == engine.NoCredit
}

func (l *appLink) attachedEnds() []*storeLink {
	return slices.DeleteFunc(slices.Clone(l.ends), func(end *storeLink) bool { return !end.link.IsUsable() })
}

// liveEnds returns the far ends by which the link works, or is about to.
func (l *appLink) liveEnds() []*storeLink {
	return slices.DeleteFunc(l.attachedEnds(), (*storeLink).standsBy)
}

func (l *appLink) HandleAttach(a *wire.Attach) {
	address := ""
	isRefused := a.Source == nil
	if l.link.IsSender() {
		isRefused = a.Target == nil && !a.Coordinator
		if a.Target != nil {
			address = a.Target.Address
		}
	} else if !isRefused && !a.Source.Dynamic {
		address = a.Source.Address
	}
	if isRefused {
		return
	}
	l.world.log("%s is attached", l.name)
	l.attached.to = l.world.now()
	if address != l.address {
		l.world.fail(asDirectly, "address", nil, "%s has asked for %q, and is answered with %q", l.name, l.address, address)
	}
}

func (l *appLink) HandleFlow(f *wire.Flow) {
	if f.Echo {
		l.link.SendFlow(nil)
	}
}

func (l *appLink) HandleDetach(d *wire.Detach) {
	if l.leftAt == never {
		l.world.log("%s is detached: %s", l.name, describeError(d.Error))
		l.world.checkDetach(l, d.Error)
	}
	l.isLost = l.leftAt == never || d.Error != nil
	l.link.SendDetach(d.Closed, nil)
}

// HandleSenderState notes a broker's settlement, and forgets a delivery that message routes have taken back.
func (l *appLink) HandleSenderState(in *engine.InDelivery, _ []byte, settled bool) {
	if h, ok := in.Context.(*handout); ok && h != nil && settled {
		h.isConfirmed = true
		if h.heard == nil {
			l.world.fail(queuesAreSafe, "confirmed", h.parcel, "is settled for %s, and %v has not heard its outcome", l.name, h.end)
		}
	}
	for _, x := range l.held {
		if x.in == in && settled {
			x.in = nil
		}
	}
}

func (l *appLink) Dropped(err error) { l.world.checkProtocol(l.name, err) }

func (l *appLink) publish(p *parcel) {
	l.serial++
	l.parcels, p.since = append(l.parcels, p), l.since()
	p.link = l
	p.serial = l.serial
	p.sent.from = l.world.now()
	p.txn = l.task.txn
	d := &departure{out: &engine.OutDelivery{Context: p}, transfer: wire.Transfer{Settled: p.isSettled}, gap: p.gap, aborts: p.isAborted}
	d.done = func() { p.isWhole = !p.isAborted }
	if p.txn != nil {
		d.transfer.State = transactional(p.txn.id, nil)
		p.txn.parcels = append(p.txn.parcels, p)
	}
	l.world.log("%s sends %s to %s, settled %t", l.name, p.id, p.address(), p.isSettled)
	l.send(d, p.id, p.bytes)
}

// address returns the name by which a message that was sent is routed.
func (p *parcel) address() string { return cmp.Or(p.link.address, p.to) }

func (l *appLink) HandleReceiverState(out *engine.OutDelivery, state []byte, settled bool) {
	l.world.checkUnseen(l, state)
	switch x := out.Context.(type) {
	case *appTxn:
		x.handleAnswer(state)
	case *parcel:
		l.world.log("%s hears of %s: %s", l.name, x.id, describeState(state))
		x.outcome = append([]byte{}, state...)
		x.sent.to = l.world.now()
	}
}

func (l *appLink) HandleTransfer(in *engine.InDelivery, t *wire.Transfer, payload []byte) {
	if !l.gather(in, t, payload) {
		return
	}
	h := l.world.handouts[string(l.arriving.Tag)]
	p := l.world.identify(l.name, l.payload, h != nil)
	if p == nil {
		return
	}
	l.serial++
	l.world.log("%s gets %s as %q", l.name, p.id, l.arriving.Tag)
	x := &heldDelivery{parcel: p, link: l, in: in, handout: h, serial: l.serial, at: l.world.now()}
	in.Context = h
	l.world.checkReceived(l, p, h, in.Settled)
	if h == nil {
		x.landing = &landing{queue: l.address}
		p.landings = append(p.landings, x.landing)
	}
	if in.Settled {
		x.in = nil
		if h == nil {
			x.landing.outcome = accepted
		}
	}
	l.held = append(l.held, x)
	if l.task.options.has("hoard") {
		l.world.after(hoardFor, func() {})
	}
}

// settleNext gives the first message that the link holds its outcome, in the task's transaction if it has one.
func (l *appLink) settleNext(outcome []byte) {
	x := l.held[0]
	txn := l.task.txn
	state := outcome
	l.held = l.held[1:]
	if x.in == nil {
		return
	}
	if txn != nil {
		state = transactional(txn.id, outcome)
		txn.settled = append(txn.settled, x)
	}
	if x.handout != nil {
		x.handout.given = bytes.Clone(outcome)
		x.handout.givenIn = txn
	} else {
		x.landing.outcome = state
	}
	l.world.log("%s settles %s: %s", l.name, x.id, describeState(state))
	x.in.SendState(state, !l.task.options.has("second"))
}

func (l *appLink) prefetch() int { return l.task.options.number("credit", 10) }

// grantCredit tops the prefetch up, or asks for the next drain. It does not lower the credit.
func (l *appLink) grantCredit() {
	has := len(l.held) + int(l.link.Credit())
	switch {
	case l.link.IsReceiving(), l.task.halts > 0:
	case !l.task.options.has("drain"):
		if has <= l.prefetch()/2 {
			l.link.SetCredit(uint32(l.prefetch()-len(l.held)), false)
		}
	case l.link.Credit() > 0:
	case l.drainAt != never:
		l.drainAt = never
		if l.serial == l.drainedFrom {
			l.poll.begin(l.world, 900*time.Millisecond)
		}
	case has == 0 && l.poll.isOver(l.world):
		l.drainAt = l.world.now()
		l.drainedFrom = l.serial
		l.link.SetCredit(uint32(l.prefetch()), true)
	}
	if !l.link.IsReceiving() {
		l.granted = max(l.granted, l.serial+int(l.link.Credit()))
	}
}
