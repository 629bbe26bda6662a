package forwarder

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/routetable"
)

// SetHops leaves open connections alone, because the node cannot tell whether new settings lead to
// the same broker. If the broker differs, the same hop name now leads to two brokers. The node
// therefore reports which connections still have the old settings.

// destination returns the hop's dial URL, proxy, virtual host and login, for comparison.
func (h *Hop) destination(endpoint *routetable.Hop) amqp.Destination {
	at := cmp.Or(h.Dial, endpoint)
	path := ""
	proxy := ""
	if at != endpoint {
		path = at.Name
	}
	if h.Proxy != nil {
		proxy = h.Proxy.Scheme + "://" + h.Proxy.Host
	}
	place := fmt.Sprintf("%q %t %t", []string{HopKey(at), path, proxy, h.VirtualHost}, h.ClientLogin, h.ForceVirtualHost)
	return amqp.Destination{Place: place, User: h.User}
}

// hasDestination reports whether a connection would be dialled for the same destination again. A passed
// client that logs in as itself does not depend on the hop's user.
func (h *Hop) hasDestination(endpoint *routetable.Hop, destination amqp.Destination, isPassed bool) bool {
	present := h.destination(endpoint)
	if isPassed && h.ClientLogin {
		return destination.Place == present.Place
	}
	return destination == present
}

// staleConnections returns the ids of the connections that were dialled with outdated settings,
// keyed by hop. For passed links it returns the id of the client's connection. The caller holds no
// lock.
func (hs *hopSet) staleConnections() map[string][]uint64 {
	stale := map[string][]uint64{}
	for _, c := range hs.node.listedConnections() {
		check := func(endpoint *routetable.Hop, destination amqp.Destination, isPassed bool) {
			// A mesh neighbour has no Place.
			if destination.Place != "" && !hs.settingsOf(endpoint).hasDestination(endpoint, destination, isPassed) {
				name := endpointText(endpoint)
				stale[name] = append(stale[name], c.id)
			}
		}
		if c.dialledBy != nil && c.dialled.member == nil { // A member dials again by itself.
			check(&c.dialled.endpoint, c.dialledBy.Destination, false)
		}
		if c.hasPassed.Load() {
			c.transport.Lock()
			c.passed.EachBroker(func(hop *routetable.Hop, destination amqp.Destination) { check(hop, destination, true) })
			c.transport.Mutex().Unlock()
		}
	}
	for name, ids := range stale { // A client has two connections to a hop during a renewal.
		stale[name] = slices.Compact(ids)
	}
	return stale
}

// describeStale tells the operator what to do about stale connections.
func describeStale(ids []uint64) string {
	const mostListed = 20
	list := strings.Trim(fmt.Sprint(ids[:min(len(ids), mostListed)]), "[]")
	if len(ids) > mostListed {
		list += fmt.Sprintf(" and %d more", len(ids)-mostListed)
	}
	return "open connections keep an earlier dial, proxy, virtualHost, user or login; to end them, which may repeat messages in flight, run routectl connections --close with each of these ids: " + list
}

func (hs *hopSet) warnOfStaleConnections() {
	stale := hs.staleConnections()
	for _, hop := range slices.Sorted(maps.Keys(stale)) {
		hs.node.log.Warn("changed hop settings apply only to new connections", "hop", hop, "reason", describeStale(stale[hop]))
	}
}

// withStale adds the text of describeStale to each hop that has stale connections and no other problem.
func (hs *hopSet) withStale(hops []HopState) []HopState {
	stale := hs.staleConnections()
	for i := range hops {
		if ids := stale[hops[i].Hop]; ids != nil {
			hops[i].Reason = cmp.Or(hops[i].Reason, describeStale(ids))
		}
	}
	return hops
}
