package dataplane

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// HopState describes a dialled hop for operators.
type HopState struct {
	// Hop is the hop's name, as [HopName] returns it.
	Hop string
	// State is one of these:
	//
	//   - "connected".
	//   - "refused": connected, but a link is refused and no other link is attached.
	//   - "away": reconnecting.
	//   - "failed": unreachable, and no longer needed.
	//   - "idle": not connected, and not needed.
	//   - "draining": drained, but copies are still in flight.
	//   - "drained".
	State string
	// Reason gives the last error of the connection or of a link, or says how a link is blocked or
	// how copies fail.
	Reason string
	// Condition is the AMQP error condition in Reason, if the hop gave one.
	Condition string
	// NodeID is the hop's node id if it is a Fingerpost router, and otherwise empty.
	NodeID string
	// Links is the number of links to the hop.
	Links int
	// Waiting counts the copies that are queued or unsettled.
	Waiting int
	// Copies counts the copies sent.
	Copies uint64
	// Backlog sums up the hop's send queues.
	Backlog
	// Traffic counts each attempt to deliver a copy.
	admin.Traffic

	// Blocked reports that a connected hop has accepted nothing for 5 seconds while copies waited.
	// It stays set until the hop could accept a copy.
	Blocked bool

	// PassedLinks and PassedConnections count the links and connections that clients have to the
	// hop by link routes. Links and Copies include the passed links and their messages.
	PassedLinks, PassedConnections int

	// Received is the part of Copies that passed links have received from the hop. Traffic does not
	// include these messages.
	Received uint64

	router string    // the hop's name, if it is a router
	waits  []hopWait // the names whose messages wait at that router, or behind it

	finding      problem.Finding // the parts of Reason
	isConnecting bool            // State is "away" only because a dial is under way
}

// hopWait is a later router's reason why the messages of a name wait.
type hopWait struct{ name, reason string }

// maxHopWaits bounds the names that are listed for one hop. The problems have all.
const maxHopWaits = 10

// FindingOf returns the parts of a hop's Reason.
func FindingOf(h *HopState) problem.Finding { return h.finding }

// HealthOf returns the verdict on a hop that the problems, the health page and the console all show.
func HealthOf(h *HopState) problem.HopState {
	if h.isConnecting && problem.HopState(h.State) == problem.HopAway {
		return problem.HopConnecting
	}
	return problem.HopState(h.State).Health(h.Silent > 0, h.Blocked, h.Failing)
}

func (x *HopState) setReason(f problem.Finding) {
	x.finding = f
	x.Reason = f.String()
}

// offerReason sets a reason unless the hop has one.
func (x *HopState) offerReason(f problem.Finding) { x.setReason(cmp.Or(x.finding, f)) }

// usualDialTime is how long a dial may be under way before its hop counts as down.
const usualDialTime = 5 * time.Second

// HopName returns the name under which [Node.Hops] lists a route's address, or "" if the address is
// not dialled.
func HopName(address string) string {
	h, err := routetable.ParseHop(address)
	if err != nil || !h.IsDialled() {
		return ""
	}
	return endpointText(h)
}

// Hops returns the node's dialled hops, sorted by name.
func (n *Node) Hops() []HopState {
	peers := n.hops.allPeers()
	all := make([]HopState, 0, len(peers))
	for _, p := range peers {
		x := p.state()
		x.setTraffic(p.count)
		all = append(all, x)
	}
	all = n.hops.withDrains(n.hops.withStale(n.observer.withDownStandbys(n.passing.withPassed(all))))
	for i, h := range all {
		if h.Silent > 0 {
			all[i].setReason(problem.Finding{Reason: problem.DescribeSilence(h.Silent, "its work waits unless a replacement answers")})
			all[i].Condition = ""
		}
	}
	slices.SortFunc(all, func(a, b HopState) int { return cmp.Compare(a.Hop, b.Hop) })
	return all
}

// state describes the peer. The caller holds no lock.
func (p *peer) state() HopState {
	x := HopState{Hop: endpointText(&p.endpoint), State: string(problem.HopIdle), Copies: p.count.copies.Load()}
	p.mu.Lock()
	defer p.mu.Unlock()
	x.NodeID = p.nodeID
	if r := p.router.Load(); r != nil {
		x.router = r.name
	}
	x.setReason(problem.Finding{Error: p.failure.Reason})
	x.Condition = string(p.failure.Condition)
	switch {
	case p.conn != nil:
		x.State = string(problem.HopConnected)
		x.Silent = p.conn.transport.SilentFor()
		x.Blocked = p.intake.isBlocked()
		if qu := p.quarantine; qu != nil && qu.last.ByFrame {
			x.setReason(problem.Finding{Reason: "messages in doubt are sent one at a time", Error: qu.last.Reason})
			x.Condition = string(qu.last.Condition)
		}
	case p.running:
		x.State = string(problem.HopAway)
		x.isConnecting = p.failure.Reason == "" && !p.down.Load() && now()-p.dialBegan < int64(usualDialTime)
	case p.failure.Reason != "":
		x.State = string(problem.HopFailed)
	}
	at := now()
	p.describeQueues(&x, at)
	unanswered, isFailing := p.describeUnanswered(at)
	x.offerReason(problem.Finding{Reason: unanswered})
	x.Failing = isFailing
	x.offerReason(p.replyRefusal.describe(at))
	return x
}

// describeQueues adds up the peer's queues in x. A refused or blocked link is a better reason than the
// connection's. The caller holds the lock.
func (p *peer) describeQueues(x *HopState, at int64) {
	var refused, blocked *sendQueue // each is the queue in that state whose target sorts first
	hasLink := false
	for _, q := range p.allQueues() {
		x.Waiting += q.Busy()
		if q.merged == nil {
			x.Links++
		}
		x.add(q.describeBacklog())
		var link Link
		if link.showLackAhead(q); link.Lack != "" {
			x.waits = append(x.waits, hopWait{masked(link.Address), link.Lack})
		}
		switch {
		case !q.refused.Load():
			hasLink = hasLink || (q.link != nil && q.attachment.askedIn == nil)
		case q.isAbandoned && !q.used: // Its route was removed: see hop_forget.go.
		case refused == nil || q.target < refused.target:
			refused = q
		}
		if p.conn != nil && q.linkIsBlocked(at) && (blocked == nil || q.target < blocked.target) {
			blocked = q
		}
	}
	if refused != nil && !hasLink {
		x.State = string(problem.HopRefused)
	}
	switch {
	case blocked != nil && (x.Blocked || refused == nil):
		x.setReason(problem.Finding{Reason: blocked.describeBlockage(at)})
		x.Condition = ""
	case refused != nil:
		x.setReason(refused.describeRefusal())
		x.Condition = string(refused.attachment.refusal.Condition)
	}
}

// describeRefusal says why the hop has refused the queue's link. The caller holds the lock.
func (q *sendQueue) describeRefusal() problem.Finding {
	return problem.Finding{Reason: q.describe() + " refused or closed", Error: q.attachment.refusal.Reason}
}

func (hs *hopSet) entities() (list []admin.Entity) {
	addresses := hs.addresses.Report()
	assumed := hs.assumedQueues()
	for _, h := range hs.node.Hops() {
		e := admin.Entity{
			"name": h.Hop, "identity": "hop/" + h.Hop, "state": h.State, "reason": h.Reason, "nodeId": h.NodeID,
			"links": uint64(h.Links), "waiting": uint64(max(h.Waiting, 0)), "copies": h.Copies, "condition": h.Condition,
			"blocked": h.Blocked, "passedLinks": uint64(max(h.PassedLinks, 0)), "passedConnections": uint64(max(h.PassedConnections, 0)),
			"received": h.Received, "health": string(HealthOf(&h)),
			"router": h.router, "waits": waitEntities(h.waits),
			"addresses": addressEntities(addresses[h.Hop]), "assumedQueues": append([]any{}, assumed[h.Hop]...),
		}
		for _, name := range admin.TrafficAttributes() {
			e[name] = h.Attribute(name)
		}
		list = append(list, e)
	}
	return list
}

func waitEntities(waits []hopWait) []any {
	slices.SortFunc(waits, func(a, b hopWait) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.reason, b.reason)) })
	waits = slices.CompactFunc(waits, func(a, b hopWait) bool { return a.name == b.name })
	list := []any{}
	for _, w := range waits[:min(len(waits), maxHopWaits)] {
		list = append(list, map[string]any{"name": w.name, "reason": w.reason})
	}
	return list
}

func addressEntities(addresses []failover.Address) []any {
	list := []any{}
	for _, a := range addresses {
		list = append(list, map[string]any{
			"address": a.Address, "state": string(a.State), "reason": a.Reason, "connections": uint64(a.Connections), "expected": a.IsExpected,
		})
	}
	return list
}
