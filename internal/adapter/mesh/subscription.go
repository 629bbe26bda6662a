package mesh

import (
	"bytes"
	"encoding/binary"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// subscription is the outlet of one twin for one name that was looked up, and of patterns each has its own.
type subscription struct {
	session *session
	subscriptionKey
}

type subscriptionKey struct {
	kind    subscriptionKind
	name    string // the topic, the method, or what was looked up
	pattern string // of laneSpace
	isTopic bool   // name is that of a topic, as it was looked up
}

type subscriptionKind uint8

const (
	toTopic     subscriptionKind = iota // publishes by their topic, whoever subscribes to it and to all
	toPattern                           // what is sent has the pattern as its topic
	toMethod                            // a method
	toComponent                         // a component that is named
)

// maxSubscriptions is how many lanes a twin keeps. Beyond it they are made again when plans are.
const maxSubscriptions = 1 << 12

// Outlet gives the outlet of a hop as a row leads there.
func (m *Mesh) Outlet(hop *routetable.Hop, route *routetable.Route, name string) forwarder.Outlet {
	if hop.Name == responderName {
		return m.replyOutletFor(name)
	}
	s := m.loadSession(hop.Name)
	if s == nil {
		return nil
	}
	pattern, byTopic := "", false
	if route != nil {
		pattern, byTopic = route.Pattern, isLearned(route.Origin)
	}
	return s.subscription(subscriptionKeyOf(pattern, name, byTopic))
}

// subscriptionKeyOf tells what a row and the name that it was found by mean to Rembus. An operator's row that leads to a peer from elsewhere makes a topic of
// the name. A router of our kind gets a publish by its topic, once, whatever the patterns behind it.
func subscriptionKeyOf(pattern, name string, byTopic bool) subscriptionKey {
	if topic, ok := strings.CutPrefix(name, "topic:"); ok {
		space := strings.TrimPrefix(pattern, "topic:")
		if space != pattern && space != "*" && wire.IsPattern(space) && !byTopic {
			return subscriptionKey{toPattern, topic, space, true}
		}
		return subscriptionKey{kind: toTopic, name: topic, isTopic: true}
	}
	if method, ok := strings.CutPrefix(name, "rpc:"); ok {
		return subscriptionKey{kind: toMethod, name: method}
	}
	if target, ok := strings.CutPrefix(name, "node:"); ok {
		return subscriptionKey{kind: toComponent, name: target}
	}
	return subscriptionKey{kind: toTopic, name: name}
}

func (s *session) subscription(k subscriptionKey) *subscription {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sub := s.subscriptions[k]; sub != nil {
		return sub
	}
	if s.subscriptions == nil || len(s.subscriptions) >= maxSubscriptions {
		s.subscriptions = map[subscriptionKey]*subscription{}
	}
	sub := &subscription{s, k}
	s.subscriptions[k] = sub
	return sub
}

// current is the lane as it is now: a plan may outlive a stand-in.
func (sub *subscription) current() *subscription {
	if sub.session.placeholder.Load() {
		if s := sub.session.m.findSession(sub.session.name); s != nil {
			return s.subscription(sub.subscriptionKey)
		}
	}
	return sub
}

// Present: a request goes to who is there. What is published to a component that keeps what it has is done with also where it is away.
func (sub *subscription) Present() bool {
	return sub.current().session.connected.Load() || sub.session.named && sub.kind < toMethod
}

// Busy is how many requests the twin has not answered.
func (sub *subscription) Busy() int { return int(sub.current().session.pendingCount.Load()) }

// IsAsked: of exposers that are equally busy the first is asked (rembus.md, 6.6).
func (sub *subscription) IsAsked() bool { return sub.kind >= toMethod }

// Deliver sends copies.
func (sub *subscription) Deliver(copies []*forwarder.Copy) (int, error) {
	if sub = sub.current(); sub.kind >= toMethod {
		return sub.deliverRequests(copies)
	}
	return sub.deliverPublishes(copies)
}

// deliverPublishes sends what was published to a subscriber.
func (sub *subscription) deliverPublishes(copies []*forwarder.Copy) (taken int, err error) {
	s := sub.session
	var by *conn
	now := time.Time{}
	if !s.beginPublishes() {
		return 0, forwarder.ErrGone
	}
	done := s.done[:0]
	for _, cp := range copies {
		if src, ok := cp.Message().Source().(*source); ok {
			by = src.conn
		}
		keeps, bad, full := sub.sendCopy(cp, &now)
		if full {
			err = forwarder.ErrBusy
			break
		}
		taken++
		switch {
		case bad != nil:
			defer cp.Settle(*bad)
		case !keeps:
			done = append(done, cp)
		}
	}
	s.done = nil
	s.endPublishes()
	forwarder.SettleAll(done, accepted)
	s.mu.Lock()
	s.done = done[:0]
	s.mu.Unlock()
	s.flush(by)
	return taken, err
}

// beginPublishes takes the twin's lock; false, without it, where the twin is gone for good.
func (s *session) beginPublishes() bool {
	s.mu.Lock()
	if s.conn == nil && !s.named {
		s.mu.Unlock()
		return false
	}
	return true
}

// endPublishes has what was sent be kept, and gives the lock back.
func (s *session) endPublishes() {
	s.trimScratch()
	if s.m.retained != nil {
		s.m.retained.Flush()
		s.logPosition()
	}
	s.commitLog()
	s.mu.Unlock()
}

// isBacklogged tells whether the peer takes nothing, and much waits for it. Called under the twin's lock.
func (s *session) isBacklogged() bool {
	tr := s.conn.transport
	tr.Lock()
	defer tr.Unlock()
	return tr.Pending() >= s.m.opts.HardQueue
}

// sendCopy sends one copy. keeps tells that its outcome comes later; bad is the outcome of one that a peer of Rembus cannot be given; full tells that there is no
// room for it. Called under the twin's lock.
func (sub *subscription) sendCopy(cp *forwarder.Copy, now *time.Time) (keeps bool, bad *forwarder.Outcome, full bool) {
	var e envelope
	from, err := e.openCopy(cp)
	if err != "" {
		o := forwarder.Rejected(amqpwire.CondNotAllowed, err)
		return false, &o, false
	}
	return sub.send(cp, &e, from, sub.retainCopy(cp, &e, from), now)
}

// send is sendCopy of what was opened. c may be nil where from is not.
func (sub *subscription) send(cp *forwarder.Copy, e *envelope, from *session, stamp int64, now *time.Time) (keeps bool, bad *forwarder.Outcome, full bool) {
	s := sub.session
	wanted := from == nil && !cp.Message().Settled && sub.kind != toPattern // a sender of AMQP waits for the outcome: it is the ack
	if from == s || from != nil && !from.mayRelayTo(s) || s.m.hasPrivateTopics.Load() && !s.m.mayReceive(s, sub.name) {
		return false, nil, false
	}
	full = s.isQueueFull() || s.conn != nil && s.isBacklogged()
	admitted := from != nil && e.flags&wire.QoSMask != 0 // by awaitSubscribers
	if !full && !admitted && s.m.mayOverflow(len(e.data)) && s.reactive {
		full = !s.fits(len(e.data))
	}
	if full && stamp != 0 && s.switchToReplay() {
		full = false // it is at rest, and goes out from there
	}
	switch {
	case full:
		s.m.count.dropped.Add(1)
		return false, nil, true
	case s.shouldSendLive(stamp, wanted):
	case wanted && stamp == 0: // nobody has it, and it is not kept
		return false, &forwarder.Outcome{Kind: amqpwire.Released}, false
	default:
		return false, nil, false
	}
	s.advancePosition(stamp)
	f := wire.Frame{Type: wire.Publish}
	sub.setHeader(&f, cp, e, from, wanted)
	if wanted = wanted && f.QoS() != 0; !wanted {
		cp = nil
	} else {
		cp.Keep()
	}
	s.sendPublish(sub, &f, e, cp, stamp, now)
	return wanted, nil, false
}

// retainCopy is that of a copy as it is kept, 0 where it is not: what is found by a name that is no topic is no publish for those who come later. What rows have led
// to another topic is kept for that as well.
func (sub *subscription) retainCopy(cp *forwarder.Copy, e *envelope, from *session) int64 {
	log := sub.session.m.retained
	switch {
	case log == nil || !sub.isTopic:
		return 0
	case from == nil:
		return log.AppendOnce(retain.CopyKey{Message: cp.Serial(), Topic: sub.name}, "", func() (*wire.Frame, wire.ID) {
			f := &wire.Frame{Type: wire.Publish, Name: []byte(sub.name), Data: e.appendPayload(nil)}
			if !cp.Message().Settled {
				f.Flags, f.HasID, f.ID = wire.FlagQoS1, true, serialID(cp)
			}
			return f, wire.ID{}
		})
	}
	if topic, ok := bytes.CutPrefix(e.to, []byte("topic:")); ok && string(topic) == sub.name || cp.Message().Tag() == 0 {
		return cp.Message().Tag()
	}
	return log.AppendOnce(retain.CopyKey{Message: cp.Serial(), Topic: sub.name}, from.escapedName, func() (*wire.Frame, wire.ID) { return sub.redirectedFrame(e, from) })
}

// redirectedFrame is how a publish is kept that rows have led to another topic, and by which id routers know it there.
func (sub *subscription) redirectedFrame(e *envelope, from *session) (f *wire.Frame, id wire.ID) {
	f = &wire.Frame{Type: wire.Publish, Flags: e.flags &^ wire.FlagReplayed, Name: []byte(sub.name), Data: e.appendPayload(nil)}
	if e.hasID {
		id, _ = wire.MakeID(e.id)
		id = sub.session.m.idForTopic(id, sub.name)
	}
	if from.nativeID.Load() != 0 && isRoutersOnly(f.Flags, id) {
		f.Flags = 0
	}
	if f.Flags != 0 {
		f.HasID, f.ID, id = true, id, wire.ID{}
	}
	return f, id
}

// setHeader gives f the flags and the id of what a subscriber gets. Called under the twin's lock.
func (sub *subscription) setHeader(f *wire.Frame, cp *forwarder.Copy, e *envelope, from *session, wanted bool) {
	if sub.kind == toTopic {
		f.ID, _ = wire.MakeID(e.id)
		f.Flags, f.HasID = e.flags, e.hasID
		if from != nil && f.HasID && string(e.to[min(len("topic:"), len(e.to)):]) != sub.name { // a row has led here from another topic
			f.ID = sub.session.m.idForTopic(f.ID, sub.name)
		}
	}
	native, again := sub.session.nativeID.Load() != 0, f.Flags&wire.FlagReplayed
	f.Flags &^= wire.FlagReplayed
	if from != nil && from.nativeID.Load() != 0 && isRoutersOnly(f.Flags, f.ID) && !native {
		f.Flags, f.HasID = 0, false
	}
	if native && sub.kind == toTopic && f.Flags == 0 {
		f.Flags, f.HasID = wire.FlagSlot, true
	}
	if native && from == nil {
		f.ID = sub.session.m.idForTopic(serialID(cp), sub.name)
	}
	if wanted {
		if f.Flags, f.HasID = wire.FlagQoS1, true; !native {
			f.ID = wire.NewID()
		}
	}
	if native && f.HasID {
		f.Flags |= again
	}
	if f.Flags != 0 {
		sub.session.adaptHeader(f)
	}
}

// sendPublish sends a publish: on the wire, or behind what waits. c has its outcome; nil: nobody asks. Called under the lock.
func (s *session) sendPublish(sub *subscription, f *wire.Frame, e *envelope, cp *forwarder.Copy, stamp int64, now *time.Time) {
	s.frame = sub.appendPublish(s.frame[:0], f, e)
	if f.QoS() == 0 && len(s.out.waiting) == 0 && !s.closing {
		s.writeScratch()
		return
	}
	if now.IsZero() {
		*now = time.Now()
	}
	s.enqueue(queuedPublish{frame: bytes.Clone(s.frame), id: f.ID, qos: f.QoS(), copy: cp, stamp: stamp}, *now)
}

// idForTopic is the id by which routers know a message that has reached one topic of several, whichever of them it is sent to.
func (m *Mesh) idForTopic(id wire.ID, topic string) wire.ID {
	h := uint64(14695981039346656037) // FNV-1a, the same everywhere
	for i := range len(topic) {
		h = (h ^ uint64(topic[i])) * 1099511628211
	}
	b := id.Bytes()
	for i := range min(8, len(b)) {
		b[i] ^= byte(h >> (8 * i))
	}
	m.markSeen(id)
	return id
}

func serialID(cp *forwarder.Copy) (id wire.ID) {
	id, _ = wire.MakeID(binary.LittleEndian.AppendUint64(nil, cp.Serial()))
	return id
}

// appendPublish appends what the subscriber gets.
func (sub *subscription) appendPublish(b []byte, f *wire.Frame, e *envelope) []byte {
	b = wire.AppendPublishHeader(b, f)
	if sub.kind == toPattern {
		return e.appendPatternPayload(wire.AppendText(b, sub.pattern), sub.name)
	}
	return e.appendPayload(wire.AppendText(b, sub.name))
}

// writeScratch puts the frame of the scratch buffer on the wire. Called under the lock.
func (s *session) writeScratch() {
	if s.conn.json.Load() {
		var f wire.Frame
		if wire.ParseFrame(s.frame, &f) == nil {
			s.write(&f, s.frame)
		}
		return
	}
	tr := s.conn.transport
	tr.Lock()
	tr.append(false, s.frame)
	tr.Unlock()
}

// openCopy reads a copy, and tells who it comes from: nil is no peer of Rembus.
func (e *envelope) openCopy(cp *forwarder.Copy) (from *session, bad string) {
	if src, ok := cp.Message().Source().(*source); ok {
		if e.open(cp.Message().Payload) != nil {
			return src.session, "the message cannot be read"
		}
		return src.session, ""
	}
	data, kind, ok := cp.Message().Data()
	if !ok {
		return nil, "a peer of Rembus takes messages of one data section"
	}
	e.data, e.raw = data, kind != contentCBOR
	if !e.raw {
		if n, err := wire.SkipItem(data); err != nil || n != len(data) {
			return nil, "the data is not one item of CBOR, as its content-type says"
		}
	}
	return nil, ""
}

// deliverRequests gives requests to who is to run them.
func (sub *subscription) deliverRequests(copies []*forwarder.Copy) (int, error) {
	for i, cp := range copies {
		src, ok := cp.Message().Source().(*source)
		if !ok {
			taken, bad := sub.sendAMQPRequest(cp)
			switch {
			case bad != "":
				defer cp.Settle(forwarder.Rejected(amqpwire.CondNotAllowed, bad))
			case !taken:
				return i, forwarder.ErrGone
			default:
				defer cp.Settle(accepted)
			}
			continue
		}
		var e envelope
		if e.open(cp.Message().Payload) != nil {
			defer cp.Settle(forwarder.Rejected(amqpwire.CondDecodeError, "the message cannot be read"))
			continue
		}
		if src.session == sub.session && sub.kind == toMethod || !src.session.mayRelayTo(sub.session) || !sub.sendRembusRequest(src, &e) {
			return i, forwarder.ErrGone
		}
		src.taken = true
		defer cp.Settle(accepted)
	}
	return len(copies), nil
}

// sendRembusRequest sends one; false where the twin is away.
func (sub *subscription) sendRembusRequest(src *source, e *envelope) bool {
	id, _ := wire.MakeID(e.id)
	f := wire.Frame{Type: wire.Request, ID: id, Name: []byte(sub.name), Data: e.appendPayload(nil)}
	if sub.kind == toComponent {
		f.Target, f.Name = f.Name, e.subject
	}
	asked := id
	asked.Form = wire.IDForm(e.flags)
	return sub.session.sendRequest(src.conn, &f, &pendingRequest{from: src.session, id: asked, topic: string(f.Name), data: f.Data})
}
