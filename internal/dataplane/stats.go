package dataplane

import (
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// statistics has what the node counts: its totals, the counters of each route and hop, and the
// addresses that found no receiver. A route or a hop has a metric series of its own, or shares the
// series "other".
//
// A message's path counts under its connection's lock, in connCounters, and each flush adds that
// here. Only a message that goes nowhere calls countNotFound, noteUnrouted or countMissed. The clock
// calls takeReadings, from which the rates follow.
type statistics struct {
	node    *Node
	count   counters
	routes  routeCounts
	lost    lostTally
	recent  recentAddresses
	missed  missedTally
	samples sampleLog

	hops      map[string]*hopCount // the hops that have a series, by name; Node.mu guards the map
	otherHops hopCount
}

func (st *statistics) init(n *Node) {
	st.node = n
	st.routes.byID = map[uint64]*routeCount{}
	st.routes.receivers.byAddress = map[string]*receiverSeries{}
	st.routes.firsts = map[uint64]uint64{}
	st.missed.of = map[string]Missed{}
	st.missed.logged = map[string]missedWarning{}
	st.hops = map[string]*hopCount{}
	st.otherHops.name = otherSeries
}

// Stats holds a node's counters for metrics, in a bounded number of series.
type Stats struct {
	// Connections counts the open connections, keyed by class as in [Connection.Class].
	Connections map[string]int64
	// Links counts the attached links, keyed by class as in [Link.Class].
	Links map[string]int64
	// Received counts messages, keyed by the class of their inbound link.
	Received map[string]uint64
	// Copies counts copies, keyed by the class of their outbound link.
	Copies map[string]uint64
	// Routes has an entry for each of the first 100 configured routes that were used, and one for
	// all other routes.
	Routes []RouteStats
	// Hops has an entry for each of up to 100 hops, and one for all others. A hop that is no
	// longer used gives its entry up when another needs one.
	Hops []HopStats
	// PassedLinks counts the passed links, keyed by state as in [Link.State].
	PassedLinks map[string]int64
}

// RouteStats holds the counters of a route.
type RouteStats struct {
	// Pattern and Address identify the route. Both are "other" in the entry for all routes without
	// their own series.
	Pattern, Address string
	// Matched counts the messages that matched the route, even if its group picked another route.
	// Copied, Delivered, Released and Dropped count its own copies. A route to a name has none: they
	// count for the routes behind that name.
	Matched, Copied, Delivered, Released, Dropped uint64
	// Outcomes counts the route's own copies by outcome.
	Outcomes admin.Outcomes
	// Skipped counts the messages that a fan-out accepted while the route led to no receiver.
	Skipped uint64
}

// HopStats holds the counters of a dialled hop.
type HopStats struct {
	// Hop is the hop's name. It is "other" in the entry for all hops without their own series.
	Hop string
	// Copies counts the copies sent.
	Copies uint64
	// Connected is the number of open connections, including the connections of passed links.
	Connected int
	// Waiting is the number of copies that are queued or unsettled.
	Waiting int

	// Outcomes counts the attempts to deliver a copy, by outcome.
	Outcomes admin.Outcomes
	// SettleTime is a histogram of the time that the hop took to settle a sample of the copies.
	SettleTime *Histogram
}

// maxRouteSeries bounds the routes that have their own metrics.
const maxRouteSeries = 100

// routeName identifies a route in metrics.
type routeName struct{ pattern, address string }

func nameOf(r *routetable.Route) routeName {
	return routeName{label(r.Pattern), label(routetable.MaskUserinfo(r.Address))}
}

// maxLabel bounds the bytes of a label's value.
const maxLabel = 200

// label makes a text safe as a metric's label. Patterns and addresses are arbitrary bytes, and may
// be long.
func label(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxLabel)], "\ufffd")
}

// newCount makes the counters of a route. The first configured routes have their own series while
// they exist. The caller holds c.mu.
func (c *routeCounts) newCount(r *routetable.Route) *routeCount {
	if !routetable.Configured(r.Origin) || len(c.series) >= maxRouteSeries {
		return &routeCount{isOther: true, receiver: receiverAddressOf(r)}
	}
	if c.series == nil {
		c.series = map[uint64]routeName{}
	}
	c.series[r.ID] = nameOf(r)
	return &routeCount{}
}

// stats returns the series. Routes with the same name share one.
func (c *routeCounts) stats() []RouteStats {
	c.flushMatches()
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]RouteStats, 0, len(c.series)+1)
	at := map[routeName]int{}
	add := func(name routeName, r *routeCount) {
		i, ok := at[name]
		if !ok {
			i = len(all)
			at[name] = i
			all = append(all, RouteStats{Pattern: name.pattern, Address: name.address})
		}
		x := &all[i]
		x.Matched += r.matched.Load()
		x.Copied += r.copied.Load()
		x.Delivered += r.delivered.Load()
		x.Released += r.released.Load()
		x.Dropped += r.dropped.Load()
		x.Skipped += r.skipped.Load()
		f := r.failures.read()
		x.Outcomes.Add(f.report(r.delivered.Load()).Outcomes)
	}
	for _, id := range slices.Sorted(maps.Keys(c.series)) {
		if r := c.byID[id]; r != nil {
			add(c.series[id], r)
		}
	}
	add(routeName{otherSeries, otherSeries}, &c.other)
	return all
}

// Stats returns the node's counters. It takes only the locks of sources, and of connections that pass links.
func (n *Node) Stats() Stats {
	s := Stats{
		Connections: map[string]int64{}, Links: map[string]int64{}, Received: map[string]uint64{}, Copies: map[string]uint64{},
		Routes: n.stats.routes.stats(), Hops: n.stats.hopStats(), PassedLinks: n.passing.countLinks(),
	}
	by := &n.stats.count.by
	for k := range connClasses {
		s.Connections[k.String()] = by.connections[k].Load()
	}
	s.Connections[otherProtocolClass] = int64(n.passing.others.Len())
	for k := range linkClasses {
		if k == linkHop {
			s.Copies[k.String()] = by.copies[k].Load()
			continue
		}
		s.Links[k.String()] = by.links[k].Load()
		if k == linkReceiver {
			s.Copies[k.String()] = by.copies[k].Load()
		} else {
			s.Received[k.String()] = by.received[k].Load()
		}
	}
	return s
}

// endpointText names the peer of a hop, without a password and without a target.
func endpointText(h *routetable.Hop) string { return label(survey.HopName(h)) }
