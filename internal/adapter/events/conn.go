package events

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/codec/jsonscan"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// These close codes supplement the codes of package websocket.
const (
	closeGoingAway = websocket.GoingAway
	closeTryAgain  = 1013
)

const (
	maxFrameBytes = 4 << 20 // limit on a component's message; over AMQP the limit is 1 MiB
	helloWait     = 10 * time.Second
	// probeWait is how long an old connection has to answer when a new one claims its name.
	probeWait = 2 * time.Second
	pingEvery = 10 * time.Second
	// long, because a busy component may not read its socket for a while
	pongWait = time.Minute
)

// conn is the connection of a component or of a linked router.
type conn struct {
	// These fields are set at construction or by hello, and do not change afterwards.
	router  *Router
	account *Account
	remote  string
	ws      *websocket.Conn
	log     *slog.Logger
	link    *linkPart // set for another router; nil for a component
	name    string
	key     string // the name in addresses
	origin  string // event:KEY
	address string // event-conn:KEY
	caller  admin.Caller
	again   bool          // the component asked the router to restart it if its connection is lost
	left    chan struct{} // closed when the connection has been cleaned up
	since   time.Time     // when it claimed its name

	received atomic.Uint64 // events that it sent
	round    uint64        // the last Router.round in which it was a recipient; guarded by Router.mu

	// Owned by the reader.
	frame frame
	event event
	dirty dirty
	asked []asked // consecutive subscribe requests, which are applied together
	done  bool    // the peer has sent unsubscribe_all, or is being closed

	// Guarded by Router.mu.
	subscriptions int
	record        *record
	missed        int64 // the time of the first event dropped after over was set, or 0

	mu     sync.Mutex // guards the fields below, and the writing side of ws
	out    sendQueue
	listed bool // the connection is on a dirty list
	slow   bool // over the soft limit; cleared when the queue falls to half of it
	over   bool // over the hard limit, or leaving; nothing more is queued

	checked uint64 // the number of the last health check that was queued
	closing bool   // close it once the queue is written
}

// dirty is a list of connections that have something to write.
type dirty struct{ conns []*conn }

// note puts a connection on the list. The caller holds c.mu.
func (d *dirty) note(c *conn) {
	if !c.listed {
		c.listed = true
		d.conns = append(d.conns, c)
	}
}

// flush flushes the listed connections, and closes any that have overflowed.
func (d *dirty) flush() {
	for i, c := range d.conns {
		d.conns[i] = nil
		c.mu.Lock()
		c.listed = false
		over := c.over
		if !over {
			c.ws.Flush()
		}
		c.release()
		if over {
			c.ws.Abort(errBacklog)
		}
	}
	d.conns = d.conns[:0]
}

// Why a connection ends.
var (
	errBacklog = &websocket.CloseError{
		Code: closeTryAgain,
		Text: `too many events are queued: reconnect and subscribe with from_time "restart"`,
	}
	errNoHello = &websocket.CloseError{Code: websocket.BadPolicy, Text: "timed out waiting for hello"}
	errReplace = &websocket.CloseError{
		Code: websocket.BadPolicy,
		Text: "replaced by another component of this name: this one did not answer",
	}
	errOperator = &websocket.CloseError{Code: closeGoingAway, Text: "closed by an operator"}
	errDone     = &websocket.CloseError{Code: websocket.Normal, Text: "done"}
)

// push queues an event. It queues shared if that is not nil, and otherwise a copy of frame. The
// caller holds Router.mu.
func (c *conn) push(frame []byte, shared *sharedFrame, at int64, d *dirty) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		c.missed = cmp.Or(c.missed, at)
		return
	}
	if shared != nil {
		c.out.pushShared(shared, at)
	} else {
		c.out.push(frame, at)
	}
	c.router.copies++
	d.note(c)
	c.bound()
}

// pushLink queues an event for another router. payload is its JSON, without WebSocket framing. The
// caller holds Router.mu.
func (c *conn) pushLink(payload []byte, at int64, d *dirty) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return
	}
	c.out.say(func(b []byte) []byte { return append(b, payload...) }, c.ws.Client())
	c.out.count(at)
	c.router.copies++
	d.note(c)
	c.bound()
}

// bound enforces the limits of the send queue. The caller holds c.mu.
func (c *conn) bound() {
	o := &c.router.options
	// One read from a sender can queue enough events to reach the limits, so try to write to the
	// socket before applying them.
	if (c.out.depth >= o.Soft && !c.slow) || !o.Memory.Fits(c.out.held()) {
		c.ws.Flush()
	}
	switch {
	case c.out.depth >= o.Hard || c.out.bytes >= o.HardBytes || !o.Memory.Fits(c.out.held()):
		c.overflow()
	case c.out.depth >= o.Soft && !c.slow:
		c.slow = true
		c.router.counters.slow.Add(1)
		c.log.Warn("slow component: its send queue is over events.soft", "events", c.out.depth)
	}
}

// overflow drops the send queue of a receiver that holds too much. The connection is closed at its
// next flush. The caller holds c.mu.
func (c *conn) overflow() {
	c.router.counters.disconnects.Add(1)
	c.log.Warn("slow component disconnected: its send queue reached events.hard", "events", c.out.depth, "bytes", c.out.bytes)
	c.over = true
	c.out.drop()
}

// release unlocks c.mu after a possible write. It clears slow if the queue has shrunk, and closes a
// closing connection whose queue is empty.
func (c *conn) release() {
	if c.slow && c.out.depth <= c.router.options.Soft/2 {
		c.slow = false
		c.log.Info("slow component caught up", "events", c.out.depth)
	}
	done := c.closing && c.out.empty()
	if done {
		c.closing = false
	}
	c.mu.Unlock()
	if done {
		c.router.running.Go(func() { c.ws.Close(errDone.Code, errDone.Text) })
	}
}

// depth returns the number of queued events.
func (c *conn) depth() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.depth
}

// say queues a message that is not an event.
func (c *conn) say(d *dirty, write func([]byte) []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return
	}
	c.out.say(write, c.ws.Client())
	d.note(c)
	c.bound()
}

// answer queues an answer with the given op and the request's ref.
func (c *conn) answer(d *dirty, op string, ref []byte) {
	c.say(d, func(b []byte) []byte { return append(appendAnswer(b, op, ref), '}') })
}

func appendAnswer(b []byte, op string, ref []byte) []byte {
	b = append(append(append(b, `{"op":"`...), op...), '"')
	if ref != nil {
		b = append(append(b, `,"ref":`...), ref...)
	}
	return b
}

// refuse queues an error.
func (c *conn) refuse(d *dirty, ref []byte, code, message string) {
	c.say(d, func(b []byte) []byte {
		b = append(append(appendAnswer(b, "error", ref), `,"code":"`...), code...)
		return append(appendText(append(b, `","message":`...), message), '}')
	})
}

// subscribed queues the answer to a subscribe, followed by the replay.
func (c *conn) subscribed(ref []byte, replays []view, d *dirty) {
	count := 0
	for _, v := range replays {
		count += len(v.places)
	}
	c.say(d, func(b []byte) []byte {
		b = append(appendAnswer(b, "subscribed", ref), `,"replaying":`...)
		n, _ := json.Marshal(count)
		return append(append(b, n...), '}')
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return
	}
	for _, v := range replays {
		c.out.replay(v)
	}
}

// Serve serves a component in a new goroutine, until it disconnects. already holds bytes that were
// read from nc before.
func (r *Router) Serve(nc net.Conn, already []byte, account *Account) {
	c := r.newConn(account, nc.RemoteAddr())
	c.ws = websocket.New(nc, already, false, websocket.Options{
		MaxMessage: maxFrameBytes, PingEvery: pingEvery, PongWait: pongWait, Mutex: &c.mu, Line: &c.out, Release: c.release,
		Memory: r.options.Memory,
	})
	if !r.enter(c) {
		c.ws.End(closeGoingAway, "the router is shutting down")
		return
	}
	go func() {
		defer r.exit(c)
		c.serve()
	}()
}

func (r *Router) newConn(account *Account, remote net.Addr) *conn {
	c := &conn{router: r, account: account, log: r.log, left: make(chan struct{})}
	c.out.meter.Account = r.options.Memory
	if remote != nil {
		c.remote = remote.String()
	}
	return c
}

func (c *conn) serve() {
	err := c.greet()
	if err == nil {
		err = c.read()
	}
	if c.record != nil {
		c.leave(err)
	}
	close(c.left)
	code := websocket.BadPolicy
	text := "the connection cannot continue"
	if ce, ok := errors.AsType[*websocket.CloseError](err); ok {
		code = ce.Code
		text = ce.Text
	} else if errors.Is(err, io.EOF) || errors.Is(err, websocket.ErrSilent) {
		code = 0
		text = ""
	}
	c.ws.End(code, text)
}

// greet waits for hello.
func (c *conn) greet() error {
	late := time.AfterFunc(helloWait, func() { c.ws.Abort(errNoHello) })
	defer late.Stop()
	for {
		m, _, err := c.ws.Next()
		if err != nil {
			return err
		}
		done := c.hello(m)
		c.dirty.flush()
		if done {
			return nil
		}
	}
}

// hello handles the first frame, which must be a hello, and answers it.
func (c *conn) hello(m websocket.Message) (done bool) {
	f := &c.frame
	if err := c.parse(m); err != nil {
		c.refuse(&c.dirty, f.ref, "bad_request", err.Error())
		return false
	}
	name := word(f.name)
	switch {
	case word(f.op) != "hello":
		c.refuse(&c.dirty, f.ref, "bad_request", "the first frame must be hello")
	case string(f.protocol) != "1" && f.protocol != nil:
		c.refuse(&c.dirty, f.ref, "bad_request", "protocol: only version 1 is supported")
	case name == "" || len(name) > maxNameBytes || !utf8.ValidString(name):
		c.refuse(&c.dirty, f.ref, "bad_request", "name: expected a string of 1 to 128 bytes")
	case (word(f.restart) != "" && word(f.restart) != "self" && word(f.restart) != "router") || (f.restart != nil && word(f.restart) == ""):
		c.refuse(&c.dirty, f.ref, "bad_request", `restart: expected "self" or "router"`)
	case !allowed(c.account.Names, name):
		c.refuse(&c.dirty, f.ref, "unauthorized", "this account may not use this name")
	case !c.join(name, word(f.restart) == "router"):
		c.refuse(&c.dirty, f.ref, "name_in_use", "a component of this name is already connected")
	default:
		return true
	}
	return false
}

func allowed(g *access.Grants, address string) bool { return g == nil || g.Allow(address) }

func (c *conn) parse(m websocket.Message) error {
	if !m.Text {
		return errors.New("expected a text frame")
	}
	if err := c.frame.parse(m.Data); err != nil {
		return err
	}
	if len(c.frame.ref) > maxRefBytes {
		c.frame.ref = nil
		return errors.New("ref: at most 256 bytes")
	}
	return nil
}

// join gives the component its name, unless a live connection already has it. The welcome is the
// first frame in its send queue.
func (c *conn) join(name string, again bool) bool {
	if !c.claimAndLock(name, keyOf(name), "component") {
		return false
	}
	c.again = again
	c.record = c.router.recordOf(c)
	c.router.openMailbox(c, word(c.frame.retain))
	c.welcome()
	c.router.mu.Unlock()
	c.log.Info("component connected", "remote", c.remote)
	return true
}

// claimAndLock registers the connection under a name and key. It returns false if another connection has
// the key and answers a ping. kind is the log attribute for the name. On success, it returns
// with Router.mu locked.
func (c *conn) claimAndLock(name, key, kind string) bool {
	r := c.router
	for {
		r.mu.Lock()
		old := r.conns[key]
		if old == nil {
			break
		}
		r.mu.Unlock()
		if !c.isMember() && old.ws.Probe(probeWait) { // A member's link replaces a configured one.
			return false
		}
		old.ws.Abort(errReplace)
		<-old.left
	}
	c.name = name
	c.key = key
	c.origin = "event:" + key
	c.address = "event-conn:" + key
	c.caller = admin.Caller{User: c.account.Name, Remote: c.remote, Via: c.origin}
	c.mu.Lock() // the clock may use c.log under this lock
	c.log = r.log.With(kind, name)
	c.mu.Unlock()
	if !c.isMember() {
		r.keepEvents()
	}
	r.conns[key] = c
	c.since = time.Now()
	r.counters.connects.Add(1)
	r.present.Store(key, c)
	r.joined++
	return true
}

// unclaim undoes claimAndLock, and removes the connection's routes. The caller holds Router.mu.
func (c *conn) unclaim() {
	r := c.router
	r.withdraw(c)
	delete(r.conns, c.key)
	r.present.Delete(c.key)
	r.joined++
}

// welcome queues the answer to hello. Called under Router.mu.
func (c *conn) welcome() {
	r := c.router
	c.say(&c.dirty, func(b []byte) []byte {
		b = append(appendAnswer(b, "welcome", c.frame.ref), `,"router":`...)
		b = appendTime(append(appendText(b, r.options.ID), `,"time":`...), max(r.now(), r.last))
		b = appendTime(append(b, `,"started":`...), r.began.UnixNano())
		more, _ := json.Marshal(struct {
			Window float64 `json:"window"`
			Soft   int     `json:"soft"`
			Hard   int     `json:"hard"`
			Health float64 `json:"health_every"`
		}{r.options.Window.Seconds(), r.options.Soft, r.options.Hard, r.options.HealthEvery.Seconds()})
		return append(append(b, ','), more[1:]...)
	})
}

// read handles the component's frames until it disconnects.
func (c *conn) read() error {
	for {
		m, more, err := c.ws.Next()
		if err != nil {
			return err
		}
		err = c.parse(m)
		if err != nil || string(c.frame.op) != `"subscribe"` || len(c.asked) == maxAsked {
			c.subscribeAsked()
		}
		if err != nil {
			c.log.Debug("invalid frame", "error", err)
			c.refuse(&c.dirty, c.frame.ref, "bad_request", err.Error())
		} else {
			c.handle()
		}
		if !more {
			c.subscribeAsked()
			c.drained()
		}
	}
}

// drained flushes the output that a read has produced, and drops the references to the read buffer.
func (c *conn) drained() {
	c.dirty.flush()
	c.frame = frame{}
	c.event = event{}
}

// asked is a requested subscription that is not applied yet.
type asked struct {
	ref      []byte
	typ      string
	response bool
	from     int64
}

// maxAsked limits the subscriptions that are applied under one lock. Larger batches are cheaper,
// but block the sequencer for longer.
const maxAsked = 64

// subscribeAsked applies the pending subscriptions.
func (c *conn) subscribeAsked() {
	if len(c.asked) == 0 {
		return
	}
	c.router.subscribe(c, c.asked, &c.dirty)
	clear(c.asked)
	c.asked = c.asked[:0]
}

// handle does what a frame asks for.
func (c *conn) handle() {
	f := &c.frame
	if c.done {
		return // ignore frames after unsubscribe_all
	}
	op, _ := jsonscan.Text(f.op)
	switch string(op) {
	case "event":
		c.handleEvent()
	case "subscribe":
		c.handleSubscribe()
	case "unsubscribe":
		c.handleUnsubscribe()
	case "unsubscribe_all":
		c.handleUnsubscribeAll()
	case "health":
		c.router.replied(c, f)
	case "types":
		c.handleTypes()
	case "ping": // Answers to events may wait for hops, so they do not show how far the router has read.
		c.answer(&c.dirty, "ok", f.ref)
	case "hello":
		c.refuse(&c.dirty, f.ref, "bad_request", "duplicate hello")
	default:
		c.refuse(&c.dirty, f.ref, "unknown_op", "unknown op")
	}
}

func (c *conn) handleEvent() {
	e := &c.event
	if err := c.frame.event(e); err != nil {
		c.log.Debug("event refused", "error", err)
		c.refuse(&c.dirty, c.frame.ref, "bad_request", err.Error())
		return
	}
	if c.account.Send != nil && !c.account.Send.Allow(addressOf(string(e.typ), e.response)) {
		c.refuse(&c.dirty, c.frame.ref, "unauthorized", "this account may not send this type")
		return
	}
	e.sender = c
	e.wantsAnswer = c.frame.ref != nil
	e.retry = dataplane.RetryOutages
	if e.wantsAnswer && !c.awaitHops(e) {
		return
	}
	c.received.Add(1)
	large := e.bodySize() > memory.Light
	if large {
		c.router.large.Lock()
	}
	at, isPublished := c.router.publish(e, &c.dirty)
	if large {
		c.router.large.Unlock()
	}
	if e.receipts != nil {
		c.answerLater(e.receipts, slices.Clone(c.frame.ref), at)
	} else if e.wantsAnswer && isPublished {
		c.accept(&c.dirty, c.frame.ref, at)
	}
}

func (c *conn) handleSubscribe() {
	f := &c.frame
	typ, err := typeOf(f.kind)
	response, err2 := isResponse(f.direction)
	from, err3 := c.fromTime(f.fromTime)
	if err = errors.Join(err, err2, err3); err != nil {
		c.subscribeAsked() // keep the answers in order
		c.refuse(&c.dirty, f.ref, "bad_request", firstLine(err))
		return
	}
	if !allowed(c.account.Subscribe, addressOf(string(typ), response)) {
		c.subscribeAsked()
		c.refuse(&c.dirty, f.ref, "unauthorized", "this account may not subscribe to this type")
		return
	}
	c.asked = append(c.asked, asked{slices.Clone(f.ref), string(typ), response, from})
}

// fromTime parses the time from which a replay is requested.
func (c *conn) fromTime(value []byte) (int64, error) {
	if isNull(value) {
		return 0, nil
	}
	switch s := word(value); s {
	case "restart":
		// Count the restart point as unread, so that it is not lost if the component dies again
		// before it has subscribed to all its types.
		point := c.router.restartPoint(c.key)
		c.mu.Lock()
		c.out.unread.add(cmp.Or(point, c.router.now()-int64(c.router.options.Window)))
		c.mu.Unlock()
		return point, nil
	case "now":
		return 1<<63 - 1, nil
	default:
		return parseTime(s)
	}
}

func (c *conn) handleUnsubscribe() {
	f := &c.frame
	typ, err := typeOf(f.kind)
	response, err2 := isResponse(f.direction)
	if err = errors.Join(err, err2); err == nil {
		err = c.router.unsubscribe(c, f.ref, string(typ), response, &c.dirty)
	}
	if err != nil {
		c.refuse(&c.dirty, f.ref, "bad_request", firstLine(err))
	}
}

func (c *conn) handleUnsubscribeAll() {
	c.done = true
	c.router.mu.Lock()
	c.router.withdraw(c)
	delete(c.router.mail.of, c.key)
	c.answer(&c.dirty, "unsubscribed", c.frame.ref)
	c.router.mu.Unlock()
	c.mu.Lock()
	c.closing = true
	c.mu.Unlock()
}

// firstLine returns the first line of an error's text.
func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}
