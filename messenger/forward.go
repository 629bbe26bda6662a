package messenger

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/loopmark"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// Forward sends a received message on by the table, and settles the delivery with the outcome that
// a router would give. It does not wait for that outcome, and blocks only as [Messenger.Put] does.
//
// As at a router, the message is routed by the target of its link. Its own address decides if the link
// has no target, or if a router or a Messenger has sent it and the target has no route. A subscription's
// source is used only if the message's own address has no route. Changes to
// d.Message have no effect: the bare message is sent as it arrived. Only the table is used, so an
// address without a route is rejected with amqp:not-found even if it names a host. So is a fan-out
// of which one required name has no route, and the other names then get no copy. A message in a
// loop is rejected with fingerpost:loop. One whose hop stays down is released.
//
// A queue would discard a message after such outcomes. So Forward keeps a queue's delivery unsettled
// until it is accepted or has expired. It logs why, and tries again after pauses of up to 5 s, without
// the hops that have accepted. A copy that a hop rejects goes to its route's dead-letter name, if there
// is one. The end of Consume, and Close, release the delivery.
//
// None of these outcomes is an error of Forward. It returns [ErrSettled] if the delivery was settled
// or forwarded before, and [ErrLost] if Get would now skip it. If ctx ends or the messenger is
// closed, it releases the delivery and returns that error.
func (m *Messenger) Forward(ctx context.Context, d *Delivery) error {
	if err := d.claim(); err != nil {
		return err
	}
	f := &forwarding{messenger: m, delivery: d, pauses: backoff.Backoff{First: firstErrorPause, Max: lastErrorPause}}
	if err := m.takeSlot(ctx); err != nil {
		f.settle(&wire.State{Kind: wire.Released})
		return err
	}
	f.attempt()
	return nil
}

// attempt looks the message up, and sends its copies. The caller has taken a slot.
func (f *forwarding) attempt() {
	m := f.messenger
	t := m.newTracker(lookup{isPeersChoice: true, hasDeadLetters: f.delivery.link.isQueue})
	t.served = f.served
	f.tracker = t
	destinations, refusal := t.lookup.routeOnward(f.delivery, f.served)
	if refusal == nil {
		t.forwarded = f
	}
	t.send(forCopies(destinations))
	if refusal == nil {
		return
	}
	state := rejection(refusal)
	if f.mayKeep(state) {
		m.worker.do(func() { f.handleOutcome(state, refusal) })
		return
	}
	m.log.Warn("message rejected", "error", refusal)
	f.settle(state)
}

// claim reserves the settlement of the delivery for Forward.
func (d *Delivery) claim() error {
	if d.link == nil {
		return errors.New("forward: no messenger has received this delivery: use Put")
	}
	d.link.conn.transport.Lock()
	defer d.link.conn.transport.Release()
	d.keepIfAbandoned()
	switch {
	case d.lost && !d.isForwarded:
		return ErrLost
	case d.isForwarded, d.done && !d.settled:
		return ErrSettled
	}
	d.isForwarded = true
	if d.isMixed {
		d.returnCredit() // Otherwise one stalled hop would hold up the link's messages for all others.
	}
	return nil
}

var (
	errLoop    = &Error{Condition: loopmark.Condition, Description: "routing loop: the message has passed this node before"}
	errTooDeep = &Error{Condition: loopmark.Condition, Description: "the address leads through more than 8 names"}
	errExpired = &Error{Condition: "fingerpost:expired", Description: "the message has expired"}
)

// routeOnward fills in the lookup for a received message, and returns its destinations. With a
// refusal, it returns only optional ones. A group that picks one hop stays with a served one.
func (x *lookup) routeOnward(d *Delivery, served servedHops) (_ []destination, refusal *Error) {
	e := &encoded{payload: d.raw, settled: d.Settled()}
	if err := wire.ScanReceived(e.payload, &e.sections); err != nil {
		return nil, &Error{Condition: wire.CondDecodeError, Description: err.Error()}
	}
	x.message = e
	e.readDeadline(d.receivedAt)
	if e.isExpired() {
		return nil, errExpired
	}
	node := x.messenger.id
	passes := bytes.Count(e.annotation(loopmark.ViaKey), []byte(node))
	table := x.messenger.routes.Snapshot()
	x.address = d.onwardAddress(table, e)
	x.isByTarget = x.address == d.target && x.address != string(e.sections.ToText(e.payload))
	mark := loopmark.Of(node).With(x.address).Append(nil)
	if passes >= loopmark.MaxPasses || bytes.Contains(e.annotation(loopmark.PassesKey), mark) {
		return nil, errLoop
	}
	if err := e.addPass(node, mark); err != nil {
		return nil, &Error{Condition: wire.CondDecodeError, Description: err.Error()}
	}
	var found []destination
	if x.address != "" {
		resolver := pick.Resolver{Table: table}
		if len(served) > 0 {
			resolver.Keeps = served.hasMatch
			resolver.KeepsStandby = true
		}
		found, _ = x.resolve(resolver)
	}
	missing, lacksName := x.missingName(table, found)
	found = slices.DeleteFunc(found, func(to destination) bool { return to.err == ErrNoRoute })
	switch {
	case slices.ContainsFunc(found, destination.isCutShort):
		return slices.DeleteFunc(found, destination.isRequired), errTooDeep
	case !slices.ContainsFunc(found, destination.isRequired):
		return found, notFound(x.address)
	case lacksName && !e.settled: // Nobody would send a pre-settled message again.
		return slices.DeleteFunc(found, destination.isRequired), notFound(missing)
	}
	return found, nil
}

func notFound(name string) *Error {
	return &Error{Condition: wire.CondNotFound, Description: fmt.Sprintf("no route matches %.200q", routetable.MaskUserinfo(name))}
}

// missingName returns a required name of a fan-out that has no route. As at a router, a topic needs no
// subscriber, and a name is not missing if the predicates of its routes decline the message.
func (x *lookup) missingName(table *routetable.Snapshot, found []destination) (name string, ok bool) {
	for _, to := range found {
		if to.err != ErrNoRoute || to.optional || address.IsTopic(to.text) {
			continue
		}
		var matcher routetable.Matcher
		if matcher.Match(table, to.text, x.property).Selective == 0 {
			return to.text, true
		}
	}
	return "", false
}

// onwardAddress returns the address that a router would route the message by.
func (d *Delivery) onwardAddress(table *routetable.Snapshot, e *encoded) string {
	target := d.target
	to := string(e.sections.ToText(e.payload))
	if d.link.sub != nil {
		target = d.link.sub.source
	} else if target != "" && target != to && (!d.link.senderHasTable || table.TargetDecides(target)) {
		return target
	}
	_, routed, _ := table.Route(nil, routetable.Envelope{To: to, HasTo: e.sections.HasTo, Target: target, HasTarget: target != "", Property: e.property})
	return cmp.Or(routed, to, target)
}

// annotation returns the encoded value of a message annotation, or nil.
func (e *encoded) annotation(key string) []byte {
	value, _, _ := wire.LookupAnnotation(e.sections.MessageAnnotations.Of(e.payload), key)
	return value
}

// addPass replaces the payload by one that records a pass through a node.
func (e *encoded) addPass(node string, mark []byte) error {
	value, _, _ := wire.ParseValue(e.annotation(loopmark.PassesKey))
	earlier, _ := value.(string) // Like a router, discard a value that is no text.
	passes := wire.AppendString(nil, append([]byte(earlier), mark...))
	via := wire.AppendListWithString(nil, e.annotation(loopmark.ViaKey), node)
	s := &e.sections
	received := s.MessageAnnotations.Of(e.payload)
	annotations, err := wire.AppendMapWithEntry(nil, received, wire.CodeMessageAnnotations, loopmark.PassesKey, passes)
	if err == nil {
		annotations, err = wire.AppendMapWithEntry(nil, annotations, wire.CodeMessageAnnotations, loopmark.ViaKey, via)
	}
	if err != nil {
		return err
	}
	e.payload = slices.Concat(s.Header.Of(e.payload), s.DeliveryAnnotations.Of(e.payload), annotations, e.payload[s.Bare:])
	return wire.ScanReceived(e.payload, s)
}

// readDeadline applies the ttl and the absolute expiry time of a received message.
func (e *encoded) readDeadline(receivedAt time.Time) {
	if h := e.readHeader(); h.TTL > 0 {
		e.header = &h
		e.deadline = receivedAt.Add(time.Duration(h.TTL) * time.Millisecond)
	}
	raw, _, _ := wire.LookupProperty(e.sections.Properties.Of(e.payload), "absolute-expiry-time")
	value, _, _ := wire.ParseValue(raw)
	if at, _ := value.(wire.Timestamp); at != 0 && (e.deadline.IsZero() || at.Time().Before(e.deadline)) {
		e.deadline = at.Time()
	}
}

func (e *encoded) isExpired() bool { return !e.deadline.IsZero() && !time.Now().Before(e.deadline) }

// onwardState combines the outcomes of the required copies as a router does. A copy in a loop
// counts only if all are. The caller holds the tracker's lock.
func (t *Tracker) onwardState() *wire.State {
	var combined, loop *wire.State
	for _, c := range t.copies {
		if c.to.optional {
			continue
		}
		switch s := c.onwardState(); {
		case s.Error != nil && s.Error.Condition == loopmark.Condition:
			loop = s
		case s.Kind == wire.Rejected:
			return s
		case combined == nil:
			combined = s
		case combined.Kind != s.Kind || s.Kind == wire.Modified:
			combined = &wire.State{Kind: wire.Modified, DeliveryFailed: true}
		}
	}
	return cmp.Or(combined, loop, &wire.State{Kind: wire.Accepted})
}

func (c *outCopy) onwardState() *wire.State {
	o := c.outcome
	reason, hasReason := errors.AsType[*Error](o.Err)
	names, isLoop := errors.AsType[*namesError](o.Err)
	switch {
	case o.Err == nil:
		return &wire.State{Kind: wire.Accepted}
	case o.State == Modified:
		return Modification{o.DeliveryFailed, o.UndeliverableHere, o.Annotations}.state()
	case o.State == Rejected && reason.Condition == "":
		return rejection(nil)
	case isLoop:
		return rejection(&Error{Condition: loopmark.Condition, Description: names.Error()})
	case errors.Is(o.Err, ErrNotSent):
		if c.encoded.isExpired() {
			return rejection(errExpired)
		}
	case o.State == Rejected, hasReason && reason.Condition == wire.CondInvalidField:
		return rejection(reason) // A target that the hop cannot parse is no outage.
	}
	return &wire.State{Kind: wire.Released}
}
