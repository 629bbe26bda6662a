package forwarder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/routetable"
)

// memberIdleTimeout is announced between members. One that sends no frame for twice as long is gone,
// which its routes follow within 8 s of its death.
const memberIdleTimeout = 3 * time.Second

// memberOrigin begins the origins of the routes to a member's receivers. The name is escaped, so that
// it has no slash and nothing that an address would expand.
func memberOrigin(name string) string { return routetable.OriginMember + url.QueryEscape(name) }

// member is another router of the cluster. Its goroutine keeps a connection to it.
type member struct {
	n       *Node
	name    string
	changed chan struct{} // signals that the membership has changed, or that the member has dialled
	joined  func()        // takes the member out of cluster.joining; it may be called again
}

func (n *Node) newMember(name string, awaited bool) *member {
	m := &member{n: n, name: name, changed: make(chan struct{}, 1), joined: func() {}}
	if awaited {
		m.joined = n.holdSenders()
	}
	return m
}

// run dials the member until it leaves the list or the node stops.
func (m *member) run() {
	n := m.n
	defer m.joined()
	warned := ""
	n.redial(n.ctx, 2*time.Second, m.changed, func(retry *backoff.Backoff) bool {
		all := m.membership()
		if all == nil {
			return false
		}
		wasUp, err := m.connect(all)
		if m.joined(); n.ctx.Err() != nil {
			return false
		}
		if wasUp {
			retry.Reset()
		}
		level, reason := slog.LevelDebug, reasonOfMember(err)
		if wasUp || reason != warned {
			level, warned = slog.LevelWarn, reason
		}
		n.log.Log(n.ctx, level, "no AMQP connection to a member: its receivers are out of reach", "member", m.name, "url", all.others[m.name].hop.Text, "reason", reason)
		return true
	})
}

func reasonOfMember(err error) string {
	switch {
	case errors.Is(err, engine.ErrNoMechanism):
		return "what listens there is not in a cluster, or has not joined it yet"
	case errors.Is(err, errUnlisted):
		return errUnlisted.Error() + ": if this lasts, check `routectl cluster status` and cluster.advertise"
	case errors.Is(err, engine.ErrAuthentication):
		return "what listens there is another member: check cluster.advertise"
	}
	return reasonOf(err)
}

// membership returns the list if the member is on it. Otherwise it forgets the member and returns nil.
func (m *member) membership() *membership {
	x := &m.n.cluster
	x.mu.Lock()
	defer x.mu.Unlock()
	all := x.membership.Load()
	if all.others[m.name] == nil {
		delete(x.members, m.name)
		return nil
	}
	return all
}

// memberConn is one connection to a member. Its peer, its send queues and its routes end with it, since
// the ids of interests mean nothing to the member's next process.
type memberConn struct {
	*member
	peer     *peer
	received chan []byte // an announcement; the member has credit for one

	// The peer's lock guards these.
	link  *engine.Link // on which announcements arrive
	parts []byte       // of the next announcement
	value []byte       // scratch for sendQueue.memberHead

	interests map[uint64]*remoteInterest // by the member's id; the member's goroutine owns it
}

// remoteInterest is the receivers at another member that have one interest: the hop link:MEMBER/N.
type remoteInterest struct {
	interest
	conn *memberConn
	id   uint64 // at the member
	name string // of the hop; no other interest ever has it

	gone      atomic.Bool
	hasCredit atomic.Bool  // of competing consumers, as last announced
	busy      atomic.Int32 // the copies that were routed to it alone, and have no outcome yet
}

// connect dials the member, and follows its receivers until the connection ends. It reports whether it
// has learned them.
func (m *member) connect(all *membership) (wasUp bool, err error) {
	n, hop := m.n, all.others[m.name].hop
	addresses, err := n.dialOptions(hop)
	if err != nil {
		return false, err
	}
	x := m.newConn()
	defer x.close()
	o := addresses[0]
	o.SASL, o.Lock = all.loginAt(m.name), &x.peer.mu
	o.Engine.IdleTimeout, o.Engine.MaxMessageSize = memberIdleTimeout, 0
	ctx, cancel := context.WithTimeout(n.ctx, dialTimeout(&o))
	defer cancel()
	c, err := amqp.Dial(ctx, o, func(ac *amqp.Conn) amqp.Owner { return &conn{n: n, c: ac, id: n.nextID.Add(1), dialled: x.peer} })
	if err != nil {
		return false, err
	}
	defer func() { c.Close(nil); <-c.Done() }()
	for {
		select {
		case payload := <-x.received:
			a, err := decodeAnnouncement(payload)
			if err != nil {
				return wasUp, fmt.Errorf("read its receivers: %w", err)
			}
			x.apply(a)
			c.Do(func() { x.link.Grant(1) })
			if !wasUp && !a.More {
				wasUp = true
				m.joined()
				n.log.Info("member connected", "member", m.name, "url", hop.Text, "routes", len(x.interests))
			}
		case <-m.changed:
			now := n.cluster.membership.Load()
			if !now.keeps(all, m.name) || now.others[m.name].hop.Key != hop.Key || now.self != all.self {
				return wasUp, errors.New("the list of members has changed")
			}
		case <-c.Done():
			return wasUp, c.Err()
		case <-n.ctx.Done():
			return wasUp, nil
		}
	}
}

func (m *member) newConn() *memberConn {
	x := &memberConn{member: m, received: make(chan []byte, 1), interests: map[uint64]*remoteInterest{}}
	x.peer = &peer{
		n: m.n, owner: x, member: x, key: fmt.Sprintf("member %d", m.n.nextID.Add(1)), queues: map[queueKey]*sendQueue{}, running: true,
		endpoint: routetable.Hop{Scheme: "link", Name: m.name, Text: memberOrigin(m.name)},
		account:  &admin.Account{Name: memberOrigin(m.name), Send: nobody(), Receive: nobody()},
	}
	return x
}

func (x *memberConn) isQuiet() bool { return x.peer.isQuiet() }

// attach lists the peer, and asks for announcements. The caller holds the lock.
func (x *memberConn) attach(c *conn) {
	n, p := x.n, x.peer
	p.attach(c)
	n.mu.Lock()
	p.count = n.hopCountFor(p.endpoint.Text)
	n.peers[p.key] = p
	n.mu.Unlock()
	p.sessionPerLink = true      // A closed session window then holds up only the senders of one link.
	s, err := c.c.Engine.Begin() // The window of the reply link's session may close.
	if err != nil {
		s = p.s
	}
	x.link, err = s.Attach(engine.AttachOptions{
		Name: n.name + "/receivers", Role: engine.RoleReceiver, SenderMode: engine.SenderSettled,
		Source: &wire.Source{Address: receiversAddress, HasAddress: true}, Target: &wire.Target{},
		Credit: 1, Context: x,
	})
	if err != nil {
		c.c.CloseLocked(&engine.ConnectionError{Condition: wire.CondResourceLimitExceeded, Text: "no link for announcements: " + err.Error()})
	}
}

// handleTransfer collects an announcement for the member's goroutine. The caller holds the lock.
func (x *memberConn) handleTransfer(payload []byte, last bool) {
	if len(x.parts)+len(payload) > maxWhole {
		x.link.Detach(&engine.LinkError{Condition: wire.CondMessageSizeExceeded, Text: "an announcement is too large"})
		return
	}
	if x.parts = append(x.parts, payload...); last {
		x.received <- x.parts // This does not block: credit is given only when the channel is empty.
		x.parts = nil
	}
}

// apply changes the routes to the member's receivers. An interest is in cluster.remote for at least as
// long as its route is in the table.
func (x *memberConn) apply(a *announcement) {
	n := x.n
	var commands []admin.Command
	var removed []*remoteInterest
	n.cluster.mu.Lock()
	for _, y := range a.Added {
		if x.interests[y.ID] != nil || !n.cluster.isShared(y.Pattern) {
			continue
		}
		in := &remoteInterest{interest: y.interest, conn: x, id: y.ID, name: url.QueryEscape(x.name) + "/" + strconv.FormatUint(n.nextID.Add(1), 10)}
		x.interests[y.ID], n.cluster.remote[in.name] = in, in
		commands = append(commands, admin.Subscribe{
			Origin: routetable.OriginMember + in.name, Pattern: in.Pattern, Address: "link:" + in.name, Pick: in.Pick, Optional: in.Optional, Selector: in.Selector,
		})
	}
	n.cluster.mu.Unlock()
	x.setCredit(a.Credit, true)
	x.setCredit(a.NoCredit, false)
	for _, id := range a.Removed {
		if in := x.interests[id]; in != nil {
			delete(x.interests, id)
			removed, commands = append(removed, in), append(commands, admin.Withdraw{Origin: routetable.OriginMember + in.name})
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

// commit changes the table, and forgets the interests whose routes that removes.
func (x *memberConn) commit(commands []admin.Command, removed []*remoteInterest) {
	n := x.n
	for _, in := range removed {
		in.gone.Store(true)
	}
	n.core.DoAll(admin.Caller{Via: memberOrigin(x.name)}, commands, func(_ int, err error) {
		if err != nil {
			n.log.Error("the route to a member's receiver could not be written", "member", x.name, "error", err)
		}
	})
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	for _, in := range removed {
		delete(n.cluster.remote, in.name)
	}
}

// close withdraws the routes of a connection that has ended, and then releases its unsent copies.
func (x *memberConn) close() {
	p := x.peer
	p.down.Store(true)
	if len(x.interests) > 0 {
		x.commit([]admin.Command{admin.Withdraw{Origin: memberOrigin(x.name) + "/"}}, slices.Collect(maps.Values(x.interests)))
	}
	if p.count != nil { // The connection had opened.
		p.beginLeaving()
	}
}
