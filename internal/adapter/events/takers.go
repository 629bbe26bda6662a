package events

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/handover"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/pick"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// A router whose routes lead some event types to an amqp: hop announces them in an offer. That
// makes it a taker of those types: see package handover. Offers travel with the demands.

// offer is what a router announces about itself.
type offer struct {
	Name      string   `json:"name,omitempty"` // Options.Name
	Started   int64    `json:"started"`        // the router's start time; identifies its run
	Path      []string `json:"path"`           // ids, from the router that sends the frame to the one that offers
	Addresses []string `json:"addresses,omitempty"`
}

func (o *offer) id() string { return o.Path[len(o.Path)-1] }

// key returns the router's most stable identifier.
func (o *offer) key() string { return cmp.Or(o.Name, o.id()) }

// leadsToBroker reports whether this router's routes may lead the events of an address to an amqp:
// hop or to a topic, where they become durable messages. The caller holds r.mu.
func (r *Router) leadsToBroker(s *routetable.Snapshot, address string, hasBrokers func() bool) bool {
	var static pick.Static
	r.groups = s.LookupInto(r.groups[:0], address, static.Property)
	r.ends = s.Resolve(r.ends[:0], r.groups, nil, static.Property)
	if slices.ContainsFunc(r.ends, func(end routetable.Candidate) bool {
		// The mesh retains the messages that are routed through a topic.
		scheme, _ := routeaddress.ReservedScheme(end.Name)
		return !end.Optional && (scheme == "topic" || (end.End == routetable.EndHop && end.Hop.IsDialled()))
	}) {
		return true
	}
	return static.IsTested() && hasBrokers() // Without an event, a predicate cannot be evaluated.
}

// hasBrokers reports whether any route leads to an amqp: hop or to a topic.
func hasBrokers(s *routetable.Snapshot) bool {
	for route := range s.Routes() {
		if scheme, _, _ := strings.Cut(strings.ToLower(route.Address), ":"); scheme == "amqp" || scheme == "amqps" || scheme == "topic" {
			return true
		}
	}
	return false
}

// offersFor returns this router's offer, and the offers that it passes on to a link. The caller
// holds r.mu.
func (r *Router) offersFor(to *conn, wanted routersByType) []offer {
	own := offer{Name: r.options.Name, Started: r.began.UnixMicro(), Path: []string{r.options.ID}}
	s := r.table.Snapshot()
	anyBroker := sync.OnceValue(func() bool { return hasBrokers(s) })
	for dir := range wanted {
		for t, ids := range wanted[dir] {
			if address := addressOf(t, dir == 1); r.node != nil && slices.Contains(ids, r.options.ID) && r.leadsToBroker(s, address, anyBroker) {
				own.Addresses = append(own.Addresses, address)
			}
		}
	}
	slices.Sort(own.Addresses)
	all := []offer{own}
	best := r.bestOffers(to.link.router)
	for _, key := range slices.Sorted(maps.Keys(best)) {
		o := *best[key]
		o.Path = append([]string{r.options.ID}, o.Path...)
		all = append(all, o)
	}
	return all
}

// bestOffers returns the offers of the routers that are reachable without passing the router avoid,
// by key. Among offers with the same key, it prefers the latest run and then the shortest path. The
// caller holds r.mu.
func (r *Router) bestOffers(avoid string) map[string]*offer {
	best := map[string]*offer{}
	for _, c := range r.conns {
		for i := 0; c.link != nil && i < len(c.link.offers); i++ {
			o := &c.link.offers[i]
			old := best[o.key()]
			if !slices.Contains(o.Path, avoid) && (old == nil ||
				cmp.Or(cmp.Compare(old.Started, o.Started), cmp.Compare(len(o.Path), len(old.Path)), slices.Compare(o.Path, old.Path)) < 0) {
				best[o.key()] = o
			}
		}
	}
	return best
}

// readOffers reads the offers of a demands frame. It omits offers that have already passed through
// this router.
func (c *conn) readOffers() (all []offer, err error) {
	if (!isNull(c.frame.offers) && json.Unmarshal(c.frame.offers, &all) != nil) || len(all) > maxOrigins {
		return nil, errors.New("offers: expected a list of at most 10000 routers")
	}
	for _, o := range all {
		if len(o.Path) == 0 || o.Path[0] != c.link.router || len(o.Addresses) > directions*maxLinkTypes {
			return nil, errors.New("offers: expected a path that starts at the linked router, and at most 40000 addresses")
		}
	}
	return slices.DeleteFunc(all, func(o offer) bool { return slices.Contains(o.Path, c.router.options.ID) }), nil
}

// updateTakers passes the links' current offers to r.takers. The caller holds r.mu.
func (r *Router) updateTakers(d *dirty) {
	if r.takers == nil {
		return
	}
	var offers []handover.Offer
	r.offers = r.bestOffers(r.options.ID)
	for _, key := range slices.Sorted(maps.Keys(r.offers)) {
		o := r.offers[key]
		id := handover.Identity{
			Name:      key,
			IsUnnamed: o.Name == "",
			Label:     key,
			Via:       strings.Join(o.Path, " "),
			Router:    o.id(),
			Run:       uint64(o.Started),
		}
		offers = append(offers, handover.Offer{Identity: id, Names: func() []string { return r.takenBy(o) }})
	}
	r.takers.Follow(offers)
	r.sendHandovers(d)
}

// takenBy returns the addresses whose events must be held for a router. Another member of the
// cluster has the same routes, so nothing is held for it, unless an earlier release has stored
// events for it.
func (r *Router) takenBy(o *offer) []string {
	if r.isOfCluster(o.key()) && !r.hasStoredFor[o.key()] {
		return nil
	}
	return o.Addresses
}

const takerScheme = "event-conn"

// handoverRetry is how long a handover waits for its answer before it is sent again.
const handoverRetry = 5 * time.Second

func (r *Router) newTakers(n *dataplane.Node) *handover.Takers {
	return handover.New(n, handover.Options{
		Class: "event-router", Noun: "events",
		HopOf:       func(key string) string { return takerScheme + ":" + linkPrefix + keyOf(key) },
		ShownHop:    func(t handover.Record) string { return t.Hop },
		RestartWait: r.options.Window, Retry: handoverRetry, GiveUpAfter: r.options.Window,
		File: r.options.TakersFile, Encode: encodeTakers, Log: r.log,
	})
}

// Awaited implements admin.Awaiter. Call Attach first.
func (r *Router) Awaited() []admin.AwaitedRouter { return r.takers.Awaited() }

// Forget implements admin.Awaiter. Call Attach first.
func (r *Router) Forget(name string) (discarded int, err error) { return r.takers.Forget(name) }

// sweepTakers applies the takers' timeouts, and resends overdue handovers.
func (r *Router) sweepTakers(now time.Time) {
	var d dirty
	defer d.flush()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.takers != nil {
		r.takers.Sweep(now)
		r.sendHandovers(&d)
	}
}

func (r *Router) saveTakers() {
	r.mu.Lock()
	takers := r.takers
	r.mu.Unlock()
	if takers != nil {
		takers.Save() // It logs a failure.
	}
}
