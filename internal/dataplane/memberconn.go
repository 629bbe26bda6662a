package dataplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/join"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A router needs routes to the receivers at each other member. It learns them on the connection that
// it dials to that member, as announcements on one link:
//
//	a                                  b
//	attach to receiversAddress  ---->
//	                            <----  all of b's interests, perhaps in several parts
//	adds a route to each, reports a gap if it owes one, and counts b as connected
//	                            <----  from then on, the changes
//
// The routes outlive the connection, so that a short break loses nothing. member.go decides when
// they go.

// processProperty is the property of a router's open frame that changes at each start of its
// process. It shows that a member has restarted, and tells two routers with one id apart.
const processProperty = "fingerpost-process"

func processOf(c *conn) string {
	value, _ := c.transport.Engine.Remote().Properties.Get(processProperty)
	text, _ := value.(string)
	return text
}

var errRestarted = errors.New("it has restarted")

// memberConn holds the peer, the send queues and the routes for one process of a member. They
// outlive a connection. They end with the process, because the next process numbers its interests
// afresh.
type memberConn struct {
	*member
	peer *peer

	// The peer's lock guards these. The member's goroutine may read them once a dial has returned.
	hasOpened bool
	process   string
	isOver    bool         // another process of the member has answered
	link      *engine.Link // the link on which announcements arrive
	parts     []byte       // the frames of the next announcement received so far

	// The member's goroutine owns these.
	conn      *amqp.Conn
	received  chan []byte                // holds one announcement, which is all that the member has credit for
	interests map[uint64]*remoteInterest // keyed by the interest's id at the member
}

// remoteInterest represents the receivers at another member that share one interest: the same
// pattern, selector, pick and optional flag. It is the hop link:MEMBER/N.
type remoteInterest struct {
	interest.Interest
	conn *memberConn
	id   uint64 // the interest's id at the member
	name string // the hop's name, which no other interest ever gets

	// servedAs names its receivers for a retry. Unlike name, it stays if the member is forgotten and returns.
	servedAs string

	drain pick.Drained // the drain that would cover its receivers

	gone      atomic.Bool
	hasCredit atomic.Bool  // a competing consumer has credit, as last announced
	busy      atomic.Int32 // the copies that were routed to it alone, and have no outcome yet

	acceptedAt atomic.Int64 // when one of its consumers last accepted such a copy, roughly

	// These are its interest.Size, but at least 1. Unless its receivers compete, they are 1 and 0.
	consumers atomic.Int32
	window    atomic.Int32

	// These order equally busy interests: see sharing.takeTurn. A lost update only shifts a turn.
	turns      atomic.Int32 // how often it was chosen since it last went behind the others
	passedOver atomic.Int32 // how many others have gone behind it since
}

// connect dials the member, and tracks its receivers until the connection ends. It reports whether
// it learned them.
func (m *member) connect(all *membership) (wasUp bool, err error) {
	n := m.node
	o, err := n.hops.memberDialOptions(all.hops[m.name])
	if err != nil {
		return false, err
	}
	if m.routes == nil {
		m.routes = m.newConn()
	}
	x := m.routes
	o.SASL = all.Dial(m.name)
	o.Lock = &x.peer.mu
	o.SetIdleTimeout(memberIdleTimeout)
	o.Engine.MaxMessageSize = 0
	timeout := failover.DialTimeout(&o)
	if m.forgetAt != 0 {
		timeout = min(timeout, time.Duration(m.forgetAt-now()))
	}
	ctx, cancel := context.WithTimeout(n.ctx, timeout)
	defer cancel()
	x.received = make(chan []byte, 1)
	x.conn, err = amqp.Dial(ctx, o, func(ac *amqp.Conn) amqp.Owner {
		return &conn{node: n, transport: ac, id: n.nextID.Add(1), dialled: x.peer}
	})
	if err == nil {
		wasUp, err = x.follow(all)
		x.conn.Close(nil)
		<-x.conn.Done()
	}
	x.peer.markDown(hopIsInterrupted)
	x.peer.mu.Lock()
	defer x.peer.mu.Unlock()
	x.peer.failure = quarantine.RefusalOf(err)
	if x.isOver {
		return false, errRestarted
	}
	return wasUp, err
}

// follow applies the member's announcements until the connection has to end. The first
// announcements list all of the member's interests, so they also show which known interests have
// ended.
func (x *memberConn) follow(all *membership) (wasUp bool, err error) {
	n := x.node
	unconfirmed := maps.Clone(x.interests)
	lasting, cancel := context.WithCancel(n.ctx)
	defer cancel()
	var told gapReport
	isFirst := true
	for {
		select {
		case payload := <-x.received:
			a, err := interest.Decode(payload)
			if err != nil {
				return wasUp, fmt.Errorf("read its receivers: %w", err)
			}
			for _, y := range a.Added {
				delete(unconfirmed, y.ID)
			}
			if isFirst {
				n.cluster.noteRoutesArriving(x.name)
				n.passing.links.ForgetTemporaries(x.name)
				n.replyQueues.aliases.forget(x.name)
				isFirst = false
			}
			n.passing.links.LearnTemporaries(x.name, a.Temporaries)
			n.replyQueues.aliases.learn(x.name, a.Aliases)
			if a.Claims != nil {
				x.setClaims(a.Claims)
			}
			isComplete := !wasUp && !a.More
			if isComplete {
				a.Removed = slices.AppendSeq(a.Removed, maps.Keys(unconfirmed))
			}
			x.apply(a)
			if !a.More {
				x.noteCaughtUp(a.NextID)
			}
			for nodeID, login := range a.Sites {
				n.sites.forgetMoved(join.Identity{NodeID: nodeID, Login: login})
			}
			if len(a.Gaps) > 0 {
				n.sites.closeSubscribersOf(slices.Collect(maps.Keys(a.Gaps)), nil, "a site of the member "+x.name)
			}
			if len(a.Added) > 0 {
				n.sites.awaitAnswers()
			}
			x.conn.Do(func() { x.link.Grant(1) })
			if isComplete {
				wasUp = true
				told = x.reportGap()
				x.noteConnected()
				x.offerStreams(lasting, all)
				n.log.Info("member connected", "member", x.name, "url", all.hops[x.name].Text, "routes", len(x.interests))
			}
		case <-told:
			n.cluster.mu.Lock()
			n.cluster.endAbsence(x.name)
			n.cluster.mu.Unlock()
		case <-x.changed:
			if err := x.mustRedial(all); err != nil {
				return wasUp, err
			}
		case <-x.conn.Done():
			return wasUp, x.conn.Err()
		case <-n.ctx.Done():
			return wasUp, nil
		}
	}
}

func (m *member) newConn() *memberConn {
	x := &memberConn{member: m, interests: map[uint64]*remoteInterest{}}
	x.peer = &peer{
		node: m.node, owner: x, member: x, key: fmt.Sprintf("member %d", m.node.nextID.Add(1)), queues: map[queueKey]*sendQueue{}, running: true,
		endpoint: routetable.Hop{Scheme: "link", Name: m.name, Text: memberOrigin(m.name)},
		account:  &access.Account{Name: memberOrigin(m.name), Send: nobody(), Receive: nobody()},
	}
	return x
}

func (x *memberConn) isQuiet() bool { return x.peer.isQuiet() }

// attach registers the peer with the node, and asks for announcements. The caller holds the lock.
func (x *memberConn) attach(c *conn) {
	n := x.node
	p := x.peer
	x.isOver = x.hasOpened && x.process != processOf(c)
	if x.isOver {
		p.down.Store(true)
		c.transport.CloseLocked(nil)
		return
	}
	if !x.hasOpened {
		n.mu.Lock()
		p.count = n.stats.hopCountFor(p.endpoint.Text)
		n.hops.peers[p.key] = p
		n.mu.Unlock()
	}
	x.hasOpened = true
	x.process = processOf(c)
	x.parts = nil
	p.attach(c)
	p.sessionPerLink = true              // A closed session window then holds up only the senders of one link.
	s, err := c.transport.Engine.Begin() // The window of the reply link's session may close.
	if err != nil {
		s = p.session
	}
	x.link, err = s.Attach(engine.AttachOptions{
		Name: n.name + "/receivers", Role: engine.RoleReceiver, SenderMode: engine.SenderSettled,
		Source: &wire.Source{Address: receiversAddress, HasAddress: true}, Target: &wire.Target{},
		Credit: 1, Context: x,
	})
	if err != nil {
		c.transport.CloseLocked(&engine.ConnectionError{
			Condition: wire.CondResourceLimitExceeded,
			Text:      "no link for announcements: " + err.Error(),
		})
	}
}

// handleTransfer collects an announcement for the member's goroutine. The caller holds the lock.
func (x *memberConn) handleTransfer(payload []byte, last bool) {
	if len(x.parts)+len(payload) > maxWhole {
		x.link.Detach(&engine.LinkError{Condition: wire.CondMessageSizeExceeded, Text: "an announcement is too large"})
		return
	}
	x.parts = append(x.parts, payload...)
	if last {
		x.received <- x.parts // This does not block: credit is given only when the channel is empty.
		x.parts = nil
	}
}

// apply changes the routes to the member's receivers. An interest is in cluster.remote for at least as
// long as its route is in the table.
func (x *memberConn) apply(a *interest.Announcement) {
	n := x.node
	var commands []admin.Command
	var removed []*remoteInterest
	n.cluster.mu.Lock()
	for _, y := range a.Added {
		if known := x.interests[y.ID]; known != nil {
			known.hasCredit.Store(false) // As for a new interest, only a.Credit sets it.
			continue
		}
		if !n.cluster.isSharedInterest(y.Interest) {
			continue
		}
		in := &remoteInterest{
			Interest: y.Interest,
			conn:     x,
			id:       y.ID,
			drain:    pick.ReceiversOf(y.Pattern, y.Optional),
			servedAs: fmt.Sprintf("interest %d of %q %q", y.ID, x.name, x.process),
			name:     url.QueryEscape(x.name) + "/" + strconv.FormatUint(n.nextID.Add(1), 10),
		}
		in.consumers.Store(1) // Only competing receivers are announced with a size.
		x.interests[y.ID] = in
		n.cluster.remote[in.name] = in
		commands = append(commands, admin.Subscribe{
			Origin: routetable.OriginMember + in.name, Pattern: in.Pattern, Address: "link:" + in.name, Pick: in.Pick, Optional: in.Optional, Selector: in.Selector,
		})
	}
	n.cluster.mu.Unlock()
	for id, size := range a.Sizes {
		if in := x.interests[id]; in != nil {
			in.consumers.Store(int32(min(max(size.Consumers, 1), unlimited)))
			in.window.Store(int32(min(max(size.Window, 1), unlimited)))
		}
	}
	x.setCredit(a.Credit, true)
	x.setCredit(a.NoCredit, false)
	for _, id := range a.Removed {
		if in := x.interests[id]; in != nil {
			delete(x.interests, id)
			removed = append(removed, in)
			commands = append(commands, admin.Withdraw{Origin: routetable.OriginMember + in.name})
		}
	}
	x.commit(commands, removed)
}

func (x *memberConn) setCredit(ids []uint64, has bool) {
	for _, id := range ids {
		if in := x.interests[id]; in != nil {
			in.hasCredit.Store(has)
		}
	}
}

// commit applies the commands to the table, and then forgets the removed interests.
func (x *memberConn) commit(commands []admin.Command, removed []*remoteInterest) {
	n := x.node
	for _, in := range removed {
		in.gone.Store(true)
	}
	n.core.DoAll(admin.Caller{Via: memberOrigin(x.name)}, commands, func(_ int, err error) {
		if err != nil {
			n.log.Error("failed to update the route to a member's receiver", "member", x.name, "error", err)
		}
	})
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	for _, in := range removed {
		delete(n.cluster.remote, in.name)
	}
}

// close withdraws the routes, and then releases the unsent copies. It is called only while
// disconnected.
func (x *memberConn) close() {
	p := x.peer
	p.down.Store(true)
	x.node.passing.links.ForgetTemporaries(x.name)
	x.node.replyQueues.aliases.forget(x.name)
	if len(x.interests) > 0 {
		x.commit([]admin.Command{admin.Withdraw{Origin: memberOrigin(x.name) + "/"}}, slices.Collect(maps.Values(x.interests)))
	}
	if x.hasOpened {
		p.beginLeaving()
	}
}
