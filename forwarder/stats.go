package forwarder

import (
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/linkroute"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// Stats holds a node's counters for metrics, in a bounded number of series.
type Stats struct {
	Connections map[string]int64  // open now, by class
	Links       map[string]int64  // open now, by class
	Received    map[string]uint64 // messages, by the class of their inbound link
	Copies      map[string]uint64 // by the class of their outbound link
	Routes      []RouteStats      // the first 100 configured routes that were used, then one for all others
	Hops        []HopStats        // the first 100 that were dialled, then one for all others
	PassedLinks map[string]int64  // open now, by state
}

// RouteStats holds the counters of a route.
type RouteStats struct {
	Pattern, Address                              string // "other" for all that have no series of their own
	Matched, Copied, Delivered, Released, Dropped uint64
	Outcomes                                      Outcomes
}

// HopStats holds the counters of a dialled hop.
type HopStats struct {
	Hop       string // "other" for all that have no series of their own
	Copies    uint64
	Connected int // connections that are open, also those of passed links
	Waiting   int // copies that are queued or unsettled

	Outcomes   Outcomes   // of the attempts to deliver a copy
	SettleTime *Histogram // of a sample of the copies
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

// label makes a text fit for a metric: patterns and addresses are bytes, and may be long.
func label(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxLabel)], "\ufffd")
}

// newCount makes the counters of a route. The first configured routes have their own series while
// they exist. The caller holds c.mu.
func (c *routeCounts) newCount(r *routetable.Route) *routeCount {
	if !routetable.Configured(r.Origin) || len(c.series) >= maxRouteSeries {
		return &routeCount{isOther: true}
	}
	if c.series == nil {
		c.series = map[uint64]routeName{}
	}
	c.series[r.ID] = nameOf(r)
	return &routeCount{}
}

// stats returns the series. Routes with the same name share one.
func (c *routeCounts) stats() []RouteStats {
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
		f := r.failures.read()
		x.Outcomes.Add(f.report(r.delivered.Load()).Outcomes)
	}
	for _, id := range slices.Sorted(maps.Keys(c.series)) {
		if r := c.of[id]; r != nil {
			add(c.series[id], r)
		}
	}
	add(routeName{otherSeries, otherSeries}, &c.other)
	return all
}

// Stats returns the node's counters. It takes only the locks of connections that pass links.
func (n *Node) Stats() Stats {
	s := Stats{
		Connections: map[string]int64{}, Links: map[string]int64{}, Received: map[string]uint64{}, Copies: map[string]uint64{},
		Routes: n.routeCounts.stats(), Hops: n.hopStats(), PassedLinks: n.countPassedLinks(),
	}
	by := &n.count.by
	for k := range connClasses {
		s.Connections[k.String()] = by.connections[k].Load()
	}
	s.Connections[otherProtocolClass] = int64(n.others.Len())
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

// countPassedLinks counts the passed links by their state. Every state has an entry.
func (n *Node) countPassedLinks() map[string]int64 {
	counts := map[string]int64{"attaching": 0, "attached": 0, "moving": 0}
	for _, c := range n.connections() {
		if c.hasPassed.Load() {
			c.c.Lock()
			c.passed.EngineLinks(func(l *engine.Link) { counts[linkroute.StateOf(l).State]++ })
			c.c.Mutex().Unlock()
		}
	}
	return counts
}

func (h *hopCount) stats() *HopStats {
	f := h.failures.read()
	return &HopStats{Hop: h.name, Copies: h.copies.Load(), Outcomes: f.report(h.accepted.Load()).Outcomes, SettleTime: h.settleHistogram()}
}

// hopStats adds up the peers that share a name, or have none of their own.
func (n *Node) hopStats() []HopStats {
	n.mu.Lock()
	stats := make(map[*hopCount]*HopStats, len(n.hopCounts)+1)
	for _, h := range n.hopCounts {
		stats[h] = h.stats()
	}
	stats[&n.otherHops] = n.otherHops.stats()
	peers := slices.Collect(maps.Values(n.peers))
	n.mu.Unlock()
	for _, p := range peers {
		h := stats[p.count.series()]
		if h == nil {
			continue // The peer is newer than stats.
		}
		if p.up.Load() {
			h.Connected++
		}
		for _, q := range p.allQueues() {
			h.Waiting += q.Busy()
		}
	}
	for _, p := range n.links.Hops() {
		if h := stats[p.Counter.(passedHop).series()]; h != nil {
			h.Connected += p.Connections
		}
	}
	all := make([]HopStats, 0, len(stats))
	for _, h := range stats {
		all = append(all, *h)
	}
	slices.SortFunc(all, func(a, b HopStats) int { return strings.Compare(a.Hop, b.Hop) })
	return all
}

// endpointText names the peer of a hop, without a password and without a target.
func endpointText(h *routetable.Hop) string { return label(survey.HopName(h)) }
