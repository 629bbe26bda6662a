package dataplane

import (
	"cmp"
	"hash/maphash"
	"maps"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/pick/failshare"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// routeView is what the node knows of the routes' hops and failures at one time. It reads each peer
// once, however many routes lead there, and creates none. Use it from one goroutine.
type routeView struct {
	observer *routeObserver
	table    *routetable.Snapshot
	drains   pick.Drains // those of table
	roles    *pick.Roles

	// isForProblems leaves out what the checks of standbys have found, as the routing does. It also forgets
	// sooner that a router has lacked a receiver: see routeView.lacksReceiver.
	isForProblems bool

	// These are filled on demand.
	peers    map[routetable.Hop]*peerView // by the hop without its target
	hops     map[hopAndName]*hopView
	failures *failshare.Look
}

// peerView is the state of a dialled endpoint.
type peerView struct {
	isUnreachable bool
	refusing      map[string]bool     // the targets whose links take nothing
	busy          map[string]int      // the unsettled copies, by target
	lacks         map[uint64]lackSpan // see hopLacks
	outcomeTime   time.Duration
}

// hopView is the state of a hop. In the plan of a prediction it is the hop's outlet.
type hopView struct {
	text       string
	downReason string       // empty if the hop is up
	drain      pick.Drained // the drain that would cover it, or zero
	isMissing  bool         // there is no such hop, so its route counts as absent
	isAsked    bool
	busy       int
	consumes   string // the pattern of competing consumers, at this router or at a member

	// lacksReceiver is set for a router whose latest answer has said so. The hop still gets copies.
	lacksReceiver bool
}

// hopAndName identifies a hopView. The name is that of a dialled target or an adapter's name space.
type hopAndName struct{ key, name string }

func (h *hopView) Deliver([]*Copy) (int, error) { return 0, ErrGone }
func (h *hopView) Present() bool                { return h.downReason == "" }
func (h *hopView) Busy() int                    { return h.busy }
func (h *hopView) IsAsked() bool                { return h.isAsked }

// shownReason returns why the hop's routes are shown as down, or "".
func (h *hopView) shownReason() string {
	if h.lacksReceiver {
		return cmp.Or(h.downReason, pick.DownNoReceiver)
	}
	return h.downReason
}

// place returns the hop as operators know it. Attached receivers are route:NAME, if they have a plain name.
func (h *hopView) place() string {
	if _, isName := h.drain.Name(); isName {
		return h.drain.String()
	}
	return h.text
}

// viewOfTarget returns the state of a target's hop in the plan of a prediction. Only null and the
// adapters that own whole schemes have their real outlets there.
func viewOfTarget(t *planTarget) *hopView {
	if h, ok := t.outlet.(*hopView); ok {
		return h
	}
	h := &hopView{text: t.hop.Text}
	h.readOutlet(t.outlet)
	return h
}

func (h *hopView) readOutlet(o Outlet) {
	if o == nil || !o.Present() {
		h.downReason = pick.DownNoReceiver
	}
	h.isMissing = o == nil
	if o != nil {
		h.busy = o.Busy()
		h.isAsked = prefersFirst(o)
	}
}

func (v *routeView) Roles() *pick.Roles { return v.roles }

// consumers is pick.Roles.Consumers.
func (v *routeView) consumers(r *routetable.Route) int {
	if name, isRemote := strings.CutPrefix(r.Origin, routetable.OriginMember); isRemote {
		if in := v.observer.node.cluster.remoteInterest(name); in != nil {
			return int(in.consumers.Load())
		}
	}
	return 1
}

func (v *routeView) Failures(r *routetable.Route) (share float64, isOutlier bool) {
	verdict := v.lookAtFailures().Judge(r)
	return verdict.Own.Share(), verdict.IsOutlier
}

func (v *routeView) Sample(r *routetable.Route) failshare.Sample { return v.lookAtFailures().Sample(r) }

func (v *routeView) IsMatched(r *routetable.Route) bool {
	return v.observer.node.stats.routes.isMatched(r.ID)
}

func (v *routeView) IsLastFailureOf(r *routetable.Route, address string) bool {
	own, caused := v.observer.node.stats.routes.counts(r.ID)
	_, isLiteral := pattern.LiteralOf(r.Pattern)
	return isLiteral || (own != nil && failuresOf(own, caused).address == maphash.String(planSeed, address))
}

func (v *routeView) Caused(r *routetable.Route) admin.Caused {
	if !routetable.Configured(r.Origin) { // A copy for another member's receiver counts at both members.
		return admin.Caused{}
	}
	return v.observer.node.stats.routes.causedBy(r.ID)
}

func (v *routeView) lookAtFailures() *failshare.Look {
	if v.failures == nil {
		v.failures = v.observer.failures.Look(time.Now(), v.table, v.roles, &v.observer.node.stats.routes)
	}
	return v.failures
}

func (v *routeView) OutcomeTime(hop *routetable.Hop) time.Duration {
	if !hop.IsDialled() {
		return 0
	}
	return v.peerAt(hop).outcomeTime
}

// downReason says why the route of a match takes nothing now, or returns "". g is its group.
func (v *routeView) downReason(g *routetable.Group, m *routetable.Match) string {
	name, _ := pattern.LiteralOf(m.Route.Pattern)
	if !m.Hop.IsName() {
		h := v.readHop(m.Hop, name)
		return h.shownReason()
	}
	one := *g // The group knows which routes are spent.
	one.Matches = []routetable.Match{*m}
	one.Pick = routetable.PickFirst
	var static pick.Static
	_, p := v.planFor(supposedMessage{name: cmp.Or(name, m.Route.Pattern), property: static.Property, group: &one}, omissions{})
	_, reason := v.describeAbsence(m.Hop.LookupName())
	switch {
	case static.IsTested(): // An address that depends on the message counts as up.
		return ""
	case len(p.roots) == 0 && pick.All(g) && m.Hop.Scheme != "route": // A topic needs no subscriber.
		return ""
	case len(p.roots) == 0:
		return reason
	}
	t := &p.groups[p.roots[0]].targets[0]
	if p.isUp(t) {
		reason = ""
	}
	p.eachHop(t, func(hop *planTarget) bool {
		if hop.outlet == nil || hop.optional != t.optional {
			return true
		}
		reason = viewOfTarget(hop).shownReason()
		return reason != ""
	})
	return reason
}

// describeAbsence returns a name without a receiver as route:NAME, and the reason why it is down.
// The workers of a drained name may be stopped for the pause.
func (v *routeView) describeAbsence(name string) (hop, downReason string) {
	hop = "route:" + masked(name)
	if v.drains[pick.Drained{Endpoint: "route:" + name}] {
		return hop, pick.DownDrained
	}
	return hop, pick.DownNoReceiver
}

// hopAt is readHop, but returns the same value for all the ways to one hop.
func (v *routeView) hopAt(hop *routetable.Hop, name string) *hopView {
	key := hopAndName{key: hop.Key}
	if hop.IsDialled() {
		key = hopAndName{peerKey(hop), cmp.Or(hop.Name, name)}
	} else if hop.Scheme != "link" {
		key.name = name
	}
	if v.hops[key] == nil {
		v.hops[key] = new(v.readHop(hop, name))
	}
	return v.hops[key]
}

// readHop returns the state that routing finds at a hop which is not a name, but with the drains of
// the view's table. name is the name that has led there, which is the target at a bare host.
func (v *routeView) readHop(hop *routetable.Hop, name string) hopView {
	n := v.observer.node
	h := hopView{text: hop.Text}
	switch {
	case hop.Scheme == routetable.NullAddress:
	case hop.IsDialled():
		v.readDialled(&h, hop, cmp.Or(hop.Name, name))
	case hop.Scheme == "link":
		v.readReceivers(&h, hop.Name)
	case n.schemes[hop.Scheme] != nil:
		h.readOutlet(comparableOutlet(n.schemes[hop.Scheme].Outlet(hop, nil, name), hop, nil))
	default:
		h.readOutlet(nil)
	}
	if v.drains.Covers(h.drain) {
		h.downReason = pick.DownDrained
	}
	return h
}

func (v *routeView) readDialled(h *hopView, hop *routetable.Hop, target string) {
	p := v.peerAt(hop)
	h.drain, _ = pick.EndpointOf(hop)
	h.drain.Target = target
	h.busy = p.busy[target]
	h.lacksReceiver = v.lacksReceiver(p, target)
	if !hop.HasName && target != "" {
		h.busy += p.busy[""]
	}
	switch {
	case v.observer.node.hops.settings.Load().RefusesLogin(hop):
		h.downReason = pick.DownUnusable
	case p.isUnreachable:
		h.downReason = pick.DownUnreachable
	case p.refusing[target] || (!hop.HasName && p.refusing[""]):
		h.downReason = pick.DownNotTaking
	}
}

// readReceivers reads the hop link:id, which is a receiver, or some receivers at a member.
func (v *routeView) readReceivers(h *hopView, id string) {
	n := v.observer.node
	isPresent := false
	if r := n.receiver(id); r != nil {
		isPresent = r.isPresent(true)
		h.drain = r.drain()
		h.busy = r.Busy()
		if r.competes {
			h.consumes = r.pattern()
		}
	} else if in := n.cluster.remoteInterest(id); in != nil {
		isPresent = in.isConnected()
		h.drain = in.drain
		h.busy = in.roughLoad()
		if in.Pick == routetable.PickAny {
			h.consumes = in.Pattern
		}
	} else if n.sites.lostAt("link:"+id) != nil {
		h.downReason = pick.DownSiteLost
		return
	} else {
		h.isMissing = true
	}
	if !isPresent {
		h.downReason = pick.DownNoReceiver
	}
}

func (v *routeView) peerAt(hop *routetable.Hop) *peerView {
	key := routetable.Hop{
		Scheme: hop.Scheme, Host: hop.Host, Port: hop.Port,
		User: hop.User, Password: hop.Password, HasUser: hop.HasUser, HasPass: hop.HasPass,
	}
	if x := v.peers[key]; x != nil {
		return x
	}
	n := v.observer.node
	name := endpointText(hop)
	n.mu.Lock()
	p := n.hops.peers[peerKey(hop)]
	count := n.stats.hops[name]
	n.mu.Unlock()

	x := &peerView{}
	v.peers[key] = x
	x.isUnreachable = n.hops.addresses.IsDown(name) || (!v.isForProblems && v.observer.standbys.Failure(name) != nil)
	if count != nil {
		x.outcomeTime = count.outcomeTime()
	}
	if p != nil {
		x.isUnreachable = x.isUnreachable || p.down.Load()
		p.mu.Lock()
		x.lacks = maps.Clone(p.lacks.byName)
		p.mu.Unlock()
		x.refusing = map[string]bool{}
		x.busy = map[string]int{}
		for _, q := range p.allQueues() {
			x.busy[q.target] += q.Busy()
			if !q.isPresent(true) {
				x.refusing[q.target] = true // An anonymous link has the empty target.
			}
		}
	}
	return x
}
