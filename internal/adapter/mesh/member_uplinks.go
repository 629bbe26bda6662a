package mesh

import (
	"hash/fnv"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
)

// Several members may have a link to the same router outside the cluster. Only one member uses its
// link, because that router's publishes would otherwise enter the cluster more than once. The other
// members stand by:
//
//   - A link to a native peer stays open but is not advertised, so that no path takes it.
//   - Another kind of broker is not dialled. It is advertised under an id made of its URL.
//
// A member that already uses a link keeps it. If two members start at once, the lower router id
// wins.

// NoteMembersLinked lets a newly started member begin to use its links to other routers.
func (m *Mesh) NoteMembersLinked() {
	np := m.native
	np.mu.Lock()
	defer np.mu.Unlock()
	np.awaitsMembers = false
	np.reviewLinks()
}

func linkKey(router uint64) linkstate.Key {
	return linkstate.Key{Kind: linkstate.Link, Name: linkstate.FormatID(router)}
}

// mayUseLink reports whether this member may use its link to the router with the id to, or must
// leave that to another member. The caller holds np.mu.
func (np *nativePeers) mayUseLink(to uint64) bool {
	if np.memberSession(to) != nil {
		return true
	}
	isInUse := slices.Contains(np.database.LinksOf(np.mesh.routerID), to)
	for router := range np.adjacent {
		hasLinkToo := np.memberSession(router) != nil && slices.Contains(np.database.LinksOf(router), to)
		if hasLinkToo && (!isInUse || router < np.mesh.routerID) {
			return false
		}
	}
	return !np.awaitsMembers
}

// reviewLinks starts or stops using links after a change among the members. The caller holds np.mu.
func (np *nativePeers) reviewLinks() {
	if !np.mesh.opts.InCluster {
		return
	}
	var list []linkstate.Advertisement
	for router := range np.adjacent {
		list = np.advertise(list, linkKey(router), np.mayUseLink(router))
	}
	for id, c := range np.brokers {
		if !np.mayUseLink(id) {
			c.transport.close(goingAway, "another member of the cluster has this link")
		}
	}
	if len(list) > 0 {
		np.installRoutes(nil, true)
		np.broadcast(nil, list)
		np.releaseReplays()
	}
}

// brokerID returns the id under which the members advertise a peer that is not native.
func (p *peer) brokerID() uint64 {
	url, _ := CheckPeer(p.opts.URL)
	h := fnv.New64a()
	h.Write([]byte(wire.TenantOf(p.opts.As) + " " + url))
	return h.Sum64()
}

// awaitTurn waits until this member may dial the peer: see mayUseLink. It returns false if the mesh
// stops.
func (p *peer) awaitTurn() bool {
	np := p.mesh.native
	id := p.brokerID()
	retry := backoff.Backoff{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}
	for {
		np.mu.Lock()
		isDue := np.mayUseLink(id)
		np.mu.Unlock()
		if isDue || !retry.Wait(p.mesh.ctx) {
			return isDue
		}
		p.failure.Store(nil) // The link is up at another member.
	}
}

// setBroker advertises the connection to a peer that is not native. A nil c withdraws it.
func (p *peer) setBroker(c *conn) {
	np := p.mesh.native
	id := p.brokerID()
	if !p.mesh.opts.InCluster {
		return
	}
	np.mu.Lock()
	defer np.mu.Unlock()
	delete(np.brokers, id)
	if c != nil {
		np.brokers[id] = c
	}
	np.broadcast(nil, np.advertise(nil, linkKey(id), c != nil))
	np.reviewLinks()
}
