package dataplane

import (
	"fmt"
	"strconv"
	"sync"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	brokerbacklog "github.com/fingerpost/fingerpost/internal/move/backlog"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// managementAddress is the name of the management endpoint. Every message on a link with this target
// is a request, whatever its own address.
const managementAddress = "$management"

// managementEndpoint is the outlet for management requests. It answers each connection's requests
// in order, and consecutive edits share one fsync. A large request delays neither the data path nor
// other connections.
type managementEndpoint struct {
	node  *Node
	queue chan *conn // the connections that have requests, each once

	mu      sync.Mutex // guards the fields below; a leaf lock
	waiting map[*conn][]managementRequest
	count   int // all waiting requests
	due     int // waiting requests that arrived before the shutdown began
}

type managementRequest struct {
	copy *Copy
	due  bool
}

// maxRequests bounds the waiting requests, and managementWorkers the connections that are answered
// concurrently. There are many workers because most of them may be waiting for one large load.
const (
	maxRequests       = 4096
	managementWorkers = 16
)

func newManagementEndpoint(n *Node) *managementEndpoint {
	return &managementEndpoint{node: n, queue: make(chan *conn, maxRequests), waiting: map[*conn][]managementRequest{}}
}

func (d *managementEndpoint) Present() bool { return true }

// Busy returns how many requests a shutdown has to wait for. Requests that arrive during the
// shutdown do not count.
func (d *managementEndpoint) Busy() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.due
}

// Deliver queues requests.
func (d *managementEndpoint) Deliver(batch []*Copy) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, c := range batch {
		if d.count >= maxRequests {
			return i, ErrBusy
		}
		c.delivery.copyPayload()
		from := c.delivery.conn
		list, isWaiting := d.waiting[from]
		due := !d.node.draining.Load()
		d.waiting[from] = append(list, managementRequest{c, due})
		d.count++
		if due {
			d.due++
		}
		if !isWaiting {
			d.queue <- from // This does not block: each connection in the queue has a request.
		}
	}
	return len(batch), nil
}

// work answers requests until the node stops.
func (d *managementEndpoint) work() {
	for {
		select {
		case from := <-d.queue:
			list := d.first(from)
			d.answer(from, list)
			d.next(from, len(list))
		case <-d.node.ctx.Done():
			return
		}
	}
}

// maxRequestBatch is the most requests of one connection that are answered together.
const maxRequestBatch = 512

// first returns the requests of a connection that are answered next.
func (d *managementEndpoint) first(from *conn) (list []*Copy) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, x := range d.waiting[from][:min(len(d.waiting[from]), maxRequestBatch)] {
		list = append(list, x.copy)
	}
	return list
}

// next removes n answered requests, and queues the connection again if it has more.
func (d *managementEndpoint) next(from *conn, n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	list := d.waiting[from]
	for _, x := range list[:n] {
		d.count--
		if x.due {
			d.due--
		}
	}
	clear(list[:n])
	list = list[n:]
	if len(list) == 0 {
		delete(d.waiting, from)
		return
	}
	d.waiting[from] = list
	d.queue <- from
}

func (d *managementEndpoint) answer(from *conn, list []*Copy) {
	messages := make([][]byte, len(list))
	for i, c := range list {
		messages[i] = c.delivery.Payload
	}
	caller := from.currentCaller()
	revision := d.node.table.Snapshot().Revision()
	d.node.core.AnswerAll(caller, messages, func(r admin.Reply) {
		if latest := d.node.table.Snapshot().Revision(); latest != revision { // The sites obey an edit before it is confirmed.
			revision = latest
			d.node.sites.awaitAnswers()
		}
		c := list[0]
		list = list[1:]
		if r.Failure != nil {
			c.Settle(Outcome{Kind: wire.Rejected, State: &wire.State{Kind: wire.Rejected, Error: r.Failure}})
			return
		}
		c.Settle(Outcome{Kind: wire.Accepted})
		if r.Message != nil && r.To != "" {
			d.node.sendOwn(r.To, r.Message, nil)
		}
		if r.Watch != nil {
			from.watchesAs(caller.Role)
			d.watch(r.Watch, from.transport.Done())
		}
		if r.Trace != nil {
			from.traces(admin.TracedPattern(r.Trace))
			d.watch(r.Trace, from.transport.Done())
		}
	})
}

// handleRequest passes a request to the management endpoint. The answer will be the node's own
// message, so the reply address is checked against the client's permissions here. The reader calls it
// under the lock.
func (c *conn) handleRequest(d *delivery, b *batch) (sent bool) {
	switch to := string(d.replyTo()); {
	case d.isOpaque():
		d.reject(cause.Refused, wire.CondNotImplemented, "a request is an AMQP message, of message-format 0")
	case to == "", c.account.Send.Allow(to), c.account.Receive.Allow(to), c.replies.container != nil && c.replies.container.of[to] != nil:
		return c.node.makeCopies(d, c.node.plans.management, b) > 0
	default:
		d.reject(cause.Unauthorized, wire.CondUnauthorizedAccess,
			"reply-to is on none of this user's lists: give the address of a dynamic source")
	}
	return false
}

// currentCaller returns who is at the other end. It takes the lock.
func (c *conn) currentCaller() admin.Caller {
	c.lock()
	defer c.release()
	caller := c.caller
	caller.Scope = c.account.Scope()
	return caller
}

// newManagementPlan returns the plan of every message on a management link.
func newManagementPlan(d *managementEndpoint) *plan {
	p := &plan{address: managementAddress}
	p.result = planRouted
	p.setOnlyHop(d, &routetable.Hop{Scheme: "admin", Text: "admin:", Key: "admin:"}, 0)
	return p
}

// registerEntities lists the node's connections, links, hops, peers and unrouted addresses at the
// management endpoint.
func (n *Node) registerEntities() {
	n.core.Register(admin.Connections(n.connectionEntities, n.CloseConnection))
	n.core.Register(sourceEntity{&n.sources})
	n.core.Register(drainEntity{n})
	admin.SetNode(n.core, admin.Node{
		Traffic: n, Observer: &n.observer, Canary: canaryNode{n}, Passed: n.passing.links,
		Workers: &n.observer.absentWorkers,
		Brokers: brokerbacklog.Brokers{Context: n.ctx, Dial: n.passing.links.DialOwn},
		Recent:  n.stats.recent.list, Census: n.passing.takeCensus, FeaturesAt: n.passing.links.FeaturesAt,
		ClientsAt: func(hop string, closing survey.Closing) survey.Clients {
			return n.passing.links.ClientsAt(hop, closing, n.passing.others.Server)
		},
		PreviewLinks: n.passing.previewLinks, WarnOfEdit: n.observer.warnOfEdit,
		RefusesLogin: func(hop *routetable.Hop) bool { return n.hops.settings.Load().RefusesLogin(hop) },
		CheckTable:   n.passing.checkOtherProtocols, WarnOfLinkHop: n.passing.warnOfLinkHop,
	})
	admin.SetLoginCheck(n.core, func(hop *routetable.Hop) string { return n.hops.settings.Load().LoginWarning(hop) })
	n.core.Register(admin.Peers(n.peerEntities, n.LostSites()))
	n.core.Register(admin.UnroutedAddresses(n.stats.unroutedEntities))
	n.core.Register(admin.Listing("link", n.linkEntities,
		"connection", "container", "class", "address", "credit", "inFlight", "messages", "limited",
		"state", "hop", "remote", "movingTo", "reason", "virtualHost", "standby", "origin"))
	n.core.Register(admin.Listing("hop", n.hops.entities, append([]string{
		"state", "health", "reason", "nodeId", "links", "waiting", "copies", "condition", "blocked", "passedLinks", "passedConnections", "received", "addresses",
		"assumedQueues", "router", "waits",
	}, admin.TrafficAttributes()...)...))
}

func (n *Node) connectionEntities() (list []admin.Entity) {
	for _, c := range n.Connections() {
		list = append(list, admin.Connection{
			Name: strconv.FormatUint(c.ID, 10), Class: c.Class, Container: c.Container,
			Remote: c.Remote, Transport: c.Transport, User: c.User, Mechanism: c.Mechanism, Role: c.Role,
			NodeID: c.NodeID, Since: c.Since, Links: c.Links, PassedLinks: c.PassedLinks, Received: c.Received, Sent: c.Sent, Hop: c.Hop, PassedTo: c.PassedTo,
			BrokerUser: c.brokerUser,
		}.Entity())
	}
	return list
}

func (n *Node) linkEntities() (list []admin.Entity) {
	for _, l := range n.Links() {
		e := admin.Entity{
			"name": l.Name, "identity": fmt.Sprintf("link/%d/%s", l.Connection, l.Name),
			"connection": l.Connection, "container": l.Container, "class": l.Class, "address": l.Address,
			"credit": uint64(l.Credit), "inFlight": uint64(max(l.InFlight, 0)), "messages": l.Messages, "limited": l.Limited,
		}
		if l.Origin != "" {
			e["origin"] = l.Origin
		}
		if l.State != "" {
			e["state"] = l.State
			e["hop"] = l.Hop
			e["remote"] = l.Remote
			e["movingTo"] = l.MovingTo
			e["reason"] = l.Reason
			e["virtualHost"] = l.VirtualHost
			e["standby"] = l.Standby
		}
		list = append(list, e)
	}
	return list
}
