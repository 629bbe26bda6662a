package dataplane

import (
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/base/prefetch"
	"github.com/fingerpost/fingerpost/routetable"
)

// With thousands of addresses or predicates, a message's hash bucket, plan and send queue are not
// in the processor's cache. Each of these loads needs the result of the previous load. Consecutive
// messages are therefore looked up together, and each step is prefetched for all of them. They are
// forwarded in order, before any other frame of the connection is handled. For three messages:
//
//	deferLookup      prefetches the buckets 1, 2 and 3, as the messages arrive
//	forwardPending   reads the buckets, and prefetches the plans 1, 2 and 3
//	                 reads the plans, and prefetches the send queues 1, 2 and 3
//	                 forwards the messages 1, 2 and 3
//
// What these steps find is only a guess, which planSet.find checks.

// pendingLookup is a message whose lookup was deferred. Its plan is cached either by address, or
// "by answers" in the decision tree that plan_questions.go describes.
type pendingLookup struct {
	delivery *delivery
	bucket   *planBucket // nil for a lookup by answers, until the first question is asked
	tag      uint8
	guess    *plan // the plan with that tag; may be nil or, rarely, have another key

	// These are set for a lookup by answers.
	table *routetable.Snapshot
	name  []byte // the message's lookupName, if hasTo is set
	hasTo bool
	key   []byte // the encoded first question and its answer

	read readAhead
}

// readAhead is a message property that was read for prefetching. The lookup reuses it, and so need
// not scan the message for it again.
type readAhead struct {
	name  string // empty if there is none
	value string // a view of the payload
}

const (
	maxPendingLookups = 96
	maxPendingKey     = 256 // bytes; it bounds connReader.keys
)

// deferLookup leaves a message for forwardPending if that is likely to save time, and reports whether it
// did. The reader calls it under the lock.
func (c *conn) deferLookup(l *inboundLink, d *delivery) bool {
	var bucket *planBucket
	var tag uint8
	var read readAhead
	switch last := l.plans.last; {
	case d.stream != nil:
		return false
	case last != nil && last.isByAnswers():
		// The message will probably be looked up by answers. Prefetching helps only if predicates
		// lead the link's messages to different plans, each by one question.
		if !l.plans.changed || !last.tested || !last.needsOneQuestion() || l.kind != senderLink {
			return false
		}
		x := c.inquire(c.node.table.Snapshot(), &d.Message)
		if !x.matcher.Prefetch(x.noteProperty) {
			return false
		}
		read = x.read
	case l.hasTarget || l.kind == memberLink || !l.recent.areSeveral(d.receivedAt):
		return false // The link uses no shared plans, or so few that they are in the processor's cache.
	default:
		to, _ := d.To()
		bucket, tag = c.node.plans.shared.bucket(to)
		if bucket == nil {
			return false
		}
		prefetch.ToRead(bucket, 1)
	}
	if !d.Settled {
		prefetch.Bytes(unsafe.SliceData(d.buf), uintptr(min(len(d.Payload), 256)))
	}
	c.transport.Engine.AfterTransfers(c)
	c.reader.pending = append(c.reader.pending, pendingLookup{delivery: d, bucket: bucket, tag: tag, read: read})
	if len(c.reader.pending) == maxPendingLookups {
		c.forwardPending()
	}
	return true
}

// readAndNote is readProperty, but also saves the property in x.read if its value stays valid after
// the reader's next message.
func (x *inquiry) readAndNote(name string) (string, bool) {
	value, ok := x.readProperty(name)
	if ok && x.properties.IsInPayload(value) {
		x.read = readAhead{name, value}
	}
	return value, ok
}

// needsOneQuestion reports whether the plan is in the decision tree, directly behind the first question.
func (p *plan) needsOneQuestion() bool { return p.key != "" && p.key[0] == firstQuestion }

// TransfersEnded forwards the pending messages when no further transfer follows at once.
func (c *conn) TransfersEnded() { c.forwardPending() }

// forwardPending forwards the messages whose lookup was deferred.
func (c *conn) forwardPending() {
	all := c.reader.pending
	if len(all) == 0 {
		return
	}
	c.reader.pending = nil // Forwarding may detach a link, which may lead here again.
	c.askPending(all)
	prefetchPlans(all)
	prefetchQueues(all)
	for i := range all {
		g := &all[i]
		if l := g.delivery.link; g.table == nil && g.guess != nil && g.guess.scheme == l.planScope() {
			l.plans.last = g.guess // planSet.find tries this plan first.
		}
		c.reader.ahead = g
		c.forward(g.delivery.link, g.delivery)
	}
	clear(all)
	c.reader.pending = all[:0]
	c.reader.ahead = nil
}

// prefetchPlans guesses each plan from its bucket.
func prefetchPlans(all []pendingLookup) {
	for i := range all {
		if g := &all[i]; g.bucket != nil {
			g.guess = g.bucket.first(g.bucket.tagged(g.tag))
			prefetch.ToRead(g.guess, planHead)
		}
	}
}

// prefetchQueues prefetches the key and the send queue of each guess. It also copies the payloads, which
// gives the plans time to load.
func prefetchQueues(all []pendingLookup) {
	for i := range all {
		all[i].delivery.copyIfUnsettled()
		if p := all[i].guess; p != nil {
			prefetch.ToRead(unsafe.StringData(p.key), 1)
			if q := p.target.queue; q != nil {
				prefetch.ToRead(q, 1)
				prefetch.Start(&q.load.Held)
			}
		}
	}
}

// askPending asks the first question for each lookup by answers, and prefetches its bucket.
func (c *conn) askPending(all []pendingLookup) {
	s := c.node.table.Snapshot()
	keys := c.reader.keys[:0]
	for i := range all {
		g := &all[i]
		if g.bucket != nil {
			continue
		}
		to, hasTo := g.delivery.lookupName()
		x := c.inquire(s, &g.delivery.Message)
		x.read = g.read
		x.askFirst(g.delivery.link, view(to), hasTo)
		if len(x.key) > maxPendingKey {
			continue
		}
		keys = append(keys, x.key...)
		g.table = s
		g.name = to
		g.hasTo = hasTo
		g.key = keys[len(keys)-len(x.key):]
		g.bucket, g.tag = c.node.plans.byAnswers.bucket(x.key)
		prefetch.ToRead(g.bucket, 1)
	}
	c.reader.keys = keys
}

// planFor returns the plan that the first question has led to, if the message is still looked up by the
// same name in the same table. g may be nil.
func (g *pendingLookup) planFor(s *routetable.Snapshot, m *Message, name []byte, hasTo bool) *plan {
	if g == nil || g.table != s || m != &g.delivery.Message {
		return nil
	}
	hasFoundPlan := g.guess != nil && g.guess.branch == nil && g.guess.key == string(g.key)
	if !hasFoundPlan || hasTo != g.hasTo || string(name) != string(g.name) {
		return nil
	}
	return g.guess
}

// planHead is the size of the part of a plan that every message reads.
const planHead = unsafe.Offsetof(plan{}.target) + unsafe.Offsetof(planTarget{}.hop)
