package events

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// A router is sent only the types that it, or a router behind it, wants. It asks for them by a demand,
// which names the routers that want the type, and the path to each. In the chain A - B - C, where a
// component at C subscribes to Order:
//
//	C tells B    Order: [C]
//	B tells A    Order: [C]    paths: C: [B, C]
//
// A demand is never sent to a router on its path, so a cycle of links cannot keep it alive. Each frame
// has all of a link's demands, and replaces the previous one.

// demands is what the routers behind a link ask of this one.
type demands struct {
	wanted routersByType // the routers that want each type
	full   routersByType // the routers whose outbox is full for each type
}

// routersByType maps types to the ids of routers, for requests and for responses.
type routersByType [directions]map[string][]string

// merge adds the routers of other that keep accepts.
func (m routersByType) merge(other routersByType, keep func(id string) bool) {
	for dir := range other {
		for t, ids := range other[dir] {
			for _, id := range ids {
				if !slices.Contains(m[dir][t], id) && keep(id) {
					m[dir][t] = append(m[dir][t], id)
					slices.Sort(m[dir][t])
				}
			}
		}
	}
}

const directions = 2

// scheduleDemands schedules an update of the demands sent on all links. It is safe to call under any lock.
func (r *Router) scheduleDemands() { wake.Signal(r.demandsDue) }

// tellAllDemands sends the current demands on every link where they have changed.
func (r *Router) tellAllDemands() {
	var d dirty
	r.mu.Lock()
	r.updateFullAhead()
	for _, c := range r.conns {
		if c.link != nil {
			r.tellDemands(c, &d)
		}
	}
	r.mu.Unlock()
	d.flush()
}

// demandsFrame is the frame that tellDemands sends.
type demandsFrame struct {
	Op        string              `json:"op"`
	Requests  map[string][]string `json:"requests"`
	Responses map[string][]string `json:"responses"`
	Paths     map[string][]string `json:"paths,omitempty"`

	FullRequests  map[string][]string `json:"full_requests,omitempty"`
	FullResponses map[string][]string `json:"full_responses,omitempty"`

	Offers []offer `json:"offers"`
}

// tellDemands sends a link the demands of this router and of the routers behind its other links,
// unless they are unchanged. The caller holds r.mu.
func (r *Router) tellDemands(to *conn, d *dirty) {
	all := r.ownDemands()
	paths := r.addDemandsBehind(all, to)
	offers := r.offersFor(to, all.wanted)
	if to.isMember() {
		r.addSubscribed(all.wanted)
	}
	b, err := json.Marshal(demandsFrame{"demands", all.wanted[0], all.wanted[1], paths, all.full[0], all.full[1], offers})
	if err != nil || bytes.Equal(b, to.link.told) {
		return
	}
	to.link.told = b
	to.say(d, func(out []byte) []byte { return append(out, b...) })
}

// ownDemands returns what this router itself asks for. The caller holds r.mu.
func (r *Router) ownDemands() demands {
	own := demands{wanted: routersByType{{}, {}}, full: routersByType{{}, {}}}
	s := r.table.Snapshot()
	for t := range r.shareable {
		for dir := range directions {
			if r.isWanted(s, addressOf(t, dir == 1)) {
				own.wanted[dir][t] = []string{r.options.ID}
			}
		}
	}
	for key := range r.full {
		own.full[direction(key.response)][key.typ] = []string{r.options.ID}
	}
	return own
}

// addDemandsBehind adds the demands of all links but to, and returns the shortest path to each router
// that they name. The caller holds r.mu.
func (r *Router) addDemandsBehind(all demands, to *conn) (paths map[string][]string) {
	paths = map[string][]string{}
	for _, c := range r.conns {
		// A link has no routes until it is live, so events for it would be refused.
		if c.link == nil || c == to || !c.link.isLive() {
			continue
		}
		keep := func(id string) bool {
			path := c.link.paths[id]
			if id == to.link.router || slices.Contains(path, to.link.router) {
				return false // Never send a router a demand that came through it.
			}
			if old := paths[id]; old == nil || len(path)+1 < len(old) {
				paths[id] = append([]string{r.options.ID}, path...)
			}
			return true
		}
		all.wanted.merge(c.sharedDemands(), keep)
		all.full.merge(c.link.demands.full, keep)
	}
	return paths
}

// handleDemands replaces all demands of the other router. A type that is no longer listed is
// withdrawn.
func (c *conn) handleDemands() error {
	r := c.router
	f := &c.frame
	paths := map[string][]string{}
	if !isNull(f.paths) && json.Unmarshal(f.paths, &paths) != nil {
		return errors.New("paths: expected a map of routers to lists of routers")
	}
	wanted, err := c.readRoutersByType(f.requests, f.responses, paths)
	if err != nil {
		return err
	}
	full, err := c.readRoutersByType(f.fullRequests, f.fullResponses, paths)
	if err != nil {
		return err
	}
	offers, err := c.readOffers()
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c.link.offers = offers
	r.updateTakers(&c.dirty) // Handovers may be older than the ring's events, so they go before its replay.
	hasNewRouter := false
	for id := range paths {
		if id != c.link.router && c.link.paths[id] == nil {
			hasNewRouter = true
		}
	}
	r.noteHeard(c, r.now())
	c.link.demands = demands{wanted, full}
	c.link.paths = paths
	if c.link.isLive() {
		if err := r.updateLinkRoutes(c); err != nil {
			return err
		}
		r.renewDemanders(c)
		// Replay for the new router. An intermediate router that was down learns of the routers
		// behind it only after this link has opened.
		if hasNewRouter && !c.isMember() {
			r.replayTo(c)
		}
	}
	r.scheduleDemands()
	return nil
}

// readRoutersByType parses the request and response members of a demands frame. A router that has
// no entry in paths gets the linked router as its path.
func (c *conn) readRoutersByType(requests, responses []byte, paths map[string][]string) (m routersByType, err error) {
	self := c.router.options.ID
	for dir, value := range [directions][]byte{requests, responses} {
		if !isNull(value) && json.Unmarshal(value, &m[dir]) != nil {
			return m, errors.New("demands: expected a map of types to lists of routers")
		}
		if len(m[dir]) > maxLinkTypes {
			return m, errors.New("demands: too many types")
		}
		for t, ids := range m[dir] {
			// A router whose path leads through this router is not behind the link.
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == self || slices.Contains(paths[id], self) })
			m[dir][t] = ids
			if len(ids) == 0 || t == "" || len(t) > maxTypeBytes {
				delete(m[dir], t)
			}
			for _, id := range ids {
				if paths[id] == nil {
					paths[id] = []string{c.link.router}
				}
			}
		}
	}
	return m, nil
}

// updateLinkRoutes updates a link's routes to match its demands. The caller holds r.mu.
func (r *Router) updateLinkRoutes(c *conn) error {
	have := map[string]bool{}
	var commands []admin.Command
	for _, route := range r.table.Snapshot().OfOrigin(c.origin) {
		name, _ := routepattern.LiteralOf(route.Pattern)
		typ, response, _ := parseName(strings.TrimPrefix(name, "event:"))
		if _, wanted := c.link.demands.wanted[direction(response)][typ]; wanted {
			have[name] = true
			continue
		}
		commands = append(commands, admin.Unsubscribe{Origin: c.origin, Pattern: route.Pattern, Address: route.Address})
		c.subscriptions--
	}
	for dir := range directions {
		for t := range c.link.demands.wanted[dir] {
			name := addressOf(t, dir == 1)
			pattern, ok := routetable.QuotePattern(name)
			if have[name] || !ok {
				continue
			}
			commands = append(commands, admin.Subscribe{Origin: c.origin, Pattern: pattern, Address: c.address})
			c.subscriptions++
			r.unrouted.clear(t, dir == 1)
		}
	}
	var failed error
	r.core.DoAll(c.caller, commands, func(_ int, err error) { failed = errors.Join(failed, err) })
	return failed
}
