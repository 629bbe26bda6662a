package move

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// This file finds clients that use the old broker's messages and would not follow a move.

// compareConsumers describes how the broker's number of an address's consumers differs from the router's.
func (p *Plan) compareConsumers(a *Address) (_ string, differs bool) {
	hop := a.From.Hop
	listed := p.listingAt(a.From.Hop)
	if p.agreed[a.Name] || a.Left != "" || a.Kind == survey.Exchange || a.isInOtherVirtualHost || len(a.brokerNode.names) > 1 || !listed.countsConsumers(a.brokerNode) {
		return "", false
	}
	name := a.brokerNode.names[0]
	theirs := 0
	ours := 0
	for _, q := range listed.byAddress[name] {
		theirs += q.Consumers
	}
	for _, u := range p.usersAt(hop).byName[name] {
		ours += u.consumers
	}
	// When a move is reversed, each receiver that has not switched yet has a standby at this
	// broker.
	standbys := 0
	if p.hasBegunToward(a, hop) {
		standbys = survey.EndAt(p.seen.of(a.Name).Receivers, a.To.Hop).Consumers()
	}
	switch {
	case theirs == 1 && ours > 1 && listed.queueOf(a.brokerNode).HasOneActive:
	case theirs < ours:
		return "fewer consumers than the router has there, so its count is of another queue", true
	case theirs > ours && theirs > ours+standbys+p.countSourcesAt(hop, a.brokerNode):
		return "more consumers than the router has there, so some bypass the router", true
	}
	return "", false
}

// hasBegunToward reports whether an unfinished move takes an address to a hop.
func (p *Plan) hasBegunToward(a *Address, hop string) bool {
	return len(a.patterns) > 0 && slices.ContainsFunc(linkRoutesOf(p.Table, a.patterns[0]), func(r *routetable.Route) bool {
		begun := readRoute(p.Table, r)
		return begun != nil && begun.To.Hop == hop
	})
}

// countSourcesAt returns how many of the consumers at a node's address may be the router's own
// sources.
func (p *Plan) countSourcesAt(hop string, s brokerNode) (n int) {
	for _, source := range p.Sources {
		at := source.Place()
		switch {
		case at.Hop != hop || p.resolveNode(at).names[0] != s.names[0]:
		case source.Member == "" && source.RunsAt == "":
			n += len(p.seen.Members)
		default:
			n++
		}
	}
	return n
}

func (v *review) checkConsumers(a *Address) {
	if difference, differs := v.compareConsumers(a); differs {
		v.addAcceptable(Outsiders, fmt.Sprintf("%s counts %s", a.From.Hop, difference),
			"let all clients come through the router; if the broker is a cluster whose nodes share all queues, make them one hop", a.Name)
	}
}

// checkReaders reports an obstacle if receivers outside the move get the address's messages through
// another address.
func (v *review) checkReaders(a *Address) {
	all := v.usersAt(a.From.Hop)
	u := all.byAddress[a]
	for _, r := range all.readersOf(u) {
		if r.address == nil && (u.hasSenders || r.queue == u.queue) && !(a.hasBindings && r.isBound) {
			v.addAcceptable(Outsiders, fmt.Sprintf("the receivers of %q get its messages, and would stay at %s", r.name, a.From.Hop),
				"add that address to the patterns", a.Name)
		}
	}
}

// checkOutsiders looks for clients outside the move that could go on filling an old queue, or reading
// from it.
func (v *review) checkOutsiders(fresh []*Address) {
	byHop := map[string][]*Address{}
	for _, a := range fresh {
		byHop[a.From.Hop] = append(byHop[a.From.Hop], a)
	}
	for _, hop := range slices.Sorted(maps.Keys(byHop)) {
		leaving := byHop[hop]
		v.checkOtherProtocols(hop, leaving)
		has := func(kind survey.Kind) []string {
			return namesOf(leaving, func(a *Address) bool { return a.Kind == kind })
		}
		queues := has(survey.Queue)
		exchanges := has(survey.Exchange)
		var stayers []string
		for _, u := range v.usersAt(hop).all {
			if u.address != nil {
				continue
			}
			if u.hasSenders && u.kind == survey.Exchange && len(queues) > 0 {
				v.addAcceptable(Outsiders, fmt.Sprintf("clients outside the move send to an exchange at %s, to which a queue of the move may be bound", hop),
					"add the exchange to the patterns", u.name)
			}
			if u.hasSenders && u.kind != survey.Exchange {
				v.checkSenders(hop, u, leaving)
			}
			if u.hasReceivers && (u.consumers > 0 || v.mayReturn(hop, u)) {
				stayers = append(stayers, u.name)
			}
		}
		if len(exchanges) > 0 && len(stayers) > 0 {
			v.addAcceptable(Bindings, fmt.Sprintf("receivers stay at %s, such as those of %q, and get nothing more if their queue is bound to the exchange", hop, stayers[0]),
				"add their queues to the patterns, or move all with routectl retire", exchanges...)
		}
	}
}

// mayReturn reports whether the receivers of u may only be reconnecting, and their queue still
// exists.
func (v *review) mayReturn(hop string, u *user) bool {
	return u.kind != survey.Temporary && v.seen.isRecent(survey.EndAt(v.seen.of(u.name).Receivers, hop), v.request.Quiet)
}

func namesOf(addresses []*Address, holds func(*Address) bool) (names []string) {
	for _, a := range addresses {
		if holds(a) {
			names = append(names, a.Name)
		}
	}
	return names
}

// checkSenders reports an obstacle if receivers would move away from the senders of u, unless a
// carrier forwards the senders' messages.
func (v *review) checkSenders(hop string, u *user, leaving []*Address) {
	var fed []*Address
	for _, r := range v.usersAt(hop).readersOf(u) {
		fed = append(fed, r.address)
	}
	name := Outsiders
	if v.needsBindings(hop, u) {
		name = Bindings
		for _, a := range leaving {
			// Classic names the consumer queues of a virtual topic in this way.
			if a.Kind == survey.Queue && strings.HasSuffix(a.brokerNode.queue, "."+u.queue) {
				fed = append(fed, a)
			}
		}
	}
	for _, a := range fed {
		if a != nil && a.stage == planned && !a.IsCarried() {
			v.addAcceptable(name, fmt.Sprintf("it gets what is sent to %q, whose senders would stay at %s", u.name, hop),
				"add that address to the patterns", a.Name)
		}
	}
}

// checkOtherProtocols reports obstacles for clients of other protocols, whose addresses the router
// cannot see. An unseen queue may belong to them, however long ago they were connected.
//
// A queue keeps what such a client sends later. A topic does not, so there the setting alone is an obstacle.
func (v *review) checkOtherProtocols(hop string, leaving []*Address) {
	topics := namesOf(leaving, func(a *Address) bool { return a.Kind == survey.Topic })
	if len(topics) > 0 && v.relaysOtherProtocolsTo(hop) {
		v.addAcceptable(OtherProtocols, fmt.Sprintf("a listener relays other protocols to %s (otherProtocols), and such a client would go on using the topic there", hop),
			"make sure that no such client uses it, not even one that seldom connects; or move all with routectl retire", topics...)
	}
	if _, hasBeenUsed := v.seen.OtherProtocols[hop]; !hasBeenUsed {
		return
	}
	if v.hasOtherProtocols(hop) {
		v.addAcceptable(Outsiders, fmt.Sprintf("clients reach %s by other protocols than AMQP 1.0 (otherProtocols), and will not follow", hop),
			"make sure that they use none of these addresses; routectl connections --class other-protocol lists them, except those that have just left")
	}
	if unseen := namesOf(leaving, func(a *Address) bool { return a.IsUnseen }); len(unseen) > 0 {
		v.addAcceptable(Outsiders, "no client of AMQP 1.0 has used it, so it may belong to a client of otherProtocols, which will not follow",
			"leave it out of the move, and let routectl retire move it with those clients", unseen...)
	}
}

// relaysOtherProtocolsTo reports whether a hop is the home of a listener with otherProtocols.
func (p *Plan) relaysOtherProtocolsTo(hop string) bool {
	return slices.ContainsFunc(p.seen.OtherProtocolHomes, func(home string) bool {
		g, _ := p.Table.LookupLink(home, false)
		return slices.ContainsFunc(g.Matches, func(m routetable.Match) bool { return m.Hop != nil && survey.HopName(m.Hop) == hop })
	})
}

// hasOtherProtocols reports whether clients of other protocols are at a hop, or recently were. Some
// connect for each message.
func (p *Plan) hasOtherProtocols(hop string) bool {
	x, hasBeenUsed := p.seen.OtherProtocols[hop]
	return hasBeenUsed && (x.Connections > 0 || p.seen.At.Sub(x.Last) < p.request.Observed)
}
