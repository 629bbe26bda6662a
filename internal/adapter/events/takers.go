package events

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/store/statefile"
	"github.com/fingerpost/fingerpost/routetable"
)

// A taker is another router whose routes lead some types of events to an amqp: hop. Each router says so in an offer,
// which travels with the demands. Demands end with their link. Offers are remembered, also across a restart, since
// the acknowledged events of those types have to wait for the taker (handover.go).

// offer is what a router says of itself.
type offer struct {
	Name      string   `json:"name,omitempty"` // Options.Name
	Started   int64    `json:"started"`        // tells its runs apart
	Path      []string `json:"path"`           // ids, from the router that sends the frame to the one that offers
	Addresses []string `json:"addresses,omitempty"`
}

func (o *offer) id() string { return o.Path[len(o.Path)-1] }

// key identifies the router for as long as possible.
func (o *offer) key() string { return cmp.Or(o.Name, o.id()) }

// taker is a router that has offered to take events. Router.mu guards it.
type taker struct {
	storedTaker
	offer     *offer    // the one with the shortest path; nil while it is unreachable
	reachedAt time.Time // since when this run of it is reachable
	handovers
}

// storedTaker is the part of a taker that outlives the process.
type storedTaker struct {
	Hop       string           `json:"hop"` // names it in the outbox, and never changes
	Key       string           `json:"key"`
	IsUnnamed bool             `json:"unnamed,omitempty"` // Key is an id, which changes when it restarts
	Addresses map[string]int64 `json:"addresses"`         // each with the run that has offered it last
}

// takersFile is the format of Options.TakersFile.
type takersFile struct {
	Version int           `json:"version"`
	Takers  []storedTaker `json:"routers"`
}

const (
	takersVersion  = 1
	maxTakersBytes = 1 << 30
)

// leadsToBroker reports whether events to an address may be durable messages here. The caller holds r.mu.
func (r *Router) leadsToBroker(s *routetable.Snapshot, address string, hasBrokers func() bool) bool {
	var static pick.Static
	r.groups = s.LookupInto(r.groups[:0], address, static.Property)
	r.ends = s.Resolve(r.ends[:0], r.groups, nil, static.Property)
	if slices.ContainsFunc(r.ends, func(end routetable.Candidate) bool {
		scheme, _ := routetable.ReservedScheme(end.Name) // The mesh retains what passes a topic.
		return !end.Optional && (scheme == "topic" || end.End == routetable.EndHop && isBroker(end.Hop))
	}) {
		return true
	}
	return static.IsTested() && hasBrokers() // Without an event, nothing tells where a predicate leads.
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

func isBroker(h *routetable.Hop) bool { return h.Scheme == "amqp" || h.Scheme == "amqps" }

// offersFor returns this router's offer, and those that it passes on to a link. The caller holds r.mu.
func (r *Router) offersFor(to *conn, wanted routersByType) []offer {
	own := offer{Name: r.o.Name, Started: r.began.UnixMicro(), Path: []string{r.o.ID}}
	s := r.table.Snapshot()
	anyBroker := sync.OnceValue(func() bool { return hasBrokers(s) })
	for dir := range wanted {
		for t, ids := range wanted[dir] {
			if address := addressOf(t, dir == 1); r.node != nil && slices.Contains(ids, r.o.ID) && r.leadsToBroker(s, address, anyBroker) {
				own.Addresses = append(own.Addresses, address)
			}
		}
	}
	slices.Sort(own.Addresses)
	all, best := []offer{own}, r.bestOffers(to.link.router)
	for _, key := range slices.Sorted(maps.Keys(best)) {
		o := *best[key]
		o.Path = append([]string{r.o.ID}, o.Path...)
		all = append(all, o)
	}
	return all
}

// bestOffers returns, by key, the offers of the routers that are reachable without passing the router avoid. Of
// several, it is that of the latest run with the shortest path. The caller holds r.mu.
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

// readOffers reads the offers of a demands frame, without those that have come by way of this router.
func (c *conn) readOffers() (all []offer, err error) {
	if !isNull(c.f.offers) && json.Unmarshal(c.f.offers, &all) != nil || len(all) > maxOrigins {
		return nil, errors.New("offers: expected a list of at most 10000 routers")
	}
	for _, o := range all {
		if len(o.Path) == 0 || o.Path[0] != c.link.router || len(o.Addresses) > directions*maxLinkTypes {
			return nil, errors.New("offers: expected a path that starts at the linked router, and at most 40000 addresses")
		}
	}
	return slices.DeleteFunc(all, func(o offer) bool { return slices.Contains(o.Path, c.r.o.ID) }), nil
}

// updateTakers follows a change of the links' offers. The caller holds r.mu.
func (r *Router) updateTakers(d *dirty) {
	if r.node == nil {
		return
	}
	best := r.bestOffers(r.o.ID)
	for _, key := range slices.Sorted(maps.Keys(best)) {
		if r.isOfCluster(key) { // This member applies the same routes.
			continue
		}
		if o := best[key]; len(o.Addresses) > 0 && !slices.ContainsFunc(r.takers, func(t *taker) bool { return t.Key == key }) {
			r.addTaker(o, best)
		}
	}
	for _, t := range r.takers {
		old, o := t.offer, best[t.Key]
		if t.offer = o; o == nil {
			if old != nil && !r.stopping {
				r.log.Warn("a router that leads events to an AMQP hop is unreachable: acknowledged events wait for it",
					"router", t.Key, "do", "if it will never return, discard them with routectl peers forget NAME")
			}
			continue
		}
		isBack := old == nil || old.Started != o.Started
		if isBack {
			t.reachedAt = time.Now()
		}
		r.updateAddresses(t)
		if isBack || !slices.Equal(old.Path, o.Path) || !slices.Equal(old.Addresses, o.Addresses) {
			t.rewind()
			r.sendHandovers(t, d)
		}
	}
}

// addTaker remembers a router. One without a name cannot be recognised after its restart, so it takes the place of
// an unreachable one without a name that has offered one of its types.
func (r *Router) addTaker(o *offer, reachable map[string]*offer) {
	r.takersChanged = true
	for _, t := range r.takers {
		if o.Name == "" && t.IsUnnamed && reachable[t.Key] == nil && slices.ContainsFunc(o.Addresses, t.takes) {
			t.Key = o.key()
			return
		}
	}
	if len(r.takers) < maxOrigins {
		hop := "event-conn:" + linkPrefix + keyOf(o.key())
		r.takers = append(r.takers, &taker{storedTaker: storedTaker{hop, o.key(), o.Name == "", map[string]int64{}}})
	}
}

func (t *taker) takes(address string) bool {
	_, ok := t.Addresses[address]
	return ok
}

// isOffered reports whether the taker is reachable, and takes an address now.
func (t *taker) isOffered(address string) bool {
	return t.offer != nil && t.takes(address) && t.Addresses[address] == t.offer.Started
}

// updateAddresses applies the offer of a reachable taker. After a restart its components have yet to declare their
// types, so what an earlier run has offered stays for one window.
func (r *Router) updateAddresses(t *taker) {
	o, all := t.offer, map[string]int64{}
	for address, run := range t.Addresses {
		if run != o.Started && time.Since(t.reachedAt) < r.o.Window {
			all[address] = run
		}
	}
	for _, address := range o.Addresses {
		all[address] = o.Started
	}
	r.takersChanged = r.takersChanged || !maps.Equal(all, t.Addresses)
	t.Addresses = all
}

// loadTakers reads Options.TakersFile, if there is one.
func (r *Router) loadTakers() error {
	var file takersFile
	if err := statefile.ReadJSON(r.o.TakersFile, maxTakersBytes, takersVersion, &file); err != nil {
		return fmt.Errorf("read the linked routers from %s: %w", r.o.TakersFile, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range file.Takers {
		r.takers = append(r.takers, &taker{storedTaker: t})
	}
	return nil
}

// saveTakers writes Options.TakersFile if the takers have changed. After a failure, which it logs, the next call
// tries again.
func (r *Router) saveTakers() error {
	r.saving.Lock()
	defer r.saving.Unlock()
	r.mu.Lock()
	file, hasChanged := takersFile{Version: takersVersion}, r.takersChanged
	for i := 0; hasChanged && i < len(r.takers); i++ {
		file.Takers = append(file.Takers, r.takers[i].storedTaker) // Its map is replaced, never changed.
	}
	r.takersChanged = false
	r.mu.Unlock()
	if !hasChanged || r.o.TakersFile == "" {
		return nil
	}
	text, _ := json.Marshal(file)
	err := statefile.Write(r.o.TakersFile, text)
	if err != nil && !r.cannotSave {
		r.log.Error("the linked routers cannot be persisted: after a restart, events do not wait for them", "file", r.o.TakersFile, "error", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cannotSave, r.takersChanged = err != nil, r.takersChanged || err != nil
	return err
}
