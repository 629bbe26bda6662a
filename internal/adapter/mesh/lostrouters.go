package mesh

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// When a router becomes unreachable, its learned routes are removed. A publish is replayed to it later,
// but an AMQP message is not, so the node holds that while the router may only be restarting. The wait
// does not end when the router is back, since its subscribers return later than its links.

// lostRouterWait is how long the subscribers of a lost router are expected back.
const lostRouterWait = 30 * time.Second

// loss is a set of routers that became unreachable together.
type loss struct {
	table   *routetable.Snapshot // the last table that had their routes
	origins map[string]bool      // the origins of those routes
	until   time.Time
}

// lostRouters lists the recent losses, oldest first. It does not refer to its mesh, so that its timers
// keep no stopped mesh in memory.
type lostRouters struct {
	mu     sync.Mutex             // held by writers
	recent atomic.Pointer[[]loss] // a published list does not change
}

func (x *lostRouters) list() []loss {
	if list := x.recent.Load(); list != nil {
		return *list
	}
	return nil
}

// add lists a loss until its wait ends.
func (x *lostRouters) add(l loss) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.recent.Store(new(append(slices.Clip(x.list()), l)))
	time.AfterFunc(lostRouterWait, x.dropOldest)
}

// dropOldest forgets the loss whose wait ends first.
func (x *lostRouters) dropOldest() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.recent.Store(new(slices.Clone(x.list()[1:])))
}

// noteLost remembers the routes of unreachable routers. It must run before those routes are removed. The
// caller holds np.mu.
func (np *nativePeers) noteLost(routers map[uint64]nextHop) {
	if len(routers) == 0 {
		return
	}
	origins := map[string]bool{}
	for id, via := range routers {
		origins[learnedOrigin(via, id)] = true
	}
	np.lost.add(loss{np.mesh.table.Snapshot(), origins, time.Now().Add(lostRouterWait)})
}

// HasLostRouters reports whether the subscribers of any lost router are still expected back.
func (m *Mesh) HasLostRouters() bool { return len(m.native.lost.list()) > 0 }

// SubscriberWait returns for how much longer a subscriber of a topic: address is expected back.
func (m *Mesh) SubscriberWait(address string) time.Duration {
	if !strings.HasPrefix(address, "topic:") {
		return 0
	}
	for _, l := range slices.Backward(m.native.lost.list()) {
		for _, g := range l.table.LookupUncached(nil, address, nil) {
			if slices.ContainsFunc(g.Matches, func(x routetable.Match) bool { return l.origins[x.Route.Origin] }) {
				return time.Until(l.until)
			}
		}
	}
	return 0
}
