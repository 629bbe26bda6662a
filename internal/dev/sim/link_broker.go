package sim

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// store is the simulated broker for link routes, with queues and local transactions. An address is
// a queue unless isTopic reports otherwise.
type store struct {
	world         *linkWorld
	name          string
	options       Step
	listener      *listener // nil while it is dead
	conns         []*storeConn
	links         []*storeLink
	queues        map[string][]*parcel // the ready messages of each queue, oldest first
	subscriptions map[string]string    // the topic of each subscription, keyed like queues
	outages       []*outage
	serial        int                   // numbers tags, transactions and errors
	tokens        map[string]tokenRules // keyed by node

	deaths, denials, starvings, shuttings int            // the active faults of each kind
	vetoes                                map[string]int // how many of the next declares and commits it refuses
	// outcomes for the next messages, in place of accepted
	verdicts []string
}

// deliveryLimit is how often a queue delivers a message before it discards it.
const deliveryLimit = 6

// addStore starts a broker. "credit" is the credit that it gives a sender, "delay" is the time
// until an outcome, and "gap" is a pause in the middle of each delivery. The other options disable
// features, or are passed to connect.
func (w *linkWorld) addStore(s Step) {
	b := &store{
		world: w, name: s[1], options: s, queues: map[string][]*parcel{}, subscriptions: map[string]string{},
		tokens: map[string]tokenRules{}, vetoes: map[string]int{},
	}
	if w.enrol(b.name, b) {
		b.listener = w.net.listen(b.name)
		w.stores = append(w.stores, b)
	}
}

func (b *store) hasTransactions() bool { return !b.options.has("no-transactions") }

func (b *store) work() {
	if b.listener == nil {
		return
	}
	for _, s := range b.listener.takeBacklog() {
		c := &storeConn{
			store:      b,
			rules:      b.tokens[s.other.owner],
			acceptedAt: b.world.now(),
			usedAt:     b.world.now(),
			dueAt:      never,
			refusedAt:  never,
			txns:       map[string]*storeTxn{},
		}
		config := engine.Config{OfferedCapabilities: append(c.rules.offers(), "ANONYMOUS-RELAY"), Claimer: c, Mechanisms: anyLogin()}
		c.conn = b.world.connect(s, b.options, config, c)
		b.conns = append(b.conns, c)
	}
	b.conns = slices.DeleteFunc(b.conns, func(c *storeConn) bool { return c.ended })
	b.links = slices.DeleteFunc(b.links, func(l *storeLink) bool { return l.link.Gone() })
	for _, l := range b.links {
		l.link.Session().HoldWindow(b.shuttings > 0)
		if l.link.IsSender() {
			l.deliver()
		} else if credit := uint32(b.options.number("credit", 50)); b.starvings == 0 && (l.link.Credit() <= credit/2 || l.link.Draining()) {
			l.link.SetCredit(credit, false)
		}
	}
}

// stock puts "n" messages of "size" bytes into a queue, or into each subscription of a topic.
// "every" is the interval between them.
func (b *store) stock(s Step) {
	put := func() {
		p := b.world.newParcel("", s.number("size", 10))
		if !isTopic(s[2]) {
			b.queues[s[2]] = append(b.queues[s[2]], p)
			return
		}
		for key, topic := range b.subscriptions {
			if topic == s[2] {
				b.queues[key] = append(b.queues[key], p)
			}
		}
	}
	for i := range s.number("n", 1) {
		if s.has("every") {
			b.world.after(time.Duration(i)*s.duration("every", 0), put)
		} else {
			put()
		}
	}
}

// storeConn is a connection of a broker.
type storeConn struct {
	engine.NoHandler
	*conn
	store      *store
	visit      *visit // nil for the connection of message routes
	txns       map[string]*storeTxn
	usedAt     time.Duration // when it was opened, or last had a link
	acceptedAt time.Duration
	rules      tokenRules
	token      tokenClock
	dueAt      time.Duration // when its token requires a new connection, or never
	refusedAt  time.Duration // when the broker has first refused its expired token, or never

	isEndedByBroker bool
	hasCrashed      bool // the broker has ended it without a close
	hasExpelled     bool // the broker has ended one of its links or sessions
}

func (c *storeConn) Opened() {
	c.noteLogin()
	c.visit = named(c.store.world.visits, c.Remote().Properties, visitProperty)
	if c.visit != nil {
		c.visit.conns = append(c.visit.conns, c)
		c.store.world.log("%s has a connection of %s", c.store.name, c.visit.name)
		if id := c.Remote().ContainerID; id != c.visit.app.name {
			c.store.world.fail(asDirectly, "container", nil, "%s has the container id %q at %s", c.visit.name, id, c.store.name)
		}
	}
}

func (c *storeConn) Closed(err error) {
	c.store.world.checkProtocol(c.store.name, err)
	if c.visit != nil {
		c.store.world.log("%s has lost a connection of %s: %v", c.store.name, c.visit.name, err)
	}
}

// newError returns an error with a unique text.
func (c *storeConn) newError(condition wire.Symbol, what string) *wire.Error {
	c.store.serial++
	return &wire.Error{Condition: condition, Description: fmt.Sprintf("%s%s %s %d", scripted, c.store.name, what, c.store.serial)}
}

// scripted begins the text of each error that a scripted peer makes up.
const scripted = "scripted: "

// storeLink is a link of a broker.
type storeLink struct {
	wireEnd
	conn            *storeConn
	of              *appLink // the client's link; nil for a coordinator or a message route
	queue           string   // empty if it is anonymous
	backlog         string   // the key of a receiver's messages in store.queues
	askedAt, goneAt time.Duration
	isDurable       bool
	isExpelled      bool // the broker has ended it, or its session
	isCoordinator   bool
	presettles      bool
	unusedCredit    uint32 // credit left after its latest call of deliver
	handouts        []*handout
	lastSerial      map[string]int // the serial of the latest message that arrived, by queue

	mayBeStandby   bool      // a standby route can explain this link
	beganAsStandby bool      // only a standby route can explain it
	hasWorked      bool      // the link has received credit or a message
	leftBehind     []*parcel // what its subscription held when it was detached
}

func (l *storeLink) String() string {
	if l.of != nil {
		return fmt.Sprintf("%s/%s for %s", l.conn.store.name, l.queue, l.of.name)
	}
	return l.conn.store.name + "/" + l.queue
}

func (*storeConn) ClaimTransfer(*engine.Link, *wire.Transfer, []byte) bool { return false }

func (c *storeConn) ClaimLink(el *engine.Link) bool {
	b := c.store
	asked := el.Remote()
	a := *asked
	if c.token.takesToken(b.world.world, c.rules, c.conn, el) {
		return true
	}
	l := &storeLink{
		wireEnd: wireEnd{world: b.world, link: el}, conn: c, of: named(b.world.appLinks, a.Properties, linkProperty),
		askedAt: b.world.now(), goneAt: never, lastSerial: map[string]int{}, isCoordinator: a.Coordinator, presettles: a.SndSettleMode == wire.SenderSettled,
	}
	switch el.SetRelay(l); {
	case a.Coordinator:
		l.queue = "coordinator"
	case !el.IsSender():
		l.queue = a.Target.Address
	case a.Source.Dynamic:
		b.serial++
		l.queue = fmt.Sprint("temporary-", b.serial)
		a.Source = &wire.Source{Address: l.queue, Dynamic: true}
	default:
		l.queue = a.Source.Address
	}
	if c.refusesLogin() {
		el.SendDetach(true, c.refuseLogin())
		return true
	}
	if b.denials > 0 || (a.Coordinator && !b.hasTransactions()) {
		b.world.log("%v is refused", l)
		e := c.newError(wire.CondNotAllowed, "refuses")
		if c.visit != nil {
			c.visit.refusals = append(c.visit.refusals, describeError(e))
		}
		el.SendDetach(true, e)
		return true
	}
	b.world.log("%v is attached", l)
	if el.IsSender() {
		l.subscribe(&a)
	}
	el.AnswerRelayed(&a)
	b.links = append(b.links, l)
	if l.of != nil {
		l.of.ends = append(l.of.ends, l)
		l.noteStandby()
		b.world.checkAttach(l)
		b.world.checkTerms(l, asked)
		b.world.checkLogin(l)
	}
	return true
}

// subscribe gives a receiver its backlog. A durable subscription is identified by the container id
// and the link's name. Any other subscription ends with its link.
func (l *storeLink) subscribe(a *wire.Attach) {
	b := l.conn.store
	l.backlog = l.queue
	l.isDurable = a.Source.Durable != 0
	if !isTopic(l.queue) {
		return
	}
	b.serial++
	l.backlog = fmt.Sprint(l.queue, "/", b.serial)
	if l.isDurable {
		l.backlog = fmt.Sprint(l.queue, "/", l.conn.Remote().ContainerID, "/", a.Name)
	}
	b.subscriptions[l.backlog] = l.queue
}

func (l *storeLink) unsubscribe() {
	if b := l.conn.store; isTopic(l.queue) {
		delete(b.subscriptions, l.backlog)
		delete(b.queues, l.backlog)
	}
}

func (l *storeLink) HandleFlow(f *wire.Flow) {
	if l.link.IsSender() && l.of != nil {
		l.world.log("%v has credit %d, drain %t", l, l.link.Credit(), f.Drain)
		l.world.checkCredit(l)
		l.world.checkRevoked(l, f)
		if l.link.Credit() > 0 && l.beganAsStandby && !l.hasWorked {
			l.world.checkTakeOver(l)
		}
		if l.link.Credit() > 0 {
			l.world.noteWork(l)
		}
	}
	if f.Echo && !l.conn.store.options.has("no-echo") {
		l.link.SendFlow(nil)
	}
}

// HandleDetach deletes a durable subscription if the detach is a closing one.
func (l *storeLink) HandleDetach(d *wire.Detach) {
	if l.isDurable && !l.isExpelled && l.of != nil {
		l.world.checkUnsubscribed(l, d.Closed)
	}
	if l.beganAsStandby && !l.hasWorked && !l.isExpelled {
		l.world.checkStandbyKept(l)
	}
	if isTopic(l.queue) {
		l.leftBehind = slices.Clone(l.conn.store.queues[l.backlog])
	}
	l.isDurable = l.isDurable && !d.Closed
	l.link.SendDetach(d.Closed, nil)
}

// Dropped puts back what the consumer has not settled. The end of a coordinator rolls its transactions back.
func (l *storeLink) Dropped(err error) {
	l.world.log("%v is gone", l)
	l.conn.usedAt = l.world.now()
	l.goneAt = l.world.now()
	l.world.checkProtocol(l.String(), err)
	for _, h := range slices.Backward(l.handouts) {
		if h.heardIn == nil {
			h.end.finish(h, l.presettles && h.isWritten)
		}
	}
	if !l.isDurable {
		l.unsubscribe()
	}
	for _, t := range l.conn.txns {
		if t.coordinator == l {
			t.discharge(false)
		}
	}
}

// deliver sends from the queue, as far as the credit goes.
func (l *storeLink) deliver() {
	b := l.conn.store
	backlog := l.backlog
	for l.goOn(); l.canSend() && len(b.queues[backlog]) > 0; {
		b.serial++
		h := &handout{
			parcel: b.queues[backlog][0],
			end:    l,
			tag:    fmt.Sprint(b.name, "-", b.serial),
			serial: len(l.handouts),
			format: uint32(b.serial%2) << 8,
		}
		h.handouts++
		b.queues[backlog] = b.queues[backlog][1:]
		l.handouts = append(l.handouts, h)
		b.world.handouts[h.tag] = h
		h.out.Context = h
		l.world.log("%v delivers %s as %s", l, h.id, h.tag)
		l.send(&departure{
			out: &h.out, transfer: wire.Transfer{Settled: l.presettles, MessageFormat: h.format}, gap: b.options.duration("gap", 0),
			done: func() {
				h.isWritten = true
				h.isOver = h.isOver || l.presettles
			},
		}, h.tag, h.bytes)
	}
	if l.link.Draining() && l.leaving == nil && (len(b.queues[backlog]) == 0 || l.link.Credit() == 0) {
		l.link.FinishDrain(nil)
	}
	l.unusedCredit = l.link.Credit()
}

// finish takes a delivery from its queue for good, or puts it back.
func (l *storeLink) finish(h *handout, isConsumed bool) {
	switch b, backlog := l.conn.store, l.backlog; {
	case h.isOver || isConsumed:
	case h.handouts < deliveryLimit:
		b.queues[backlog] = slices.Insert(b.queues[backlog], 0, h.parcel)
	default:
		l.world.log("%v discards %s at its delivery limit", l, h.id)
	}
	h.isOver = true
}

func (l *storeLink) HandleReceiverState(out *engine.OutDelivery, state []byte, settled bool) {
	h := out.Context.(*handout)
	l.world.log("%v hears of %s as %s: %s", l, h.id, h.tag, describeState(state))
	h.heard = bytes.Clone(outcomeIn(state))
	if !settled {
		out.SendState(state, true)
	}
	h.heardIn = l.conn.transactionOf(state)
	if h.heardIn != nil {
		h.heardIn.handouts = append(h.heardIn.handouts, h)
	} else {
		l.finish(h, isAccepted(state) || wire.PeekState(state) == wire.Rejected)
	}
	l.world.checkHeard(h, settled)
}

// transactionOf returns the open transaction that a state names, or nil.
func (c *storeConn) transactionOf(state []byte) *storeTxn {
	id, _, ok := wire.SplitTransactional(state)
	if !ok {
		return nil
	}
	t := c.txns[string(id)]
	if t == nil {
		c.store.world.fail(wholeTransactions, "id", nil, "%s is told of a transaction %q, which it has not declared", c.store.name, id)
	}
	return t
}

func (l *storeLink) HandleTransfer(in *engine.InDelivery, t *wire.Transfer, payload []byte) {
	if !l.gather(in, t, payload) || !l.link.IsUsable() {
		return
	}
	if l.isCoordinator {
		in.SendState(l.control().Append(nil), true)
		return
	}
	b := l.conn.store
	p := l.world.identify(l.String(), l.payload, l.of != nil)
	if p == nil {
		return
	}
	if l.conn.refusesLogin() {
		l.refuse(in, p)
		return
	}
	x := &landing{end: l, queue: cmp.Or(l.queue, p.to), txn: l.conn.transactionOf(l.arriving.State)}
	p.landings = append(p.landings, x)
	l.world.log("%v gets %s", l, p.id)
	l.world.checkLanding(p, x, in.Settled)
	outcome := accepted
	if len(b.verdicts) > 0 && !in.Settled {
		outcome = verdict(b.verdicts[0], b.name, p)
		b.verdicts = b.verdicts[1:]
	}
	state := outcome
	switch x.outcome = outcome; {
	case x.txn != nil:
		state = transactional([]byte(x.txn.id), outcome)
		if isAccepted(outcome) {
			x.txn.stores = append(x.txn.stores, func() { b.queues[x.queue] = append(b.queues[x.queue], p) })
		}
	case isAccepted(outcome):
		b.queues[x.queue] = append(b.queues[x.queue], p)
	}
	if !in.Settled {
		l.world.after(l.world.slowness(b.options.duration("delay", 0)), func() {
			if l.link.IsUsable() {
				in.SendState(state, true)
			}
		})
	}
}

// refuse rejects a message because the token has expired. It silently drops a pre-settled message.
func (l *storeLink) refuse(in *engine.InDelivery, p *parcel) {
	if in.Settled {
		l.world.log("%v drops %s for an expired token", l, p.id)
		p.isDropped = true
		return
	}
	state := (&wire.State{Kind: wire.Rejected, Error: l.conn.refuseLogin()}).Append(nil)
	if t := l.conn.transactionOf(l.arriving.State); t != nil {
		state = transactional([]byte(t.id), state)
	}
	in.SendState(state, true)
}

// verdict returns an outcome other than accepted. The outcome is unique to the message, if its kind
// can carry data.
func verdict(how, who string, p *parcel) []byte {
	s := wire.State{Kind: wire.Released}
	switch how {
	case "reject":
		s = wire.State{
			Kind:  wire.Rejected,
			Error: &wire.Error{Condition: wire.CondNotAllowed, Description: scripted + who + " rejects " + p.id},
		}
	case "modify":
		s = wire.State{Kind: wire.Modified, DeliveryFailed: true, Annotations: wire.Map{{Key: wire.Symbol("x-opt-" + who), Value: p.id}}}
	}
	return s.Append(nil)
}

// storeTxn is a transaction as its broker knows it.
type storeTxn struct {
	id                  string
	coordinator         *storeLink
	stores              []func()
	handouts            []*handout
	isOver, isCommitted bool
	refusal             *wire.Error // the error with which its commit was refused
}

// control carries out the declare or the discharge that has arrived.
func (l *storeLink) control() *wire.State {
	var control wire.TxnControl
	must(l, control.Parse(l.payload))
	if b := l.conn.store; !control.IsDischarge {
		if e := l.conn.takeVeto("declare"); e != nil {
			return &wire.State{Kind: wire.Rejected, Error: e}
		}
		b.serial++
		t := &storeTxn{id: fmt.Sprint(b.name, "-t", b.serial), coordinator: l}
		l.conn.txns[t.id] = t
		l.world.log("%s declares %s", b.name, t.id)
		return &wire.State{Kind: wire.Declared, TxnID: []byte(t.id)}
	}
	if t := l.conn.txns[string(control.TxnID)]; t != nil && !t.isOver {
		if !control.Fail {
			t.refusal = l.conn.takeVeto("commit")
		}
		t.discharge(!control.Fail && t.refusal == nil)
		if t.refusal != nil {
			return &wire.State{Kind: wire.Rejected, Error: t.refusal}
		}
		return &wire.State{Kind: wire.Accepted}
	}
	l.world.fail(wholeTransactions, "id", nil, "%s is to discharge %q, which is not open", l.conn.store.name, control.TxnID)
	return &wire.State{Kind: wire.Rejected}
}

// veto has the broker refuse the next "n" of declare or commit. A refused commit is a rollback.
func (b *store) veto(s Step) { b.vetoes[s[2]] += s.number("n", 1) }

// takeVeto returns the error with which the broker refuses a declare or a commit, or nil.
func (c *storeConn) takeVeto(what string) *wire.Error {
	if what == "commit" && c.refusesLogin() {
		return c.refuseLogin()
	}
	if c.store.vetoes[what] == 0 || c.store.world.isHurried {
		return nil
	}
	c.store.vetoes[what]--
	e := c.newError(wire.CondResourceLimitExceeded, "refuses a "+what)
	c.store.world.log("%s", e.Description)
	c.visit.vetoes = append(c.visit.vetoes, describeError(e))
	return e
}

func (t *storeTxn) discharge(commits bool) {
	if t.isOver {
		return
	}
	t.isOver = true
	t.isCommitted = commits
	t.coordinator.world.log("%s is over, committed %t", t.id, commits)
	for _, h := range slices.Backward(t.handouts) {
		h.end.finish(h, commits && isAccepted(h.heard))
	}
	for _, store := range t.stores {
		if commits {
			store()
		}
	}
}

// during increments count for as long as a fault lasts, and records its outage.
func (b *store) during(s Step, count *int, o outage, after func()) {
	o.span = span{b.world.now(), never}
	*count++
	b.outages = append(b.outages, &o)
	b.world.undoLater(s, func() {
		*count--
		o.to = b.world.now()
		after()
	})
}

// starve gives senders no new credit. With "revoke" or "drain" it also takes back their existing
// credit.
func (b *store) starve(s Step) {
	b.during(s, &b.starvings, outage{kind: stalling}, func() {})
	for _, l := range b.links {
		switch {
		case l.link.IsSender():
		case s.has("revoke"):
			l.link.SetCredit(0, false)
		case s.has("drain"):
			l.link.SetCredit(l.link.Credit(), true)
		}
	}
}

// shut closes the windows of the broker's sessions.
func (b *store) shut(s Step) {
	var sessions []*engine.Session
	for _, l := range b.links {
		sessions = append(sessions, l.link.Session())
	}
	b.during(s, &b.shuttings, outage{kind: stalling}, func() {
		for _, x := range sessions {
			x.HoldWindow(false)
		}
	})
}

// deny refuses new links.
func (b *store) deny(s Step) { b.during(s, &b.denials, outage{kind: refusing}, func() {}) }

// decline answers the next "n" messages with reject, release or modify.
func (b *store) decline(s Step) {
	b.verdicts = append(b.verdicts, slices.Repeat([]string{s[2]}, s.number("n", 1))...)
}

// expel ends the "nth" link of the broker, or its session, or its connection.
func (b *store) expel(s Step) {
	links := slices.DeleteFunc(slices.Clone(b.links), func(l *storeLink) bool { return !l.link.IsUsable() })
	if len(links) == 0 {
		return
	}
	l := links[s.number("nth", 0)%len(links)]
	b.world.log("%v loses its %s", l, s[2])
	c := l.conn
	e := l.conn.newError(wire.CondResourceLimitExceeded, "ends a "+s[2])
	c.noteOutage()
	if c.visit != nil {
		c.visit.expulsions = append(c.visit.expulsions, describeError(e))
	}
	switch s[2] {
	case "link":
		c.hasExpelled = true
		l.isExpelled = true
		l.link.SendDetach(true, e)
	case "session":
		c.hasExpelled = true
		for _, other := range links {
			other.isExpelled = other.isExpelled || other.link.Session() == l.link.Session()
		}
		l.link.Session().EndWith(e)
	default:
		c.isEndedByBroker = true
		c.Close(e)
		c.DropSessions()
	}
}

// noteOutage notes that the broker ends the connection, or something on it.
func (c *storeConn) noteOutage() {
	now := c.store.world.now()
	c.store.outages = append(c.store.outages, &outage{span: span{now, now}, kind: refusing, visit: c.visit})
}

// kill is a crash. The queues survive it.
func (b *store) kill(s Step) {
	if b.listener != nil {
		b.listener.Close()
		b.listener = nil
	}
	for _, c := range b.conns {
		c.isEndedByBroker = c.isEndedByBroker || !c.ended
		c.hasCrashed = c.hasCrashed || !c.ended
		c.end(errors.Join(io.EOF, syscall.ECONNRESET))
	}
	b.during(s, &b.deaths, outage{kind: dead}, func() {
		if b.deaths == 0 {
			b.listener = b.world.net.listen(b.name)
		}
	})
}

// checkProtocol reports an error that the engine of a scripted peer has found in the router's frames.
func (w *linkWorld) checkProtocol(who string, err error) {
	link, _ := errors.AsType[*engine.LinkError](err)
	conn, _ := errors.AsType[*engine.ConnectionError](err)
	session, _ := errors.AsType[*engine.SessionError](err)
	if (link != nil && !link.Remote) || (conn != nil && !conn.Remote) || (session != nil && !strings.HasPrefix(session.Text, scripted)) {
		w.fail(asDirectly, "protocol", nil, "%s: %v", who, err)
	}
}

// retryAfter is how long a client waits before it replaces a connection or a link that it has lost.
const retryAfter = 2 * time.Second
