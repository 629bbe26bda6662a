package messenger

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// lookup is the question that a message or a subscription asks the table. It can be asked again.
type lookup struct {
	messenger     *Messenger
	address       string
	message       *encoded // nil for a subscription
	isPeersChoice bool     // see login.go
	isByTarget    bool     // address is that of the link on which a forwarded message came

	hasDeadLetters bool // Forward has taken the message from a queue
}

// destination is where a copy goes, or where a subscription has a link.
type destination struct {
	hop      *routetable.Hop // nil if err is set
	endpoint endpointKey     // meaningful only if the hop is dialled
	text     string
	err      error

	route    *routetable.Route // the route that names the hop; nil if the table has not chosen it
	outer    *routetable.Route // the first of the routes that lead there
	group    int               // the number of outer's group
	optional bool
	timeout  time.Duration // zero means Options.DeliveryTimeout
	retry    int           // negative if no route sets it

	queue *sendQueue // set only in a plan; it may have retired since
}

func (to destination) isRequired() bool { return !to.optional }

func (to destination) isCutShort() bool {
	names, ok := errors.AsType[*namesError](to.err)
	return ok && names.isCutShort && to.isRequired()
}

func (to destination) isNull() bool { return to.hop != nil && to.hop.Scheme == routetable.NullAddress }

// isPicked reports whether an any or first group has chosen the destination.
func (to destination) isPicked() bool {
	return to.route != nil && (to.route.Pick != routetable.PickAll || to.outer.Pick != routetable.PickAll)
}

func (to destination) hasHopOf(other destination) bool {
	if to.hop == nil || other.hop == nil {
		return to.hop == other.hop && to.text == other.text
	}
	return to.hop.Key == other.hop.Key
}

// comesFrom reports whether a match leads to the destination's hop, from the same group.
func (to destination) comesFrom(match *routetable.Match) bool {
	isSameGroup := to.route != nil && to.route.Pattern == match.Route.Pattern && to.route.Optional == match.Route.Optional
	return isSameGroup && to.hop != nil && to.hop.Key == match.Hop.Key
}

// namesError says that the names behind an address are too many, or nested too deeply. A router
// rejects such a message as a loop.
type namesError struct {
	why        string
	isCutShort bool // the names are nested too deeply, and form no circle
}

func (e *namesError) Error() string { return ErrNoRoute.Error() + ": " + e.why }
func (e *namesError) Unwrap() error { return ErrNoRoute }

func (x *lookup) property(name string) (string, bool) {
	if x.message == nil {
		return "", false
	}
	return x.message.property(name)
}

// workspace is the memory of one lookup, which later ones use again. Even a method value allocates,
// so those of the resolver are made once.
type workspace struct {
	lookup         lookup
	resolver       pick.Resolver
	groups         [4]routetable.Group
	candidates     [4]routetable.Candidate
	hasReadMessage bool

	property func(string) (string, bool)
	describe func(*routetable.Match) pick.Hop
	cursor   func(*routetable.Route) *pick.Cursor
}

func (m *Messenger) newWorkspace() any {
	w := &workspace{cursor: m.cursor}
	w.property = func(name string) (string, bool) {
		w.hasReadMessage = true
		return w.lookup.property(name)
	}
	w.describe = w.lookup.describe
	return w
}

// resolve returns the candidates of a lookup, which are valid until the next one.
func (w *workspace) resolve(x *lookup, resolver pick.Resolver) []routetable.Candidate {
	resolver.Property = w.property
	resolver.Cursor = w.cursor
	resolver.Picked = w.resolver.Picked[:0]
	if resolver.Hop == nil {
		resolver.Hop = w.describe
	}
	w.lookup = *x
	w.hasReadMessage = false
	w.resolver = resolver
	groups := resolver.Table.LookupInto(w.groups[:0], x.address, w.property)
	if err := resolver.Table.CheckLookups(groups, false, w.property); err != nil {
		first := groups[0].Matches[0].Route
		return []routetable.Candidate{{Route: first, Outer: first, Name: x.address, End: routetable.EndTooDeep, Problem: err.Error()}}
	}
	return w.resolver.Resolve(w.candidates[:0], groups)
}

// resolve returns the destinations that the table picks now. A hop may be listed more than once.
// The caller sets the resolver's Table, and any of its options. Its Hop defaults to describe.
// mayVary says that the next message to the address may go elsewhere, even if nothing changes.
func (x *lookup) resolve(resolver pick.Resolver) (found []destination, mayVary bool) {
	if resolver.Table.HasStandbyRoutes() {
		x.messenger.logIgnored("mode=link-standby")
	}
	w := x.messenger.workspaces.Get().(*workspace)
	defer x.messenger.workspaces.Put(w)
	for _, c := range w.resolve(x, resolver) {
		to := destination{
			hop: c.Hop, text: c.Name, route: c.Route, outer: c.Outer, group: c.Group,
			optional: c.Optional, timeout: c.Timeout, retry: c.Retry,
		}
		switch c.End {
		case routetable.EndProblem:
			continue // Treat the route as absent.
		case routetable.EndTooDeep:
			to.err = &namesError{cmp.Or(c.Problem, "names are nested too deeply"), c.Depth > routetable.MaxDepth}
		case routetable.EndEmpty:
			to.err = ErrNoRoute
		default:
			to.text = c.Hop.Text
			to.endpoint = x.endpointFor(c.Hop, c.Route)
		}
		found = append(found, to)
	}
	return found, w.hasReadMessage || w.resolver.Balanced
}

// itself returns the destination of an address without a route, or an error that wraps ErrNoRoute.
func (x *lookup) itself() (destination, error) {
	hop, err := routetable.ParseHop(x.address)
	if err == nil && isEndpoint(x.address, hop) {
		return destination{hop: hop, endpoint: x.endpointFor(hop, nil), text: hop.Text, retry: -1}, nil
	}
	shown := routetable.MaskUserinfo(x.address)
	if err != nil && authorityStart(x.address) > 0 {
		what := err.Error()
		if refused, ok := errors.AsType[*routetable.RefusedError](err); ok {
			what = refused.What
		}
		return destination{}, fmt.Errorf("%w: %w", ErrNoRoute, &AddressError{Address: shown, What: what})
	}
	return destination{}, fmt.Errorf("%w: %q", ErrNoRoute, shown)
}

// distinct removes repeated hops in place. A hop keeps its first required entry if it has one, so
// that an optional route decides nothing for a required copy.
func distinct(destinations []destination) []destination {
	kept := destinations[:0]
	for _, to := range destinations {
		if i := slices.IndexFunc(kept, to.hasHopOf); i < 0 {
			kept = append(kept, to)
		} else if kept[i].optional && !to.optional {
			kept[i] = to
		}
	}
	return kept
}

// describe reports the state of a route's hop, and notes that a lookup has asked for it. A hop that
// has not been dialled counts as up. It takes no connection's lock.
func (x *lookup) describe(match *routetable.Match) pick.Hop {
	m := x.messenger
	if match.Route.DeadLetter != "" && x.message != nil && !x.hasDeadLetters {
		m.logIgnored("dead-letter")
	}
	switch hop := match.Hop; {
	case hop.IsName():
		return pick.Hop{Status: pick.Name}
	case hop.IsDialled():
		ep := m.known(x.endpointFor(hop, match.Route))
		if ep == nil {
			break
		}
		ep.isAsked.Store(true)
		_, isRefused := ep.refusedNames.Load(hop.Name)
		if ep.down.Load() || (isRefused && x.message != nil) {
			return pick.Hop{Status: pick.Down}
		}
		return pick.Hop{Status: pick.Up, Busy: ep.busy}
	case hop.Scheme == "link":
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.links[hop.Name] == nil {
			return pick.Hop{Status: pick.Down}
		}
	}
	return pick.Hop{Status: pick.Up}
}

// isUp reports whether a destination that the table has chosen can take a copy.
func (x *lookup) isUp(to destination) bool {
	return to.hop != nil && x.describe(&routetable.Match{Route: to.route, Hop: to.hop}).Status == pick.Up
}

// logIgnored says once that a column has no effect.
func (m *Messenger) logIgnored(column string) {
	_, wasLogged := m.ignoredColumns.LoadOrStore(column, true)
	if !wasLogged {
		m.log.Warn("a messenger ignores this column of its routes", "column", column)
	}
}

// receiversTable saves each subscription a walk through all routes, until the table changes.
type receiversTable struct {
	generation uint64 // that of the whole table
	table      *routetable.Snapshot
}

// tableForReceivers returns the table as subscriptions see it. Skipping a route for senders after
// the lookup would not do, since it hides the routes that it outranks.
func (m *Messenger) tableForReceivers() (*routetable.Snapshot, error) {
	whole := m.routes.Snapshot()
	if !whole.HasLinkRoutes() {
		return whole, nil
	}
	if cached := m.forReceivers.Load(); cached != nil && cached.generation == whole.Generation() {
		return cached.table, nil
	}
	var deletions []routetable.Op
	for route := range whole.Routes() {
		if route.Mode == routetable.ModeLinkSenders {
			deletions = append(deletions, routetable.Op{Verb: routetable.VerbDelete, Route: *route})
		}
	}
	table, err := whole.After(deletions...)
	if err != nil {
		return nil, err
	}
	m.forReceivers.Store(&receiversTable{whole.Generation(), table})
	return table, nil
}

// cursor returns the cursor of the group that begins with a route.
func (m *Messenger) cursor(first *routetable.Route) *pick.Cursor {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.cursors[first.ID]
	if c == nil {
		if s := m.routes.Snapshot(); len(m.cursors) > 2*s.Len() {
			maps.DeleteFunc(m.cursors, func(id uint64, _ *pick.Cursor) bool { return s.Row(id) == nil })
		}
		c = new(pick.Cursor)
		m.cursors[first.ID] = c
	}
	return c
}
