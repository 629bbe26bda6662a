package dataplane

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/attempts"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/keyorder"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable"
)

// source pulls messages from one broker queue, on an inbound link of the kind sourceLink. Its work
// is split over these files:
//
//	source.go           the link is kept attached; source_idle.go detaches it while there is no receiver
//	source_window.go     it gets credit, by source_demand.go, unless source_missing.go finds an obstacle
//	source_hold.go       a message is admitted, and held if it has no receiver
//	source_wait.go       its copies wait for their receivers, and follow edits
//	source_outcome.go    its outcome goes to the broker, or it is held for a retry
//	source_retry.go      its attempts are recorded
//	source_refusal.go    some failures are final
//	source_attempts.go   a job that keeps failing lets the others pass
//	source_aside.go      one that has failed for good, and has no dead letter, is set aside
//	source_keys.go       the jobs of a hash group's key keep their order
//	source_pause.go      the source pauses after a final failure, or after lost links (source_loss.go)
//	source_withdraw.go   unsent copies end when the broker has the message back (also source_takenback.go)
//	source_log.go        a stream is refused, since the source keeps no position in it
//	source_router.go     a router that it pulls from is told each failure
//	source_carry.go      a carrier has special rules
//
// A source has its own connection. A broker counts a redelivery for every unsettled message when a
// connection ends, and it may end or block a connection because of what the node sends on it.
type source struct {
	// These never change.
	node     *Node
	config   Source
	peer     *peer            // not in hopSet.peers, and without send queues
	selector *routetable.When // nil if there is none
	ctx      context.Context  // ends when a retired source has finished, or the node stops
	cancel   context.CancelFunc

	origin    string       // guarded by sourceSet.mu
	paths     *list.List   // to its broker's callers, or nil; guarded by replyRoutes.mu
	retiredAt atomic.Int64 // when the source was deleted or replaced, or 0

	// strandedAt is when the name of an attached carrier stopped leading to another broker, or 0.
	strandedAt atomic.Int64

	// The peer's lock guards the rest.
	link       *inboundLink       // nil from a detach until the next attach is sent
	attached   bool               // the broker has accepted link
	askedAt    int64              // when the attach was sent
	hangUp     context.CancelFunc // ends the current connection
	linkErr    error              // why the link ended, if the connection outlived it
	warned     bool               // the current outage has been logged
	foundTopic bool               // Artemis has refused the previous link because the address is a topic
	selects    bool               // the broker does not apply the selector, so the node tests each message

	isServedByRouter bool // its latest message had awaitedKey, so no broker counts redeliveries

	idleLink  *inboundLink // the link while detached for lack of a receiver or a route
	flowedAt  int64        // when the source was last attached and lacked nothing, or 0
	idleSince int64        // when the last receiver left, or 0

	// report holds the state for operators. Its State applies only while no link is attached, and
	// its Received excludes the messages of the current link.
	report SourceState
	blank  Message // an empty message, used to find the plan of the link's target
	marks  sourceMarks

	sourceFailures
	window pullWindow
	owed   owedMessages
	pause  *sourcePause // nil unless the source is paused
	losses int          // link ends with unsettled messages since a message was last accepted

	firstCredit firstCreditOfLink
	earlyEnds   int // how many links in a row the broker has ended early: see noteEnd

	loops        uint64 // messages that went to the dead letter because of a loop
	loopWarnedAt int64  // when a loop was last logged
	redelivered  uint32 // the highest delivery count that the log has warned of
	readsLog     bool   // a message has had an offset
	isStream     bool   // RabbitMQ has shown a stream at the latest attach
}

// newSource makes a source of a valid configuration.
func newSource(n *Node, config Source) *source {
	s := &source{node: n, config: config, report: SourceState{State: string(problem.SourceConnecting)}}
	s.attempts = attempts.NewLedger(&n.sources.pools)
	s.ctx, s.cancel = context.WithCancel(n.ctx)
	if strings.TrimSpace(config.Selector) != "" {
		s.selector, _ = predicate.CompileSelector(config.Selector)
	}
	account := &access.Account{Send: access.GrantsOfPubSub()}
	if scheme, reserved := address.ReservedScheme(config.To); reserved && !address.IsPubSub(scheme) {
		account.Send = access.GrantsOfSchemes(scheme) // An operator has chosen the name.
	}
	hop, _ := config.Hop()
	s.peer = &peer{node: n, endpoint: *hop, owner: s, account: account, count: &n.stats.otherHops}
	return s
}

// lock takes the source's lock, and returns a function that releases it and flushes the connection.
func (s *source) lock() (release func()) {
	s.peer.mu.Lock()
	if c := s.peer.conn; c != nil {
		return c.release
	}
	return s.peer.mu.Unlock
}

// run keeps the source connected until its context ends. When the link ends, the connection is
// closed too, so the next attempt uses the current login and tries the failover addresses.
func (s *source) run() {
	s.node.hops.redial(s.ctx, 5*time.Second, nil, func(retry *backoff.Backoff) bool {
		started := time.Now()
		ctx, hangUp := context.WithCancel(s.ctx)
		s.peer.mu.Lock()
		s.hangUp = hangUp
		s.linkErr = nil
		s.firstCredit = firstCreditOfLink{}
		accepted := s.report.Accepted
		s.peer.mu.Unlock()
		id := s.node.hops.containerIDs.Acquire(s.node.name + "/source/" + s.config.Name)
		_, err := s.peer.connect(ctx, id)
		s.node.hops.containerIDs.Release(id)
		hangUp()
		if s.ctx.Err() != nil {
			return false
		}
		if isPrompt := s.noteDisconnect(err, accepted); isPrompt || time.Since(started) > stableAfter {
			retry.Reset()
		}
		return true
	})
}

// errReattach ends a link that the node replaces on purpose.
var errReattach = errors.New("the source attaches again")

// noteDisconnect records why an attempt ended, and logs one warning per outage. It reports whether
// the next attempt should follow promptly, which it should if a message was accepted or if the link
// ended early. A restarting broker is then found to be down, and is not mistaken for a broker that
// fails on a message.
func (s *source) noteDisconnect(err error, acceptedBefore uint64) (isPrompt bool) {
	defer s.lock()()
	if s.firstCredit.at == 0 {
		s.earlyEnds = 0
	}
	isPrompt = s.report.Accepted > acceptedBefore || s.earlyEnds > 0
	err = cmp.Or(s.linkErr, err)
	s.idleLink = nil
	s.report.State = string(problem.SourceReconnecting)
	if quarantine.RefusalOf(err).MayRefuseLink() {
		s.report.State = string(problem.SourceRefused)
	}
	if err == errReattach || err == errPrimaryBack {
		return isPrompt
	}
	s.noteError(problem.Finding{Error: reasonOf(err)})
	if !s.warned {
		s.warned = true
		s.node.log.Warn("source unavailable; retrying", "source", s.config.Name, "url", s.config.URL, "error", s.report.LastError)
	}
	return isPrompt
}

func (s *source) noteError(f problem.Finding) {
	s.report.setLastError(f)
	s.report.LastErrorAt = time.Now()
}

// attach asks the broker for the link. It gets credit only after the broker's answer. The caller
// holds the lock.
func (s *source) attach(c *conn) {
	if s.isRetired() { // A renewal may have waited for the same outcomes as the retirement.
		s.cancel()
		return
	}
	in := &inboundLink{conn: c, kind: sourceLink, owner: s, target: s.config.To, hasTarget: s.config.To != ""}
	s.idleLink = in
	// Do not attach even briefly: an attach may create the queue, and a detach may delete it.
	if s.missingForLink() != "" {
		s.warned = false
		return
	}
	s.idleLink = nil
	s.strandedAt.Store(0)
	s.firstCredit = firstCreditOfLink{}
	var desired []wire.Symbol
	if c.claimsOtherNode() {
		desired = []wire.Symbol{capReturnsReplies, capTellsFailures}
	}
	l, err := s.peer.session.Attach(engine.AttachOptions{
		Name: fmt.Sprintf("%s/source/%s/%d", s.node.name, s.config.Name, s.node.nextID.Add(1)), Role: engine.RoleReceiver,
		Source: s.terminus(), Target: &wire.Target{}, SenderMode: engine.SenderUnsettled, ReceiverMode: engine.ReceiverFirst,
		Desired: desired, Context: in,
	})
	if err != nil {
		s.disconnect(err)
		return
	}
	in.link = l
	s.link = in
	s.askedAt = now()
	in.joinSession()
	c.links++
	s.node.stats.count.by.links[in.class()].Add(1)
}

func (s *source) terminus() *wire.Source {
	from := &wire.Source{Address: s.peer.endpoint.Name, HasAddress: true}
	for _, name := range s.config.Capabilities {
		from.Capabilities = append(from.Capabilities, wire.Symbol(name))
	}
	if s.impliesQueue() {
		from.Capabilities = []wire.Symbol{capQueue}
	}
	if s.selector != nil {
		from.Filter = selectorFilter(s.config.Selector)
	}
	return from
}

// impliesQueue reports whether the source asks for a queue although it has no capabilities. Artemis
// would make a topic of a new address, which keeps no messages while the source is detached.
func (s *source) impliesQueue() bool {
	name := s.peer.endpoint.Name
	mayBeQueue := product.IsPlainAtArtemis(name) && !address.IsTopic(name)
	return mayBeQueue && s.peer.isArtemis.Load() && len(s.config.Capabilities) == 0 && !s.foundTopic
}

// readsTopic reports whether the source's messages are not the jobs of a queue, so that it may miss some.
func (s *source) readsTopic() bool {
	return s.foundTopic || slices.Contains(s.config.Capabilities, string(capTopic))
}

// disconnect starts closing the connection. The caller holds the lock.
func (s *source) disconnect(why error) {
	s.linkErr = cmp.Or(s.linkErr, why)
	s.hangUp()
}

// handleAttached handles the broker's answer, which lists the filters that it applies (AMQP 1.0
// part 3, 3.5.3).
func (s *source) handleAttached(l *engine.Link) {
	answer := l.Remote().Source
	s.attached = true
	s.warned = false
	s.report.State = string(problem.SourceReconnecting)
	s.selects = s.selector != nil && !slices.ContainsFunc(answer.Filter, func(filter wire.KV) bool {
		_, ok := wire.SelectorValue(filter)
		return ok
	})
	s.isStream = s.peer.product == product.RabbitMQ && isStreamAtRabbitMQ(l.Remote())
	if s.refusesStream() {
		s.pauseForLog()
	} else if s.isStream {
		s.noteLog()
	}
	s.node.log.Info("source attached", "source", s.config.Name, "url", s.config.URL)
	s.link.scheduleCredit()
}

// handleDetached forgets the link. The broker takes its unsettled messages back.
func (s *source) handleDetached(err error) {
	l := s.link
	isIdle := s.idleLink != nil
	if s.isRetired() { // A retired source must not reconnect while it waits for the clock's next tick.
		s.cancel()
	}
	s.foundTopic = !s.attached && s.impliesQueue() && product.IsWrongKindAtArtemis(err)
	if s.foundTopic {
		err = errReattach
	}
	if s.ctx.Err() == nil && !isIdle && !s.isServedByRouter {
		s.noteLoss(quarantine.RefusalOf(err), l.credit.inFlight+s.abandoned)
	}
	s.noteEnd(quarantine.RefusalOf(err), l.conn.claimsRouter() && l.conn.transport.Engine.IsBroken())
	l.gone.Store(true)
	if l.credit.inFlight > len(s.held()) {
		s.node.clock.scheduleWithdrawal()
	}
	for _, h := range s.held() {
		s.noteReturned(h)
	}
	s.report.Received += l.messages
	s.link = nil
	s.attached = false
	s.window = pullWindow{}
	s.abandoned = 0
	s.isServedByRouter = false
	s.missingAtHops = nil
	s.attempts.Clear()
	s.keys = keyorder.Queues{}
	if l.conn.transport.Engine.IsOpen() && !isIdle {
		s.disconnect(cmp.Or(err, errors.New("the broker has closed the link")))
	}
}

// retire stops a source. Its connection ends when the copies that were sent have settled.
func (s *source) retire() {
	defer s.lock()()
	s.retiredAt.Store(now())
	s.node.clock.scheduleWithdrawal()
	s.checkLink(now())
	s.node.log.Info("source removed", "source", s.config.Name)
}

// isRetired reports whether the source was deleted or replaced. Any goroutine may call it.
func (s *source) isRetired() bool { return s.retiredAt.Load() != 0 }

// isGivingBack reports whether the broker is about to get the source's messages back, because the
// source is retired or stranded.
func (s *source) isGivingBack() bool { return s.isRetired() || s.strandedAt.Load() != 0 }

// retireGrace is how long a retired source waits for outcomes. The broker delivers a message again
// if its outcome comes later.
const retireGrace = 5 * time.Second

// checkLink ends a connection that has no further use, and otherwise schedules a review of the
// link's credit. The caller holds the lock.
func (s *source) checkLink(at int64) {
	switch {
	case s.isRetired() && (!s.awaitsOutcomes() || at-s.retiredAt.Load() > int64(retireGrace)):
		s.releaseUnseen()
		s.cancel()
	case s.link != nil && !s.attached && at-s.askedAt > int64(attachTimeout):
		s.disconnect(fmt.Errorf("the broker has not answered the attach within %v", attachTimeout))
	}
	if s.config.Carry {
		s.checkCarrier(at)
	} else {
		s.checkIdle(at)
	}
	if s.link != nil {
		s.checkWindow(at)
		if s.attached && s.waitingFor().text == "" {
			s.flowedAt = at
		}
		s.link.scheduleCredit()
	}
}

// awaitsOutcomes reports whether the link has messages that are not held. The caller holds the lock.
func (s *source) awaitsOutcomes() bool {
	return s.link != nil && s.link.credit.inFlight != len(s.held())
}

// detachUntilNeeded detaches the link and keeps the connection. The caller holds the lock.
func (s *source) detachUntilNeeded() {
	s.releaseUnseen()
	s.idleLink = s.link // handleDetached then knows that the broker has not ended it.
	s.link.link.Detach(nil)
}

// attachTimeout leaves a broker time to elect a leader for the queue.
const attachTimeout = 30 * time.Second

// isQuiet reports whether the connection can end without a redelivery. The caller holds no lock.
func (s *source) isQuiet() bool {
	defer s.lock()()
	return s.link == nil || s.link.credit.inFlight+s.abandoned == 0
}
