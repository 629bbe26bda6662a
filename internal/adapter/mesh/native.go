package mesh

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// nativePeers is what a router knows of others of its kind, and the rows that come of it. Two routers find each other out by a key of setup, and of its answer, that
// others ignore; from then on they tell each other news (atlas.go) by a command of their own, and no longer what the protocol's commands say of topics. Rows of
// what another router has lead to the neighbour on the way to it, with the hops as their order; their origin is peer:NEIGHBOUR/MARK.
type nativePeers struct {
	m *Mesh

	mu       sync.Mutex // guards what follows; held while rows are written and news sent
	db       *linkstate.Database
	adjacent map[uint64][]*session // neighbours, by their mark; the first is used
	nextHops map[uint64]nextHop    // where rows of other routers lead
	outages  outages               // who has missed something
	held     []heldReplay          // replays that wait for their rows; empty while mu is free

	count     atomic.Int32 // of adjacent sessions; is read without the lock
	wake      chan struct{}
	regranted atomic.Bool // who may use private topics has changed
}

// nextHop is where the rows of a router lead.
type nextHop struct {
	name string // of the neighbour's twin
	hops int
}

func newNativePeers(m *Mesh) *nativePeers {
	return &nativePeers{m: m, db: linkstate.New(m.routerID), adjacent: map[uint64][]*session{}, nextHops: map[uint64]nextHop{}, wake: make(chan struct{}, 1)}
}

// advertiseRetention has others know who this router is, and that what it missed can be sent to it again.
func (np *nativePeers) advertiseRetention() {
	np.outages = loadOutages(np.m)
	if log := np.m.retained; log != nil && wire.NameProblem(np.m.nodeName()) == "" {
		np.db.Advertise(linkstate.Key{Kind: linkstate.Node, Name: np.m.nodeName()}, true)
	}
}

// isLearned tells whether a row's origin is that of another router's things.
func isLearned(origin string) bool {
	if !strings.HasPrefix(origin, "peer:") {
		return false
	}
	_, ok := linkstate.ParseID(origin[strings.LastIndexByte(origin, '/')+1:])
	return ok
}

// withdrawStaleRoutes takes away what a former life of this router has placed.
func (np *nativePeers) withdrawStaleRoutes() {
	stale := map[string]bool{}
	for r := range np.m.table.Snapshot().Routes() {
		if isLearned(r.Origin) {
			stale[r.Origin] = true
		}
	}
	for origin := range stale {
		np.m.apply("", admin.Withdraw{Origin: origin})
	}
}

// regrant has the rows of other routers be written anew: others may use private topics now.
func (np *nativePeers) regrant() {
	np.regranted.Store(true)
	signal(np.wake)
}

// run tells neighbours what changes here.
func (np *nativePeers) run() {
	for {
		select {
		case <-np.m.ctx.Done():
			return
		case <-np.wake:
		}
		np.mu.Lock()
		if np.regranted.Swap(false) {
			for origin, p := range np.nextHops {
				np.installAll(p, origin)
			}
		}
		np.broadcast(nil, np.localChanges())
		np.broadcast(nil, np.db.Refresh())
		np.mu.Unlock()
		np.m.announce(np.m.patterns.takeTouched())
		np.m.names.sweep()
	}
}

// localChanges gives news of what has changed here. Called under the lock.
func (np *nativePeers) localChanges() (list []linkstate.Advertisement) {
	for pattern, alive := range np.m.patterns.changes() {
		if key, ok := keyOfPattern(pattern); ok {
			if ad, ok := np.db.Advertise(key, alive); ok {
				list = append(list, ad)
			}
		}
	}
	return list
}

// keyOfPattern gives the topic or method that a pattern of the table is.
func keyOfPattern(pattern string) (key linkstate.Key, ok bool) {
	if topic, ok := strings.CutPrefix(pattern, "topic:"); ok {
		return linkstate.Key{Kind: linkstate.Topic, Name: topic}, wire.NameProblem(topic) == ""
	}
	method, ok := unquoted(pattern)
	return linkstate.Key{Kind: linkstate.Method, Name: method}, ok && wire.NameProblem(method) == ""
}

// broadcast sends news to every neighbour but one. Called under the lock.
func (np *nativePeers) broadcast(but *session, list []linkstate.Advertisement) {
	if len(list) == 0 {
		return
	}
	for _, sessions := range np.adjacent {
		if s := sessions[0]; s != but {
			np.send(s, list)
		}
	}
}

// maxAdvertisedBytes is how many bytes of names go into one message.
const maxAdvertisedBytes = 256 << 10

func (np *nativePeers) send(s *session, list []linkstate.Advertisement) {
	for len(list) > 0 {
		n, size := 0, 0
		for n < len(list) && n < maxListed && size < maxAdvertisedBytes {
			size += len(list[n].Name) + 32
			n++
		}
		s.send(nil, &wire.Frame{Type: wire.Admin, ID: wire.NewID(), Name: []byte("__config__"), Data: appendAdvertisements(nil, np.m.routerID, list[:n])})
		list = list[n:]
	}
}

// addNeighbour takes in a neighbour of our kind, and tells it all.
func (np *nativePeers) addNeighbour(s *session, mark uint64) {
	if mark == 0 || mark == np.m.routerID {
		return
	}
	np.mu.Lock()
	defer np.mu.Unlock()
	if s.nativeID.Swap(mark) == mark {
		return
	}
	np.count.Add(1)
	np.adjacent[mark] = append(np.adjacent[mark], s)
	np.m.apply(s.name, admin.Setup{Origin: originOf(s.name) + "c"}) // by commands, before it knew us
	list := np.localChanges()
	if ad, ok := np.db.Advertise(linkstate.Key{Kind: linkstate.Link, Name: linkstate.FormatID(mark)}, true); ok {
		list = append(list, ad)
	}
	np.send(s, np.db.All())
	np.installRoutes(nil, true)
	np.broadcast(s, list)
	np.releaseReplays()
}

// removeNeighbour forgets a neighbour that has gone.
func (np *nativePeers) removeNeighbour(s *session) {
	mark := s.nativeID.Swap(0)
	if mark == 0 {
		return
	}
	np.mu.Lock()
	defer np.mu.Unlock()
	node := np.db.NodeName(mark)
	np.count.Add(-1)
	left := slices.DeleteFunc(np.adjacent[mark], func(o *session) bool { return o == s })
	if np.adjacent[mark] = left; len(left) == 0 {
		delete(np.adjacent, mark)
		if ad, ok := np.db.Advertise(linkstate.Key{Kind: linkstate.Link, Name: linkstate.FormatID(mark)}, false); ok {
			np.broadcast(nil, []linkstate.Advertisement{ad})
		}
	}
	np.installRoutes(nil, true)
	np.releaseReplays()
	if since := np.outages.since[node]; since != 0 {
		s.dropReplayable(since)
	}
}

// receive takes news of a neighbour, writes the rows, and only then passes on what is new: who hears it may send this way at once.
func (np *nativePeers) receive(s *session, list []linkstate.Advertisement) {
	np.mu.Lock()
	defer np.mu.Unlock()
	fresh := np.db.Receive(list)
	np.m.count.flooded.Add(uint64(len(fresh)))
	np.m.count.floodedTwice.Add(uint64(len(list) - len(fresh)))
	renewed := np.db.Refresh()
	graph := false
	for _, ad := range fresh {
		graph = graph || ad.Kind == linkstate.Link || ad.Kind == linkstate.Floor
	}
	np.installRoutes(fresh, graph)
	np.broadcast(s, fresh)
	np.broadcast(nil, renewed)
	np.releaseReplays()
}

// installRoutes writes the rows of other routers: all of those whose way is another now, where the graph may have changed, and of the others what fresh tells.
// Called under the lock, and followed by releaseReplays.
func (np *nativePeers) installRoutes(fresh []linkstate.Advertisement, graph bool) {
	moved := map[uint64]bool{}
	if graph {
		moved = np.recomputePaths()
	}
	var commands []admin.Command
	for _, ad := range fresh {
		if p, ok := np.nextHops[ad.Origin]; ok && !moved[ad.Origin] {
			if ad.Kind == linkstate.Node {
				np.holdReplay(ad.Origin)
			}
			if ad.Kind == linkstate.Floor {
				moved[ad.Origin] = true
				defer np.installAll(p, ad.Origin)
			}
			commands = np.appendRouteChange(commands, p, ad)
		}
	}
	if len(commands) > 0 {
		np.m.apply("", admin.Together{Commands: commands})
	}
}

// recomputePaths finds the ways anew, and writes the rows of routers whose way is another. It tells which those are.
func (np *nativePeers) recomputePaths() (moved map[uint64]bool) {
	moved = map[uint64]bool{}
	paths := np.db.Paths()
	for origin, p := range np.nextHops {
		if path, ok := paths[origin]; !ok || np.adjacent[path.Via] == nil || np.adjacent[path.Via][0].name != p.name || path.Hops != p.hops {
			np.m.apply(p.name, admin.Withdraw{Origin: learnedOrigin(p, origin)})
			delete(np.nextHops, origin)
			if !ok || !np.isAdjacent(p.name) {
				np.outages.begin(np.db.NodeName(origin))
			}
		}
	}
	for origin, path := range paths {
		if _, ok := np.nextHops[origin]; !ok && np.adjacent[path.Via] != nil {
			p := nextHop{np.adjacent[path.Via][0].name, path.Hops}
			np.nextHops[origin], moved[origin] = p, true
			np.holdReplay(origin)
			np.installAll(p, origin)
		}
	}
	np.outages.save()
	if np.db.Len() > 4*len(paths)+64 {
		np.db.Prune(func(origin uint64) bool { _, ok := paths[origin]; return ok })
	}
	return moved
}

// isAdjacent tells whether a twin is a neighbour still.
func (np *nativePeers) isAdjacent(name string) bool {
	for _, sessions := range np.adjacent {
		if slices.ContainsFunc(sessions, func(s *session) bool { return s.name == name }) {
			return true
		}
	}
	return false
}

// heldReplay is a replay to a neighbour that has begun and sends nothing yet.
type heldReplay struct {
	to     *session
	replay *replay
}

// holdReplay begins to replay what a reachable router has missed. It is called before that router's
// rows are written, or a new publish could follow them and overtake the missed ones. The replay
// needs those rows itself, so it waits for releaseReplays. The neighbour on the way must retain
// publishes, because it recognises repeated ones by them.
func (np *nativePeers) holdReplay(origin uint64) {
	node, s := np.db.NodeName(origin), np.m.findSession(np.nextHops[origin].name)
	if node == "" || s == nil || np.db.NodeName(s.nativeID.Load()) == "" {
		return
	}
	if since := np.outages.start(node); since != 0 {
		np.held = append(np.held, heldReplay{s, s.replayToRouter(since, origin)})
	}
}

// releaseReplays lets the held replays run.
func (np *nativePeers) releaseReplays() {
	for _, h := range np.held {
		h.to.mu.Lock()
		h.replay.busy, h.to.needsClock = false, true
		h.to.mu.Unlock()
		h.to.flush(nil)
	}
	np.held = nil
}

// caughtUp notes that routers behind a twin have got what they missed. Called without the lock.
func (np *nativePeers) caughtUp(s *session, origins map[uint64]bool) {
	np.mu.Lock()
	defer np.mu.Unlock()
	for origin := range origins {
		if p, ok := np.nextHops[origin]; ok && p.name == s.name {
			np.outages.end(np.db.NodeName(origin))
		}
	}
	np.outages.save()
}

func learnedOrigin(p nextHop, origin uint64) string {
	return originOf(p.name) + linkstate.FormatID(origin)
}

// installAll writes all rows of a router.
func (np *nativePeers) installAll(p nextHop, origin uint64) {
	var routes []routetable.Route
	for key, v := range np.db.Entries(origin) {
		if r, ok := np.route(p, origin, key); ok && v.Alive {
			routes = append(routes, r)
		}
	}
	np.m.apply(p.name, admin.Setup{Origin: learnedOrigin(p, origin), Routes: routes})
}

// appendRouteChange adds the command that writes one row of a router, or takes it away.
func (np *nativePeers) appendRouteChange(commands []admin.Command, p nextHop, ad linkstate.Advertisement) []admin.Command {
	r, ok := np.route(p, ad.Origin, ad.Key)
	switch {
	case !ok:
		return commands
	case ad.Alive:
		return append(commands, admin.Assert{Route: r})
	}
	return append(commands, admin.Unsubscribe{Origin: r.Origin, Pattern: r.Pattern, Address: r.Address})
}

// route makes the row of a thing of another router, ok is false where there is none: the neighbour on the way there has to be among those that may use a private
// topic, by what this router knows itself.
func (np *nativePeers) route(p nextHop, origin uint64, key linkstate.Key) (r routetable.Route, ok bool) {
	switch key.Kind {
	case linkstate.Topic:
		r, ok = topicRoute(p.name, key.Name, 0), true
	case linkstate.Method:
		r, ok = np.m.methodRoute(p.name, key.Name)
	}
	ok = ok && (!np.m.hasPrivateTopics.Load() || np.m.allowed(p.name, key.Name))
	r.Origin, r.Order = learnedOrigin(p, origin), p.hops
	return r, ok
}

// markSeen tells whether a publish with an id has not been here before.
func (m *Mesh) markSeen(id wire.ID) bool { return m.seenPublishes.Add(id.Bare()) }

// signal wakes the receiver of a channel of capacity 1, without blocking.
func signal(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
