package dataplane

import (
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/pick/failshare"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// routeView is what the node knows of the routes' hops and failures at one time. It reads each peer
// once, however many routes lead there, and creates none. Use it from one goroutine.
type routeView struct {
	observer *routeObserver
	table    *routetable.Snapshot
	roles    *pick.Roles

	// ignoresChecks leaves out what the checks of standbys have found, as the routing does.
	ignoresChecks bool

	// These are filled on demand.
	peers    map[routetable.Hop]*peerView // by the hop without its target
	failures *failshare.Look
}

// peerView is the state of a dialled endpoint.
type peerView struct {
	isUnreachable bool
	refusing      map[string]bool // the targets whose links take nothing
	outcomeTime   time.Duration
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
	if !isDialledHop(hop) {
		return 0
	}
	return v.peerAt(hop).outcomeTime
}

func isDialledHop(hop *routetable.Hop) bool { return hop.Scheme == "amqp" || hop.Scheme == "amqps" }

// downReason says why the hop of a match takes nothing now, or returns "".
func (v *routeView) downReason(m *routetable.Match) string {
	name, _ := pattern.LiteralOf(m.Route.Pattern)
	if !isDialledHop(m.Hop) {
		space, _ := address.ReservedScheme(name)
		if status := v.observer.node.describe(m.Hop, space, name).Status; status == pick.Missing || status == pick.Down {
			return pick.DownNoReceiver
		}
		return ""
	}
	if m.Hop.HasName {
		name = m.Hop.Name
	}
	switch p := v.peerAt(m.Hop); {
	case v.observer.node.hops.settings.Load().RefusesLogin(m.Hop):
		return pick.DownUnusable
	case p.isUnreachable:
		return pick.DownUnreachable
	case p.refusing[name] || (!m.Hop.HasName && p.refusing[""]):
		return pick.DownNotTaking
	}
	return ""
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
	x.isUnreachable = n.hops.addresses.IsDown(name) || (!v.ignoresChecks && v.observer.standbys.Failure(name) != nil)
	if count != nil {
		x.outcomeTime = count.outcomeTime()
	}
	if p != nil {
		x.isUnreachable = x.isUnreachable || p.down.Load()
		x.refusing = map[string]bool{}
		for _, q := range p.allQueues() {
			if !q.Present() && !q.isDrained() {
				x.refusing[q.target] = true // An anonymous link has the empty target.
			}
		}
	}
	return x
}
