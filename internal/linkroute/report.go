package linkroute

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// LinkState describes a passed link for operators.
type LinkState struct {
	IsSender bool
	Address  string // the address that the client named or the broker created
	InFlight int    // deliveries that are not settled
	Messages uint64

	State    string // attaching, attached or moving
	Hop      string // the link's current hop
	Remote   string // the link's address at that hop
	MovingTo string
	Reason   string // what a moving link waits for
	Standby  string // "ready" or the reason why not, if a standby route matches

	VirtualHost string // the virtual host of the connection to Hop, if any

	wait moveWait // the parts of a moving link's Reason
}

// StateOf describes a link that EngineLinks has yielded. The caller holds the link's lock.
func StateOf(el *engine.Link) LinkState {
	l := el.Context.(*link)
	x := LinkState{IsSender: l.isSender, Address: cmp.Or(l.address, l.created), InFlight: l.inFlight(), Messages: l.messages}
	x.State = problem.LinkAttached
	if far := l.waitedFor(); far != nil {
		x.Hop = far.destination.broker.Name
		x.Remote = cmp.Or(far.remote, far.address, l.created)
		x.VirtualHost = clip(far.broker.virtualHost())
	}
	x.Standby = l.standby.describe()
	switch heldBackFrom := l.heldBackFrom(); {
	case l.down != nil:
		x.State = problem.LinkAttaching
		x.Reason = clip(fmt.Sprint("waiting for the broker, which is down: ", l.down.detail))
	case l.far == nil:
		x.State = problem.LinkAttaching
	case l.hasDueStandby():
		x.State = problem.LinkMoving
		x.MovingTo = l.move.to
		x.wait = l.standby.waitsFor()
	case l.move.isWanted():
		x.State = problem.LinkMoving
		x.MovingTo = l.move.to
		x.wait = l.waitsFor()
	case heldBackFrom != nil:
		x.State = problem.LinkMoving
		x.MovingTo = heldBackFrom.broker.Name
		x.wait = moveWait{reason: awaitsTransaction}
	case l.anonymous.fallback.isRecent():
		x.State = problem.LinkMoving
		x.MovingTo = l.anonymous.fallback.wanted
		x.wait = l.anonymous.fallback.waitsFor()
	case l.isLeftBehind(l.client.view, &l.client.home):
		x.Reason = "it belongs to this broker, and stays although the table leads elsewhere"
	}
	if x.State == problem.LinkMoving {
		x.Reason = clip(x.wait.String())
	}
	return x
}

// EngineLinks calls f for each passed link of the client, including links that are not answered
// yet.
func (c *Client) EngineLinks(f func(*engine.Link)) {
	for l := range c.allLinks() {
		if !l.engine.Gone() && l.detaches.toClient == nil {
			f(l.engine)
		}
	}
}

// EachBroker calls f for each of the client's open connections to a hop, with the settings that it
// was dialled with.
func (c *Client) EachBroker(f func(*routetable.Hop, amqp.Destination)) {
	for _, b := range c.brokers {
		if b.conn != nil && !b.isClosing && b.Key != "" {
			f(b.Hop, b.settings)
		}
	}
}

// BrokerNames returns the hops to which the client has an open connection, sorted and separated by
// spaces.
func (c *Client) BrokerNames() string {
	var names []string
	for _, b := range c.brokers {
		if b.conn != nil && !b.isClosing && b.hop != nil {
			names = append(names, b.hop.name)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " ")
}

func (l *link) inFlight() int {
	if l.isSender {
		return l.unsettled() + l.queue.deliveries
	}
	return l.unsettled()
}

// InFlight returns the sum of the client's unsettled deliveries, its transactions that are bound to
// a broker, and the drains that its close waits for.
func (c *Client) InFlight() (n int) {
	for l := range c.allLinks() {
		n += l.inFlight()
		if l.awaitsDrain() {
			n++
		}
	}
	for _, b := range c.brokers {
		n += b.transactions
	}
	return n
}

// InFlight is the sum of Client.InFlight. The caller holds no lock.
func (r *Router) InFlight() (n int) {
	r.eachClient(func(c *Client) { n += c.InFlight() })
	return n
}

// EachFarEnd calls f with the broker and the address of each passed link's far ends. The caller holds
// no lock.
func (r *Router) EachFarEnd(f func(pick.Drained)) {
	r.eachLink(func(l *link) {
		for _, far := range l.ends {
			if !far.isSelf() {
				at, _ := pick.EndpointOf(far.destination.broker.Hop)
				f(pick.Drained{Endpoint: at.Endpoint, Target: far.address})
			}
		}
	})
}

// HopState describes a broker that links have been passed to.
type HopState struct {
	Name        string
	Links       int
	Connections int
	Messages    uint64 // messages passed in both directions
	ToClients   uint64 // the part of Messages that the broker sent
	Failure     string // why the last dial failed or was refused, if it did
	Silent      time.Duration
	Counter     HopCounter
}

// Hops returns the brokers that links have been passed to, sorted by name.
func (r *Router) Hops() (all []HopState) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range r.hops {
		x := HopState{Name: h.name, Links: int(h.links.Load()), Connections: int(h.connections.Load()), Counter: h.counter}
		x.ToClients = h.toClients.Load()
		x.Messages = x.ToClients + h.toBroker.Load()
		x.Silent = h.silentFor()
		x.Failure = h.refusal
		if h.failure != nil && !h.isPassive {
			x.Failure = h.failure.Error()
		}
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b HopState) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// clip makes a peer's text fit for operators: bounded, valid UTF-8, and without a password.
func clip(text string) string {
	if strings.Contains(text, "://") {
		text = routetable.MaskUserinfo(text)
	}
	return strings.ToValidUTF8(text[:min(len(text), survey.MaxText)], "\uFFFD")
}
