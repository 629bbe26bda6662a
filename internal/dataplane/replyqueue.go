package dataplane

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A broker knows no way to a router's reply address. So the node gets a temporary queue of the broker for
// each caller, names that as the reply-to of its requests, and passes the queue's messages to the caller:
//
//	caller ── reply-to $reply/A/x ──▶ A ── reply-to tmp-7 ──▶ broker ──▶ service
//	caller ◀───────────────────────── A ◀── the link from tmp-7 ◀── broker ◀── service
//
//	replyqueue.go          a request waits for its queue, whose link brings the replies
//	replyqueue_topic.go    for a JMS caller with a temporary topic, it is a topic too
//	replyqueue_head.go     the request gets the queue's name, and a source gives it the caller's back
//	replyqueue_alias.go    a reply that is sent to the queue's name at a router goes straight to the caller
//	replyqueue_set.go      the queue ends when its caller has gone
//	replyqueue_watch.go    an earlier router learns the name, and says when the caller has gone

// replyQueue is one caller's temporary queue at a broker. It owns the link from that queue. The lock of the
// broker's connection guards it.
type replyQueue struct {
	caller   string       // the reply address; it never changes
	conn     *conn        // never changes
	watch    *callerWatch // never changes
	link     *inboundLink
	topic    *replyTopic // nil unless the caller has a temporary topic
	hasEnded bool
	name     string // its address at the broker; empty until the broker has answered
	alias    uint64 // the number of its alias
	isKnown  bool   // the other routers know that alias, or have been awaited for long enough
	askedAt  int64
	namedAt  int64 // when the broker answered
	usedAt   int64 // when a request last named it
}

// brokerReplies has the reply queues of one connection to a broker.
type brokerReplies struct {
	byCaller map[string]*replyQueue
	sessions []*engine.Session // They have no other links, since a broker may refuse a link by ending its session.
}

// replyQueueRefusal is a hop's latest refusal of a reply queue. at is 0 if it has granted one since.
type replyQueueRefusal struct {
	at  int64
	why string
}

const (
	// maxReplyQueues bounds the queues of one connection. RabbitMQ's default limits allow that many.
	maxReplyQueues = 10_000

	// askAgainAfter is how long requests go unchanged after a refusal. Each question delays a request.
	askAgainAfter = 10 * time.Second
)

// newBrokerReplies returns nil unless the peer's new connection leads to a broker. A program that listens may
// take any receiver for a fault. It offers no anonymous terminus, and is no known product.
func (p *peer) newBrokerReplies() *brokerReplies {
	if !p.isHop() || p.conn.claimsRouter() || (!p.offersRelay() && p.product == "") {
		return nil
	}
	return &brokerReplies{byCaller: map[string]*replyQueue{}}
}

// callerOf returns the reply address that a copy for a broker must not keep, or "". The result is a view of the
// payload. A mirror's service or a reader of dead letters is not meant to answer.
func callerOf(cp *Copy) string {
	d := cp.delivery
	address := d.replyTo()
	if _, ok := replyNode(address); !ok || cp.plannedTarget().optional || d.isDeadLetter() {
		return ""
	}
	return view(address)
}

// replyQueueFor returns the queue that a copy names as its reply-to, or nil if the copy goes unchanged. If
// isReady is false, the copy has to wait. The caller holds the lock.
func (q *sendQueue) replyQueueFor(cp *Copy) (_ *replyQueue, isReady bool) {
	caller := callerOf(cp)
	if caller == "" {
		return nil, true
	}
	x := q.conn.replies.broker.byCaller[caller]
	if x == nil {
		x = q.askForReplyQueue(cp, caller)
		if x == nil {
			return nil, true
		}
		q.askForWaitingCallers()
	}
	x.usedAt = q.conn.clock()
	return x, x.isReady()
}

// askForWaitingCallers saves each of the queue's waiting requests a round trip of its own. Their callers are
// then known, so the next scan comes only when a later request has reached the front.
func (q *sendQueue) askForWaitingCallers() {
	for i := range q.waiting.count {
		cp := q.waiting.at(i)
		if caller := callerOf(cp); caller != "" && q.conn.replies.broker.byCaller[caller] == nil {
			q.askForReplyQueue(cp, caller)
		}
	}
}

// isReady reports whether a reply to the queue's name would reach the caller, at the broker and at each router.
func (x *replyQueue) isReady() bool {
	if x.name != "" && !x.isKnown {
		x.isKnown = x.conn.node.replyQueues.isNameKnown(x.alias, x.watch, x.namedAt)
	}
	return x.isKnown
}

// askForReplyQueue attaches the link of a new queue. It returns nil if the caller is to have none.
func (q *sendQueue) askForReplyQueue(cp *Copy, caller string) *replyQueue {
	c := q.conn
	n := c.node
	refusedAt := q.peer.replyRefusal.at
	if (refusedAt != 0 && c.clock()-refusedAt < int64(askAgainAfter)) || !n.replyQueues.mayHaveCaller(caller) {
		return nil
	}
	x := &replyQueue{caller: strings.Clone(caller), conn: c, askedAt: c.clock(), usedAt: c.clock()}
	x.watch = n.newCallerWatch(x.caller)
	x.link = &inboundLink{conn: c, kind: replyQueueLink, owner: x, target: x.caller, hasTarget: true, hasStore: true}
	s, err := c.replies.broker.sessionFor(q)
	switch {
	case err != nil:
	case cp.delivery.repliesToTopic() && q.peer.product != product.RabbitMQ:
		err = x.askForTopic(s)
	default:
		err = x.attach(s, wire.TemporarySource())
	}
	if err != nil {
		q.peer.noteReplyRefusal(err)
		return nil
	}
	c.replies.broker.byCaller[x.caller] = x
	n.replyQueues.add(x)
	return x
}

// attach attaches the link that brings the replies.
func (x *replyQueue) attach(s *engine.Session, source *wire.Source) (err error) {
	n := x.conn.node
	x.link.link, err = s.Attach(engine.AttachOptions{
		Name: fmt.Sprintf("%s/reply-queue/%d", n.name, n.nextID.Add(1)), Role: engine.RoleReceiver,
		Source: source, Target: &wire.Target{},
		SenderMode: engine.SenderUnsettled, ReceiverMode: engine.ReceiverFirst, Context: x.link,
	})
	if err != nil {
		return err
	}
	x.link.joinSession()
	x.conn.links++
	n.stats.count.by.links[x.link.class()].Add(1)
	return nil
}

// end detaches the queue's links.
func (x *replyQueue) end(why *engine.LinkError) {
	if x.link.link != nil {
		x.link.link.Detach(why)
	} else {
		x.topic.link.Detach(why)
	}
}

// sessionFor returns a session with a free handle. A new session has the limit of q's, which has begun.
func (b *brokerReplies) sessionFor(q *sendQueue) (*engine.Session, error) {
	if !q.peer.offersRelay() { // RabbitMQ 3 has neither that nor temporary queues.
		return nil, errors.New("it offers no ANONYMOUS-RELAY, so the router does not ask for one")
	}
	if len(b.byCaller) >= maxReplyQueues {
		return nil, fmt.Errorf("the router has %d of them there, which is its limit", maxReplyQueues)
	}
	_, limit := q.link.Session().Handles()
	b.sessions = slices.DeleteFunc(b.sessions, (*engine.Session).Ended)
	for _, s := range b.sessions {
		if used, _ := s.Handles(); used < limit {
			return s, nil
		}
	}
	s, err := q.conn.transport.Engine.Begin()
	if err == nil {
		b.sessions = append(b.sessions, s)
	}
	return s, err
}

func (p *peer) noteReplyRefusal(err error) {
	if p.replyRefusal.at == 0 {
		p.node.log.Warn("hop gives no temporary queue: replies that are sent there do not reach callers at this router",
			"hop", p.endpoint.Text, "error", reasonOf(err))
	}
	p.replyRefusal = replyQueueRefusal{now(), peerText(reasonOf(err))}
}

// describe returns the hop's warning, which is empty unless the refusal is recent.
func (r replyQueueRefusal) describe(at int64) problem.Finding {
	if r.at == 0 || at-r.at > int64(refusalShownFor) {
		return problem.Finding{}
	}
	return problem.Finding{
		Reason: "it gives no temporary queue, so replies that are sent there do not reach callers here", Error: r.why,
		Advice: "let the hop's user make temporary queues, or attach the service to the router, behind a source",
	}
}

func (x *replyQueue) handleAttached(l *engine.Link) {
	c := x.conn
	name := l.Remote().Source.Address
	alias, err := c.node.replyQueues.aliases.add(c, name, x.caller)
	if err != nil {
		l.Detach(&engine.LinkError{Condition: wire.CondInvalidField, Text: err.Error()})
		return
	}
	x.name = name
	x.alias = alias
	x.namedAt = now()
	x.watch.start(name)
	x.link.scheduleCredit()
	c.dialled.replyRefusal = replyQueueRefusal{}
	c.dialled.recovery.attachDue = true
}

// handleDetached forgets the queue, which the broker deletes with its link. The caller's next request gets a new one.
func (x *replyQueue) handleDetached(err error) {
	c := x.conn
	x.hasEnded = true
	if x.topic != nil && !x.topic.link.Session().Ended() {
		x.topic.link.Detach(nil)
	}
	delete(c.replies.broker.byCaller, x.caller)
	c.node.replyQueues.remove(x)
	x.watch.stop()
	c.dialled.recovery.attachDue = true
	switch {
	case x.name != "":
		c.node.replyQueues.aliases.retire(x.name)
	case err != nil && (c.transport.Engine.IsOpen() || quarantine.RefusalOf(err).MayRefuseLink()):
		c.dialled.noteReplyRefusal(err)
	}
}

func (x *replyQueue) limitCredit(have, free int) int { return x.link.creditForSender(have, free) }

// admit routes a reply to the caller, whatever its own address is.
func (x *replyQueue) admit(d *delivery) bool {
	n := x.conn.node
	if !n.replyQueues.mayHaveCaller(x.caller) && n.isOwnReplyAddress(x.caller) { // The queue is about to end.
		n.stats.count.repliesLost.Add(1)
		d.accept()
		return false
	}
	x.link.giveName(d, x.caller)
	return true
}

func (*replyQueue) holdUndeliverable(*delivery, *plan) bool { return false }
func (*replyQueue) handleOutcome(*delivery, Outcome)        {}
