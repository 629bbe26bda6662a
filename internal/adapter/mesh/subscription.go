package mesh

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/codec/convert"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// subscription is the forwarder outlet of one session for one topic, pattern, method or target.
type subscription struct {
	session *session
	subscriptionKey
}

type subscriptionKey struct {
	kind    subscriptionKind
	name    string // the topic, the method, the target, or any other address
	pattern string // set for toPattern
	isTopic bool   // the address began with topic:

	isLearned bool // the route comes from a native peer's advertisement
}

type subscriptionKind uint8

const (
	toTopic     subscriptionKind = iota // a publish is sent under its topic
	toPattern                           // a publish is sent under the pattern that matched
	toMethod                            // a request goes to an exposer
	toComponent                         // a request goes to the component that it names
)

// maxSubscriptions bounds a session's cache of subscriptions, which is emptied when it is full.
const maxSubscriptions = 1 << 12

// Outlet returns the subscription that a route to a peer: hop leads to.
func (m *Mesh) Outlet(hop *routetable.Hop, route *routetable.Route, name string) forwarder.Outlet {
	if hop.Name == responderName {
		return m.replyOutletFor(name)
	}
	s := m.loadSession(hop.Name)
	if s == nil {
		return nil
	}
	return s.subscription(s.keyOf(route, name))
}

// keyOf returns the session's subscription for an address and the route that it matched, which may be nil.
func (s *session) keyOf(route *routetable.Route, name string) subscriptionKey {
	if route == nil {
		return subscriptionKeyOf("", name, false)
	}
	pattern := route.Pattern
	if s.takesPlain(pattern) {
		pattern = ""
	}
	return subscriptionKeyOf(pattern, name, isLearned(route.Origin))
}

// subscriptionKeyOf returns the subscription for the address name, which matched the route pattern.
// An address that is not topic:, rpc: or node: is treated as a topic. byTopic is set for native
// peers: a publish is then sent once under its own topic, whichever patterns matched.
func subscriptionKeyOf(pattern, name string, byTopic bool) subscriptionKey {
	if topic, ok := strings.CutPrefix(name, "topic:"); ok {
		space := strings.TrimPrefix(pattern, "topic:")
		if space != pattern && space != "*" && wire.IsPattern(space) && !byTopic {
			return subscriptionKey{kind: toPattern, name: topic, pattern: space, isTopic: true}
		}
		return subscriptionKey{kind: toTopic, name: topic, isTopic: true, isLearned: byTopic}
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

// current returns the subscription to use in place of sub. It differs from sub if sub belongs to a
// placeholder session that a real session has replaced. The forwarder's cache may still hold such a
// subscription.
func (sub *subscription) current() *subscription {
	// The route may have been planned before the peer turned out to be a broker.
	if s := sub.session; sub.kind == toPattern && s.isBroker() && s.takesPlain("topic:"+sub.pattern) {
		return s.subscription(subscriptionKey{kind: toTopic, name: sub.name, isTopic: true})
	}
	if sub.session.placeholder.Load() {
		if s := sub.session.mesh.findSession(sub.session.name); s != nil {
			return s.subscription(sub.subscriptionKey)
		}
	}
	return sub
}

// hasLostLink reports whether the link that advertised this subscription is down. A new connection
// counts as down until its setup is complete. Before that, a publish would be sent without its id,
// and the peer could not recognise a later replay as a duplicate.
func (sub *subscription) hasLostLink() bool { return sub.isLearned && sub.session.nativeID.Load() == 0 }

// Present reports whether the peer is connected. A named session also accepts publishes while
// offline. Publishes avoid a silent peer; for requests, yields decides, because it knows the caller.
func (sub *subscription) Present() bool {
	s := sub.current().session
	if sub.IsAsked() {
		return s.connected.Load()
	}
	return (s.connected.Load() || s.named) && !s.isSilent()
}

// Busy returns the number of unanswered requests.
func (sub *subscription) Busy() int { return int(sub.current().session.pendingCount.Load()) }

// IsAsked reports whether the outlet receives requests. For such outlets, the first of several
// equally busy exposers is picked, as in Rembus.
func (sub *subscription) IsAsked() bool { return sub.kind >= toMethod }

// Deliver sends copies as publishes or as requests.
func (sub *subscription) Deliver(copies []*forwarder.Copy) (int, error) {
	sub = sub.current()
	if sub.kind >= toMethod {
		return sub.deliverRequests(copies)
	}
	return sub.deliverPublishes(copies)
}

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

// beginPublishes locks the session. If the session has ended permanently, it returns false and
// leaves the session unlocked.
func (s *session) beginPublishes() bool {
	s.mu.Lock()
	if s.conn == nil && !s.named {
		s.mu.Unlock()
		return false
	}
	return true
}

// endPublishes writes the retention log and the ack log, and unlocks the session.
func (s *session) endPublishes() {
	s.trimScratch()
	if s.mesh.retained != nil {
		s.mesh.retained.Flush()
		s.logPosition()
	}
	s.commitLog()
	s.mu.Unlock()
}

// isBacklogged reports whether the peer has stopped reading. The caller holds s.mu.
//
// In a run of publishes, each write answers this for the next, which saves a lock for each copy. The
// answer is used once, so an outdated one lets one message too many through.
func (s *session) isBacklogged() bool {
	if s.wroteWithinLimit {
		s.wroteWithinLimit = false
		return false
	}
	tr := s.conn.transport
	tr.Lock()
	defer tr.Unlock()
	return tr.Pending() >= s.mesh.opts.HardQueue
}

// sendCopy sends one copy. keeps reports that the copy is settled later, by its ack. bad is the
// outcome of an undeliverable copy, and otherwise nil. full reports that the session has no
// capacity. The caller holds the session's lock.
func (sub *subscription) sendCopy(cp *forwarder.Copy, now *time.Time) (keeps bool, bad *forwarder.Outcome, full bool) {
	var e envelope
	from, err := e.openMessage(cp.Message())
	if err != "" {
		o := forwarder.Rejected(amqpwire.CondNotAllowed, err)
		return false, &o, false
	}
	return sub.send(cp, &e, from, sub.retainCopy(cp, &e, from), now)
}

// send is sendCopy for an opened envelope. cp may be nil if from is not.
func (sub *subscription) send(
	cp *forwarder.Copy, e *envelope, from *session, stamp int64, now *time.Time,
) (keeps bool, bad *forwarder.Outcome, full bool) {
	if sub.session.isMember.Load() && from != nil && e.isFor(sub.name) { // sendToMembers has sent it.
		return false, nil, false
	}
	return sub.offer(cp, e, from, stamp, now)
}

// isFor reports whether the publish was sent to the topic itself, and not redirected there by a
// route.
func (e *envelope) isFor(topic string) bool { return string(e.name()) == topic }

// name returns the address without its scheme.
func (e *envelope) name() []byte { return e.to[bytes.IndexByte(e.to, ':')+1:] }

// offer sends a publish now, leaves it to a replay, or skips it. Its results mean the same as
// sendCopy's.
func (sub *subscription) offer(
	cp *forwarder.Copy, e *envelope, from *session, stamp int64, now *time.Time,
) (keeps bool, bad *forwarder.Outcome, full bool) {
	s := sub.session
	e.sender = from.senderName()
	wanted := from == nil && !cp.Message().Settled && sub.kind != toPattern // an AMQP sender waits for the ack
	if !sub.admits(from, e) {
		return false, nil, false
	}
	full = s.isQueueFull() || (s.conn != nil && s.isBacklogged())
	admitted := from != nil && e.flags&wire.QoSMask != 0 // awaitSubscribers has found space
	if !full && !admitted && s.mesh.mayOverflow(len(e.data)) && s.reactive {
		full = !s.fits(len(e.data))
	}
	if stamp != 0 && (full || s.replay != nil || s.wasReplayed(stamp)) &&
		!slices.Contains(s.replayKeys(sub.name, nil), sub.subscriptionKey) {
		stamp = 0 // A replay would not find this copy's route, so the copy must go out now.
	}
	if full && stamp != 0 && s.switchToReplay() {
		full = false // the replay will send it
	}
	switch {
	case full:
		s.mesh.count.dropped.Add(1)
		return false, nil, true
	case !sub.hasLostLink() && s.shouldSendLive(stamp, wanted):
	case wanted && stamp == 0: // the publish is neither sent nor retained
		return false, &forwarder.Outcome{Kind: amqpwire.Released}, false
	default:
		return false, nil, false
	}
	s.advancePosition(stamp)
	f := wire.Frame{Type: wire.Publish}
	sub.setHeader(&f, cp, e, from, wanted)
	wanted = wanted && f.QoS() != 0
	if !wanted {
		cp = nil
	} else {
		cp.Keep()
	}
	s.sendPublish(sub, &f, e, cp, stamp, now)
	return wanted, nil, false
}

// admits reports whether the subscriber may get a publish. from is nil for another protocol. The caller
// holds the session's lock.
func (sub *subscription) admits(from *session, e *envelope) bool {
	s := sub.session
	if s.isStandby() || (from != nil && sub.isReturn(from, e)) {
		return false
	}
	if from != nil && !from.mayRelayTo(s) {
		warnOfTenants(from, s, sub.name)
		return false
	}
	return !s.mesh.hasPrivateTopics.Load() || s.mesh.mayReceive(s, sub.name)
}

// retainCopy returns the stamp of a copy, or 0 if its address is not a topic. It retains a message
// from another protocol, and a publish that a route has redirected to another topic.
func (sub *subscription) retainCopy(cp *forwarder.Copy, e *envelope, from *session) int64 {
	log := sub.session.mesh.retained
	switch {
	case log == nil || !sub.isTopic:
		return 0
	case from == nil:
		return log.AppendOnce(retain.CopyKey{Message: cp.Serial(), Topic: sub.name}, "", func() (*wire.Frame, wire.ID) {
			f := &wire.Frame{Type: wire.Publish, Name: []byte(sub.name), Data: e.appendPayload(nil)}
			id := sub.meshID(cp)
			if cp.Message().Settled {
				return f, id
			}
			f.Flags = wire.FlagQoS1
			f.HasID = true
			f.ID = cmp.Or(id, serialID(cp))
			return f, wire.ID{}
		})
	}
	if topic, ok := bytes.CutPrefix(e.to, []byte("topic:")); (ok && string(topic) == sub.name) || cp.Message().Tag() == 0 {
		return cp.Message().Tag()
	}
	key := retain.CopyKey{Message: cp.Serial(), Topic: sub.name}
	return log.AppendOnce(key, retain.EscapeName(from.translatorName()), func() (*wire.Frame, wire.ID) { return sub.redirectedFrame(e, from) })
}

// meshID returns the id under which all members retain a message from another protocol. It returns
// the zero id if the message has not been sent between members.
func (sub *subscription) meshID(cp *forwarder.Copy) wire.ID {
	stamp := cp.Message().Stamp()
	if !sub.session.mesh.opts.InCluster || stamp == [16]byte{} {
		return wire.ID{}
	}
	id, _ := wire.MakeID(foldStamp(stamp))
	return sub.session.mesh.idForTopic(id, sub.name)
}

// redirectedFrame returns the frame to retain for a publish that a route redirected to another
// topic. If the frame carries no id, id is the id by which routers know the publish.
func (sub *subscription) redirectedFrame(e *envelope, from *session) (f *wire.Frame, id wire.ID) {
	f = &wire.Frame{Type: wire.Publish, Flags: e.flags &^ wire.FlagReplayed, Name: []byte(sub.name), Data: e.appendPayload(nil)}
	if e.hasID {
		id = e.idUnder(sub.name)
	}
	if from.nativeID.Load() != 0 && isRoutersOnly(f.Flags, id) {
		f.Flags = 0
	}
	if f.Flags != 0 {
		f.HasID = true
		f.ID = id
		id = wire.ID{}
	}
	return f, id
}

// setHeader sets the flags and id that the subscriber gets. The caller holds the session's lock.
func (sub *subscription) setHeader(f *wire.Frame, cp *forwarder.Copy, e *envelope, from *session, wanted bool) {
	if sub.kind == toTopic {
		f.ID, _ = wire.MakeID(e.id)
		f.Flags = e.flags
		f.HasID = e.hasID
		if from != nil && f.HasID && !e.isFor(sub.name) { // a route has redirected it
			f.ID = e.idUnder(sub.name)
		}
	}
	native := sub.session.nativeID.Load() != 0
	again := f.Flags & wire.FlagReplayed
	f.Flags &^= wire.FlagReplayed
	if from != nil && from.nativeID.Load() != 0 && isRoutersOnly(f.Flags, f.ID) && !native {
		f.Flags = 0
		f.HasID = false
	}
	if native && sub.kind == toTopic && f.Flags == 0 {
		f.Flags = wire.FlagSlot
		f.HasID = true
	}
	if native && from == nil {
		f.ID = sub.session.mesh.idForTopic(serialID(cp), sub.name)
	}
	if wanted {
		f.Flags = wire.FlagQoS1
		f.HasID = true
		if !native {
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

// sendPublish writes or queues a publish. Its ack settles cp, if given. The caller holds s.mu.
func (s *session) sendPublish(sub *subscription, f *wire.Frame, e *envelope, cp *forwarder.Copy, stamp int64, now *time.Time) {
	if s.isBroker() && sub.kind == toTopic {
		s.expectEcho(sub.name, e)
	}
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

// idForTopic returns the id of another protocol's message under a topic, and records it as seen.
func (m *Mesh) idForTopic(id wire.ID, topic string) wire.ID {
	id = mixName(id, topic)
	m.markSeen(id)
	return id
}

func serialID(cp *forwarder.Copy) (id wire.ID) {
	id, _ = wire.MakeID(binary.LittleEndian.AppendUint64(nil, cp.Serial()))
	return id
}

func (sub *subscription) appendPublish(b []byte, f *wire.Frame, e *envelope) []byte {
	b = wire.AppendPublishHeader(b, f)
	if sub.kind == toPattern {
		return e.appendPatternPayload(wire.AppendText(b, sub.pattern), sub.name)
	}
	if s := sub.session; s.isMember.Load() {
		return e.appendPayload(wire.AppendText(b, s.mesh.withSender(sub.name, e.sender)))
	}
	return e.appendPayload(wire.AppendText(b, sub.name))
}

// writeScratch buffers the frame in s.frame for sending. The caller holds s.mu.
func (s *session) writeScratch() {
	if s.conn.json.Load() {
		var f wire.Frame
		if wire.ParseFrame(s.frame, &f) == nil {
			s.write(&f, s.frame)
		}
		return
	}
	s.conn.sent.Add(1)
	tr := s.conn.transport
	tr.Lock()
	tr.append(false, s.frame)
	s.wroteWithinLimit = tr.Pending() < s.mesh.opts.HardQueue
	tr.Unlock()
}

// openMessage decodes a message into e and returns its publisher, which is nil for other protocols.
func (e *envelope) openMessage(m *forwarder.Message) (from *session, bad string) {
	if src, ok := m.Source().(*source); ok {
		if e.open(m.Payload) != nil {
			return src.session, "the message cannot be read"
		}
		return src.session, ""
	}
	data, kind, ok := m.Data()
	if !ok {
		v, err := convert.Body(m.Payload)
		if err == nil {
			e.data, err = convert.AppendCBOR(nil, convert.Arguments(v))
		}
		if err != nil {
			return nil, "the message cannot be converted for Rembus: " + err.Error()
		}
		return nil, ""
	}
	e.data = data
	e.raw = kind != contentCBOR
	if !e.raw && !isOneItem(data) {
		return nil, "the data is not one item of CBOR, as its content-type says"
	}
	return nil, ""
}

func (sub *subscription) deliverRequests(copies []*forwarder.Copy) (int, error) {
	for i, cp := range copies {
		src, ok := cp.Message().Source().(*source)
		method := sub.methodOf(cp.Message())
		if (!ok && sub.yields(nil, method)) || (ok && sub.yields(src.session, method)) {
			return i, forwarder.ErrGone
		}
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
		if (sub.isReturn(src.session, &e) && sub.kind == toMethod) || !src.session.mayCall(sub.session) || !sub.sendRembusRequest(src, &e) {
			return i, forwarder.ErrGone
		}
		src.taken = true
		defer cp.Settle(accepted)
	}
	return len(copies), nil
}

// sendRembusRequest sends a request, and returns false if the peer is offline or overloaded.
func (sub *subscription) sendRembusRequest(src *source, e *envelope) bool {
	id, _ := wire.MakeID(e.id)
	f := wire.Frame{Type: wire.Request, ID: id, Name: []byte(sub.name), Data: e.appendPayload(nil)}
	if sub.kind == toComponent {
		f.Target = f.Name
		f.Name = e.subject
		if e.subject == nil { // A route has led a call of a method to this component.
			f.Name = e.name()
		}
	}
	if sub.session.isRouter.Load() {
		f.ID = src.onwardID(e, sub.name)
	}
	asked := id
	asked.Form = wire.IDForm(e.flags)
	return sub.session.sendRequest(src.conn, &f, &pendingRequest{from: src.session, id: asked, topic: string(f.Name), data: f.Data})
}
