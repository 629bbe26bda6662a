package forwarder

import (
	"cmp"
	"strings"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// letterForMessage returns the dead letter of a message that has failed as a whole, or nil if it has
// none. The caller holds the lock of d.conn.
func (d *delivery) letterForMessage(why cause.Cause, o Outcome) *deadLetter {
	c := d.conn
	l := d.link
	rule := why.Rule()
	switch {
	case l == nil || !l.rules().hasLetters, d.isCarried():
		return nil
	case rule.Letter == cause.NoLetter, d.isDeadLetter():
		return nil
	// Only the first router knows whether another copy was delivered, which makes the loop
	// harmless.
	case why.IsLoop() && c.peerID != "" && l.rules().isPushed:
		return nil
	}
	p := d.plan
	if len(d.copies) == 0 { // The message may have failed before it was looked up and authorised.
		if l.kind == sourceLink && l.hasTarget {
			l.routeBy(d, l.target)
		}
		p = c.node.plans.find(l, &d.Message)
	}
	name := c.node.deadLetterName(p.deadLetter)
	if name == "" || (len(d.copies) == 0 && !c.mayUse(l, d, p)) || d.hasUncheckedNames() {
		return nil
	}
	x := &deadLetter{name: name, cause: why, address: p.askedFor(l, d), original: o}
	x.problem = cmp.Or(errorText(o), cause.Unselected.Rule().LetterText)
	for cp := range d.countedCopies {
		x.hop = cmp.Or(x.hop, cp.Hop().Text)
	}
	return x
}

// letterForCopy returns the dead letter of a copy that was not accepted and is not sent again, or nil
// if it has none. The caller holds the lock of d.conn.
func (d *delivery) letterForCopy(c *Copy) *deadLetter {
	t := c.plannedTarget()
	l := d.link
	name := t.deadLetter
	if !t.optional || c.counts() { // An optional copy gets a letter only if its route names one.
		name = d.conn.node.deadLetterName(name)
	}
	switch {
	case name == "", l == nil, !l.rules().isTraffic, l.inlet.quiet, !l.rules().hasLetters && !d.Settled && !c.isAttempt():
		return nil
	case c.isRetriedByOutbox(), d.isCarried():
		return nil
	case l.kind == sourceLink && !d.Settled && c.counts() && c.isOutage(): // The source or its broker keeps the message.
		return nil
	// The message was pulled by a source at an earlier router, and that source retries it.
	case d.isPulled() && c.counts() && c.cause == cause.BackPressure:
		return nil
	case d.Settled && (c.queue == nil || c.state == copySent): // The payload was not kept.
		return nil
	}
	rule := c.cause.Rule()
	switch {
	case rule.Letter == cause.NoLetter, d.isDeadLetter(), d.hasUncheckedNames():
		return nil
	case c.cause == cause.LoopAhead: // The whole message gets a letter if all its copies loop.
		return nil
	// The shutdown has cut the copy's retries short.
	case c.cause == cause.Released && d.conn.node.draining.Load():
		return nil
	}
	problem := cmp.Or(errorText(c.outcome), rule.LetterText)
	if c.cause == cause.Late {
		problem += " within " + t.timeout.String()
	}
	return &deadLetter{
		name:     name,
		cause:    c.cause,
		address:  d.plan.addressOf(&d.Message),
		hop:      t.hop.Text,
		problem:  problem,
		original: c.outcome,
	}
}

// errorText returns the error of a rejection as "condition: description", or "".
func errorText(o Outcome) string {
	if o.Kind != wire.Rejected || o.State.Error == nil || o.State.Error.Condition == "" {
		return ""
	}
	return strings.TrimSuffix(string(o.State.Error.Condition)+": "+o.State.Error.Description, ": ")
}

// These message annotations say why a message is a dead letter. Their values are strings.
const (
	deadReasonKey  = "x-opt-dead-letter-reason"
	deadAddressKey = "x-opt-dead-letter-address"
	deadHopKey     = "x-opt-dead-letter-hop"
	deadErrorKey   = "x-opt-dead-letter-error"
)

// maxPeerText bounds, in bytes, a text from a peer that a dead letter or a trace repeats.
const maxPeerText = 1 << 10

// peerText returns a copy of a peer's text that is bounded and valid as an AMQP string.
func peerText(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxPeerText)], "\uFFFD"))
}

// isDeadLetter reports whether this router or another has made the message a dead letter.
func (m *Message) isDeadLetter() bool {
	return hasAnnotation(m.scan.MessageAnnotations.Of(m.Payload), deadReasonKey)
}

// isRoutedAsDeadLetter reports whether the message is a dead letter for which the previous router
// has supplied the name to route by.
func (m *Message) isRoutedAsDeadLetter() bool { return m.extras().givenName != "" && m.isDeadLetter() }

// appendDeadLetter appends the message as a dead letter. The letter has no ttl. It also has no
// record of its path so far, since loop detection would stop the letter of a message that has
// looped.
func (m *Message) appendDeadLetter(dst []byte, x *deadLetter) []byte {
	if section := m.scan.Header.Of(m.Payload); len(section) > 0 {
		var h wire.Header
		if _, err := h.Parse(section); err == nil {
			h.TTL = 0
			h.HasTTL = false
			h.FirstAcquirer = h.FirstAcquirer && x.hop == ""
			dst = h.Append(dst)
		}
	}
	dst = m.appendDeliveryAnnotations(dst, onward{}, "", true)
	annotations := m.appendPlainMessage(nil)
	for _, a := range [...]struct{ key, text string }{
		{deadReasonKey, x.cause.Rule().Letter.String()}, {deadAddressKey, masked(x.address)}, {deadHopKey, masked(x.hop)}, {deadErrorKey, x.problem},
	} {
		var value []byte // nil removes what the sender may have written
		if a.text != "" || a.key != deadHopKey {
			value, _ = wire.AppendValue(nil, peerText(a.text)) // A valid string always encodes.
		}
		annotations = appendWith(nil, annotations, wire.CodeMessageAnnotations, a.key, value)
	}
	return append(append(dst, annotations...), m.Payload[m.scan.Bare:]...)
}
