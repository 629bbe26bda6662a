package dataplane

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/join"
)

// A site joins on each new connection to its hub. It sends no message there until it has attached its
// receivers, since the hub would route that message without them.

// rejoinAfter is the pause before a site asks again on a connection where it was refused.
const rejoinAfter = 5 * time.Second

// joinLine is a site's state on its present connection. The peer's lock guards it.
type joinLine struct {
	link       *engine.Link // to joinAddress; nil while there is none
	parts      []byte       // the frames of the next update so far
	isAccepted bool         // the hub has accepted link
	isReady    bool         // interests may be attached
	isLeaving  bool         // the node stops
	retryAt    int64        // when a refused site asks again, or 0
	askedAt    int64
	inputs     uint32          // the engine's count at the latest tick
	heardAt    int64           // the latest tick at which that had changed
	roundTrip  int64           // of the attach to joinAddress
	shared     *engine.Session // see sessionForInterest
}

// attach asks the hub to take the site. The caller holds the peer's lock, as for the methods below.
func (x *hubJoin) attach(c *conn) {
	for _, h := range x.links { // The earlier connection lives on for a moment after a renewal.
		h.end()
	}
	clear(x.links)
	x.line = joinLine{isLeaving: x.line.isLeaving}
	x.noteBreak(now())
	x.peer.isJoining = true
	x.ask(c)
}

func (x *hubJoin) ask(c *conn) {
	x.line.retryAt = 0
	if !c.claimsOtherNode() {
		x.noteRefusal(c, "the server at that address is this router itself, or no Fingerpost router")
		return
	}
	s, err := c.transport.Engine.Begin()
	if err == nil {
		x.line.askedAt = now()
		x.line.link, err = s.Attach(engine.AttachOptions{
			Name: x.node.name + "/join", Role: engine.RoleReceiver, SenderMode: engine.SenderSettled,
			Source: &wire.Source{Address: joinAddress, HasAddress: true}, Target: &wire.Target{}, Context: x,
			Properties: wire.Map{{Key: siteNameProperty, Value: x.node.name}, {Key: failoverProperty, Value: x.hasFailover()}},
		})
	}
	if err != nil {
		x.noteRefusal(c, err.Error())
	}
}

// timeThroughHub returns how long a message of some size may take to come back from the peer, if that is
// the hub, and otherwise 0. A new receiver's link takes three round trips, and a large message takes more.
func (p *peer) timeThroughHub(size int) int64 {
	const bytesPerRoundTrip = 64 << 10
	if x := p.hub.Load(); x != nil {
		return int64(3+size/bytesPerRoundTrip) * x.line.roundTrip
	}
	return 0
}

func (x *hubJoin) hasFailover() bool { return len(x.peer.settings().Failover) > 0 }

// handleAttached goes on when the hub has accepted the site. From here on, no message skips the hub until the
// hub has answered for its name. So the list of the names that were served alone is complete.
func (x *hubJoin) handleAttached(c *conn, l *engine.Link) {
	if !hasTrueProperty(l.Remote(), joinedProperty) {
		l.Detach(&engine.LinkError{Condition: wire.CondNotImplemented, Text: "the hub has passed the join to a broker: upgrade it"})
		return
	}
	c.transport.AgreeIdleTimeout(memberIdleTimeout)
	x.line.isAccepted = true
	x.line.roundTrip = now() - x.line.askedAt
	x.peer.isJoining = true
	x.resetAnswers(c)
	c.runAfterEdits(func() {
		x.node.start(func() {
			x.node.awaitLookups()
			c.transport.Do(func() { x.announceAll(c, l) })
		})
	})
}

func hasTrueProperty(a *wire.Attach, name wire.Symbol) bool {
	value, _ := a.Properties.Get(string(name))
	return value == true
}

// announceAll tells the hub what the site has served alone, and attaches its interests.
func (x *hubJoin) announceAll(c *conn, l *engine.Link) {
	if l != x.line.link {
		return
	}
	x.mu.Lock()
	served := x.served.report()
	x.setState(joinIsUp, now())
	x.refusal = ""
	x.mu.Unlock()
	for _, pattern := range served {
		x.reportServed(pattern)
	}
	x.line.isReady = true
	x.readFeed()
	for _, id := range slices.Sorted(maps.Keys(x.groups)) {
		x.updateLink(x.groups[id])
	}
	l.Grant(1)
	x.resumeSending()
	x.node.log.Info("joined the hub", "hub", endpointText(&x.peer.endpoint), "interests", len(x.links))
}

func (x *hubJoin) reportServed(pattern string) {
	x.line.link.SendFlow(&wire.Flow{Properties: wire.Map{{Key: servedProperty, Value: pattern}}})
}

func (x *hubJoin) resumeSending() {
	x.peer.isJoining = false
	for _, q := range x.peer.allQueues() {
		q.sendWaiting()
	}
}

// handleTransfer applies an update, and confirms it by the next credit.
func (x *hubJoin) handleTransfer(c *conn, l *engine.Link, payload []byte, last bool) {
	if len(x.line.parts)+len(payload) > join.MaxUpdate {
		l.Detach(&engine.LinkError{Condition: wire.CondMessageSizeExceeded, Text: "the hub's answer is larger than 1 MiB"})
		return
	}
	x.line.parts = append(x.line.parts, payload...)
	if !last {
		return
	}
	u, err := join.DecodeUpdate(x.line.parts)
	x.line.parts = nil
	if err != nil {
		l.Detach(&engine.LinkError{Condition: wire.CondDecodeError, Text: err.Error()})
		return
	}
	x.applyAnswers(c, u.Answers)
	x.closeSubscribers(u.Gaps)
	c.runAfterEdits(func() { l.Grant(1) })
}

// handleDetached handles the end of the link to joinAddress, which may be that of its connection.
func (x *hubJoin) handleDetached(c *conn, l *engine.Link, err error) {
	if l != x.line.link {
		return
	}
	wasReady := x.line.isReady
	x.line = joinLine{isLeaving: x.line.isLeaving}
	switch {
	case x.line.isLeaving:
	case !c.transport.Engine.IsOpen():
		x.noteBreak(lastHeardBefore(err))
	case wasReady || err == nil:
		x.noteBreak(now())
		c.transport.CloseLocked(nil)
	default:
		x.noteRefusal(c, describeRefusalOfJoin(err))
		x.node.clock.schedule(func() { c.transport.Do(func() { l.Session().End(nil) }) })
	}
}

// lastHeardBefore returns when the last frame has arrived on a line that has just ended with err.
func lastHeardBefore(err error) int64 {
	if e, ok := errors.AsType[*engine.ConnectionError](err); ok && e.Silent {
		return now() - 2*int64(memberIdleTimeout)
	}
	return now()
}

func describeRefusalOfJoin(err error) string {
	e, ok := errors.AsType[*engine.LinkError](err)
	switch {
	case !ok:
		return reasonOf(err)
	case e.Remote && e.Condition != condJoinRefused && e.Condition != wire.CondUnauthorizedAccess:
		return "the hub takes no sites, as no release up to 0.13.0 does: upgrade it (" + peerText(e.Text) + ")"
	}
	return peerText(e.Text)
}

// noteBreak begins the wait for a line that was up.
func (x *hubJoin) noteBreak(heardAt int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.state == joinIsUp {
		x.setState(joinWaits, heardAt)
	}
}

// noteRefusal makes the hub an ordinary hop, until the site asks again. A failover address must not become
// one, since its router may have another table.
func (x *hubJoin) noteRefusal(c *conn, why string) {
	x.mu.Lock()
	isNews := x.refusal != why
	x.refusal = why
	x.goAlone()
	x.mu.Unlock()
	if isNews {
		x.node.log.Warn("the join is refused: the site serves its own receivers", "hub", endpointText(&x.peer.endpoint), "reason", why)
	}
	if x.hasFailover() {
		c.transport.CloseLocked(&engine.ConnectionError{Condition: condJoinRefused, Text: why})
		return
	}
	x.line.retryAt = now() + int64(rejoinAfter)
	x.resumeSending()
}

// setState records a change of the state. The caller holds x.mu.
func (x *hubJoin) setState(state joinState, at int64) {
	if x.state != state {
		x.state = state
		x.since = at
	}
}

// tick ends the waits that are over. The node's clock calls it, and holds no lock.
func (x *hubJoin) tick(at int64) {
	x.peer.mu.Lock()
	if c := x.peer.conn; c != nil && x.line.retryAt != 0 && at >= x.line.retryAt && c.transport.Engine.IsOpen() {
		x.ask(c)
	}
	if c := x.peer.conn; c != nil && c.transport.Engine.Inputs() != x.line.inputs {
		x.line.inputs = c.transport.Engine.Inputs()
		x.line.heardAt = at
	}
	heardAt := x.line.heardAt
	x.mu.Lock()
	isOver := x.state == joinWaits && at-x.since >= int64(joinWait) && !x.line.isAccepted
	if isOver {
		x.goAlone()
	}
	x.mu.Unlock()
	reason := cmp.Or(x.peer.failure.Reason, "it does not answer")
	x.peer.unlock()
	if isOver {
		x.node.log.Warn("the hub is away: the site serves its own receivers", "hub", endpointText(&x.peer.endpoint), "reason", reason)
	}
	x.answerOverdue(at, heardAt)
}

// beginLeaving takes the site's workers from the hub when the node stops, so that others get their jobs. The
// caller holds no lock.
func (x *hubJoin) beginLeaving() {
	x.peer.mu.Lock()
	defer x.peer.unlock()
	for in, h := range x.links {
		if !in.GetsCopies() {
			h.end()
		}
	}
}

// leave tells the hub that the site stops in order, after its clients have gone. The caller holds no lock.
func (x *hubJoin) leave() {
	x.node.edits.await()
	x.peer.mu.Lock()
	defer x.peer.unlock()
	x.line.isLeaving = true
	for _, h := range x.links {
		h.end()
		h.detachIfAnswered()
	}
	if l := x.line.link; l != nil {
		l.Detach(nil)
	}
}
