package linkroute

import (
	"fmt"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Clients never return from a standby by themselves: a subscriber would miss messages on the way, and
// a backlog would stay behind. So senders and consumers may be at different brokers once the first one
// answers again. This file reports that, for the routes of a group and for the addresses of a hop.

const wayBackGuide = "docs/guides/failing-back.md"

// homeUse is a home, and the Broker.Key of a hop at which it has clients.
type homeUse struct{ home, key string }

func (r *Router) countRelayed(use homeUse, by int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.relayedAt[use] += by
	if r.relayedAt[use] == 0 {
		delete(r.relayedAt, use)
	}
}

// passedOverHops maps each hop that has clients to the routes that their groups prefer.
type passedOverHops map[string][]destination

// add records that clients use the hop with the given key, among the destinations of a group.
func (p passedOverHops) add(group []destination, key string) {
	i := slices.IndexFunc(group, func(d destination) bool { return d.key == key })
	for _, d := range group[:max(i, 0)] {
		if standby := &group[i]; d.tier < standby.tier {
			p[standby.broker.Name] = append(p[standby.broker.Name], d)
		}
	}
}

// standbyScan finds the clients at standbys. It asks the table once for each home and route in use,
// because the placement of a link that belongs to its broker does not follow edits.
type standbyScan struct {
	homes  map[homeUse]int
	routes map[*routetable.Route]bool
	found  passedOverHops
}

func (r *Router) newStandbyScan() *standbyScan {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &standbyScan{homes: maps.Clone(r.relayedAt), routes: map[*routetable.Route]bool{}, found: passedOverHops{}}
}

// addClient looks at a client's home and links. The caller holds the client's lock.
func (s *standbyScan) addClient(c *Client) {
	for _, b := range c.brokers {
		if b.isHome() {
			s.homes[homeUse{home: c.home.name, key: b.Key}]++
		}
		for far := range b.ends.All {
			staysThere := !far.isDisowned() && far.isAttached && far.isWorking() && !far.link.move.isWanted()
			switch {
			case !staysThere || far.route == nil || s.routes[far.route]:
			case far.isHome:
				s.homes[homeUse{home: c.home.name, key: b.Key}]++
			default:
				s.routes[far.route] = true
				lead := c.view.Lead(far.subject().question(c.home.name))
				s.found.add(c.router.choiceAmong(&lead, c.router.cursorOf, nil).all, b.Key)
			}
		}
	}
}

// finish returns the result, and has the preferred hops checked although nobody may use them.
func (s *standbyScan) finish(r *Router) passedOverHops {
	for use := range s.homes {
		lead := r.view().LeadHome(use.home, "")
		s.found.add(r.choiceAmong(&lead, r.cursorOf, nil).all, use.key)
	}
	for _, preferred := range s.found {
		for _, d := range preferred {
			r.Addresses.Watch(d.broker.Name)
		}
	}
	return s.found
}

// standbysInUse returns a warning for each standby that has clients although a preferred broker answers,
// or although its hop no longer lists it.
func (r *Router) standbysInUse() (all []problem.Problem) {
	hops := r.Addresses.Report()
	unlisted := r.Addresses.Unlisted()
	r.mu.Lock()
	passedOver := r.passedOver
	r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(hops)) {
		add := func(reason, advice string) {
			if reason != "" {
				all = append(all, problem.Problem{Severity: problem.SeverityWarning, Type: problem.TypeHop, Name: name, State: admin.StandbyInUse, Reason: reason, Advice: advice})
			}
		}
		add(describeStandbyAddress(hops[name]),
			"if both brokers of a pair are active, the preferred one may be stale; the way back is in "+wayBackGuide+"#a-pair")
		add(describeStandbyHop(name, passedOver[name], hops),
			"the way back, by routectl move and then routectl retire, is in "+wayBackGuide+"#a-group")
		add(describeUnlisted(name, unlisted[name]), "list it again, or stop that broker once it is empty, so that they reconnect")
	}
	return all
}

// describeStandbyAddress returns "" unless a failover address is in use although an earlier one answers.
func describeStandbyAddress(addresses []failover.Address) string {
	first := slices.IndexFunc(addresses, failover.Address.Answers)
	var standbys []string
	for _, a := range addresses[first+1:] {
		if !a.IsExpected && a.Connections > 0 && a.Answers() {
			standbys = append(standbys, a.Address)
		}
	}
	if len(standbys) == 0 {
		return ""
	}
	return fmt.Sprintf("its standby %s is in use although %s answers, so messages may be stranded", problem.ListSome(standbys), addresses[first].Address)
}

// describeUnlisted returns "" unless a hop has connections at addresses that a reload has removed.
func describeUnlisted(hop string, addresses []string) string {
	if len(addresses) == 0 {
		return ""
	}
	return fmt.Sprintf("clients stay at %s, which %s no longer lists, so messages may be stranded", problem.ListSome(addresses), hop)
}

// describeStandbyHop returns "" unless a hop still has connections, and one of the preferred ones answers.
func describeStandbyHop(standby string, preferred []destination, hops map[string][]failover.Address) string {
	var answering, patterns []string
	for _, d := range preferred {
		if slices.ContainsFunc(hops[d.broker.Name], failover.Address.Answers) {
			answering = append(answering, d.broker.Name)
			patterns = append(patterns, clip(d.route.Pattern))
		}
	}
	isConnected := func(a failover.Address) bool { return a.Connections > 0 }
	if len(answering) == 0 || !slices.ContainsFunc(hops[standby], isConnected) {
		return ""
	}
	return fmt.Sprintf("clients of %s stay at the standby %s although %s answers; messages may be stranded, or miss subscribers",
		problem.ListSome(patterns), standby, problem.ListSome(answering))
}
