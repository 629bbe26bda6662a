package dataplane

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message or a copy that fails may get a dead letter: a new delivery with the same bare message,
// routed by the dead-letter name. The failed message or copy stays pending until the letter has its
// outcome. For example, with the dead-letter name dlq, a broker rejects a message's only copy:
//
//	the hop of dlq accepts the letter    the copy counts as accepted, and so the sender is told
//	the letter fails in any way          the copy keeps its rejection, which the sender gets
//
// A letter does not wait for a route, and gets no letter of its own on its way. deadletter_rules.go
// says which failures get one.
//
// The letter belongs to the link that the message arrived on. It shares that connection's lock, its
// memory counts against that sender, and a slow destination slows that sender as any hop does.

// deadLetter is the attempt to send one dead letter.
type deadLetter struct {
	name  string
	cause cause.Cause
	// address is what the message was routed by. It may alias the payload until the letter is sent.
	address  string
	hop      string  // where the copy failed, or empty
	router   string  // the name of the router at which it failed
	problem  string  // the error text
	original Outcome // the outcome that applies unless the letter is accepted

	accepted bool
	mayPass  bool // it has failed for a reason that may pass, such as a receiver that is away
}

// letterState is a message's part in dead letters.
type letterState struct {
	sent     *deadLetter // nil unless the message has failed as a whole and has a dead letter
	isLetter bool        // the message is a dead letter that this node has made
}

// connDeadLetters is what a connection needs to send dead letters. The connection's lock guards it.
type connDeadLetters struct {
	lookups map[string]*inboundLink // a dummy link for each name, which only caches its plan
	unsent  *batch                  // the copies that the clock is about to deliver, or nil
}

// maxDeadLetterNames bounds connDeadLetters.lookups.
const maxDeadLetterNames = 64

// SetDeadLetter changes [Options.DeadLetter] for the messages that fail from now on. It returns an
// error if name is not a valid dead-letter name.
func (n *Node) SetDeadLetter(name string) error {
	if err := routetable.CheckDeadLetter(name); err != nil {
		return err
	}
	n.deadLetter.Store(&name)
	n.sites.reviewAfter(n.sites.markAll)
	return nil
}

// deadLetterMessage sends a dead letter for a message that has failed as a whole, if the failure
// calls for one. It then returns true, and the message is or will be settled. The caller holds the
// lock of d.conn.
func (d *delivery) deadLetterMessage(why cause.Cause, o Outcome) bool {
	if awaited := d.extras().fanOut.awaited(); len(awaited) > 0 && (why == cause.NoRoute || why == cause.Unselected || why == cause.ReceiverLeft) {
		d.deadLetterMissing(awaited, why, o)
		return true
	}
	x := d.letterForMessage(why, o)
	if x == nil {
		return false
	}
	d.ensureExtras().letter.sent = x
	d.awaitCopy(roleRequired) // The sender waits for the letter as for a copy.
	d.sendDeadLetter(x, func() {
		d.releaseCopy(roleRequired)
		if x.accepted {
			d.accept()
		} else {
			d.giveUp(why, o)
		}
	})
	return true
}

// deadLetterCopy sends a dead letter for a copy that has failed, if the failure calls for one. It
// then returns true, and the copy is or will be ended. The caller holds the lock of d.conn.
func (d *delivery) deadLetterCopy(c *Copy) bool {
	x := d.letterForCopy(c)
	if x == nil {
		return false
	}
	c.ensureExtras().deadLetter = x
	if c.ownSource() != nil {
		d.ensureHistory().hasLetter = true
	}
	d.sendDeadLetter(x, func() {
		d.conn.countEnded(c)
		if x.accepted {
			c.end(cause.Accepted, nil)
		}
		d.endCopy(c)
	})
	return true
}

// failedAt returns the name of the router at which the copy has failed.
func (c *Copy) failedAt() string {
	return cmp.Or(cause.RouterOf(c.outcome.State), c.extras().rejectedAt, c.delivery.conn.node.name)
}

// isDeadLettered reports whether a dead letter has been accepted in place of the copy.
func (c *Copy) isDeadLettered() bool {
	x := c.extras().deadLetter
	return x != nil && x.accepted
}

// sendDeadLetter sends a dead letter of the message, and calls done once x.accepted is known, perhaps
// before it returns. The caller and done hold the lock of d.conn.
func (d *delivery) sendDeadLetter(x *deadLetter, done func()) {
	c := d.conn
	count := &d.conn.node.stats.count
	// A streamed message's bytes are gone, and a message of another format cannot be annotated.
	if d.stream != nil || d.isOpaque() {
		count.deadLettersImpossible.Add(1)
		done()
		return
	}
	// Each letter copies the payload, and a fan-out may have many letters.
	if b := c.node.budget; b.Used()+c.memory.uncounted+int64(len(d.Payload)) > exhaustedFrom(b) {
		count.deadLettersFailed.Add(1)
		done()
		return
	}
	letter := d.newLetter(x)
	letter.extra.onOutcome.set(func(o Outcome) {
		x.accepted = o.Kind == wire.Accepted
		x.mayPass = letter.extra.failure.cause.Rule().Outage
		if x.accepted {
			count.deadLetters[x.cause.Rule().Letter].Add(1)
			if s := d.link.source(); s != nil {
				s.noteDeadLetter(x)
			}
		} else {
			count.deadLettersFailed.Add(1)
		}
		done()
	})
	if wire.ScanHead(letter.Payload, &letter.scan) != nil {
		letter.giveUpLetter()
		return
	}
	letter.readHeader()
	c.routeLetter(letter, x.name)
}

// newLetter returns the delivery of a dead letter. It holds no credit, since the message still does.
func (d *delivery) newLetter(x *deadLetter) *delivery {
	c := d.conn
	l := d.link
	letter := newDelivery(c, l, nil)
	if size := len(d.Payload) + len(x.problem) + 256; size > maxKeptBuffer { // 256 is for the usual annotations.
		letter.buf = getBig(size)
	}
	letter.buf = d.appendDeadLetter(letter.buf[:0], x)
	letter.Payload = letter.buf
	letter.owned = true
	letter.Settled = d.Settled
	letter.seq = d.seq
	letter.receivedAt = c.clock()
	letter.uncredited = true
	letter.ensureExtras().letter.isLetter = true
	l.credit.inFlight++
	l.credit.uncredited++
	letter.charge(deliveryBytes + letter.bufferBytes())
	return letter
}

// routeLetter looks a dead letter up by its name, and makes its copies. It does not wait for a route.
// The caller holds the lock.
func (c *conn) routeLetter(letter *delivery, name string) {
	l := c.deadLetterLookup(name)
	l.routeBy(letter, name)
	p := l.applyFanOutRule(letter, c.node.plans.find(l, &letter.Message))
	if c.node.traces.Any() {
		letter.startRecord([]string{name})
		if letter.traced {
			letter.traceRoutes(p)
		}
	}
	switch {
	case !p.hasReceiver() || p.isRefused():
		c.countLookup(p)
		c.node.stats.noteUnrouted(l, letter, reasonNoDeadLetterRoute)
		letter.giveUpLetter()
	case p.isDiscarded():
		c.countLookup(p)
		letter.accept()
	case c.node.makeCopies(letter, p, c.deadLetterBatch()) == 0:
		letter.giveUpLetter()
	}
}

// giveUpLetter ends a dead letter that gets no copy.
func (d *delivery) giveUpLetter() { d.giveUp(cause.Unwanted, outcomeOf(cause.Unwanted, nil)) }

// reasonNoDeadLetterRoute is the reason shown for a dead-letter name in the list of unrouted
// addresses.
const reasonNoDeadLetterRoute = "dead letters have no route"

// deadLetterLookup returns the dummy link that the connection uses to look up a dead-letter name.
func (c *conn) deadLetterLookup(name string) *inboundLink {
	x := &c.deadLetters
	l := x.lookups[name]
	if l == nil {
		if x.lookups == nil || len(x.lookups) >= maxDeadLetterNames {
			x.lookups = map[string]*inboundLink{}
		}
		l = &inboundLink{conn: c, target: name, hasTarget: true}
		x.lookups[name] = l
	}
	return l
}

// deadLetterBatch returns the batch for the copies of dead letters. The clock delivers it, since a
// message may fail under the lock of an adapter that the letter goes to. The caller holds the lock.
func (c *conn) deadLetterBatch() *batch {
	if c.deadLetters.unsent == nil {
		c.deadLetters.unsent = &batch{}
		c.node.unsentLetters.Add(1)
		c.node.clock.schedule(c.deliverDeadLetters)
	}
	return c.deadLetters.unsent
}

func (c *conn) deliverDeadLetters() {
	c.lock()
	b := c.deadLetters.unsent
	c.deadLetters.unsent = nil
	c.release()
	b.deliver(c.node, false)
	c.node.unsentLetters.Add(-1)
}

// isDeadLetter reports whether this router or another has made the message a dead letter.
func (m *Message) isDeadLetter() bool {
	return hasAnnotation(m.scan.MessageAnnotations.Of(m.Payload), deadletter.ReasonKey)
}

// annotationText returns the text of a message annotation, or "". The result is a view of the payload.
func (m *Message) annotationText(key string) string {
	raw, ok, err := wire.LookupAnnotation(m.scan.MessageAnnotations.Of(m.Payload), key)
	if !ok || err != nil {
		return ""
	}
	text, _ := textOf(raw)
	return view(text)
}

// isRoutedAsDeadLetter reports whether the message is a dead letter for which the previous router
// has supplied the name to route by. A source's letter that is routed by its job's address is that job again.
// A letter that an application sends on has a name too, but no need.
func (m *Message) isRoutedAsDeadLetter() bool {
	name := m.extras().naming.given
	if name == "" || !m.needsReceiver() || !m.isDeadLetter() {
		return false
	}
	return m.annotationText(deadletter.SourceKey) == "" || m.annotationText(deadletter.AddressKey) != name
}

// appendDeadLetter appends the message as a dead letter. The letter has no ttl. It also has no
// record of its path so far, since loop detection would stop the letter of a message that has
// looped.
func (d *delivery) appendDeadLetter(dst []byte, x *deadLetter) []byte {
	m := &d.Message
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
	note := deadletter.Note{
		Reason: x.cause.Rule().Letter.String(), Address: masked(x.address), Hop: masked(x.hop), Router: x.router, Error: x.problem,
	}
	if s := d.link.source(); s != nil {
		note.Source = s.config.Name
	}
	annotations := m.appendPlainMessage(nil)
	if noted, err := note.Annotate(annotations); err == nil {
		annotations = noted
	}
	return append(append(dst, annotations...), m.Payload[m.scan.Bare:]...)
}
