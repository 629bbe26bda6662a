package mesh

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// nativePeers runs the link-state protocol with other Fingerpost routers. Two routers recognise
// each other by a key in setup and its response, which other implementations ignore. They then
// exchange advertisements in place of flooded commands. A route learned from router ID leads to the
// next hop, has the hop count as its order, and has the origin peer:NEIGHBOUR/ID.
type nativePeers struct {
	mesh *Mesh

	mu       sync.Mutex // guards the fields below, and is held while routes are written and advertised
	database *linkstate.Database
	adjacent map[uint64][]*session // lists sessions by router id; the first is used
	nextHops map[uint64]nextHop    // keyed by the id of each reachable router
	offered  map[uint64]bool       // the routers that were last offered to Mesh.takers
	outages  outages
	held     []heldReplay // replays that wait for routes; empty whenever mu is unlocked

	awaitsMembers bool             // this member has just started, and uses no outside link yet
	brokers       map[uint64]*conn // holds a member's links to routers that are not native, by peer.brokerID
	components    map[string]bool  // lists the names that a member advertises
	// components whose changes are yet to be sent to other members
	changedComponents map[string]bool

	brokerLinks map[uint64]*conn // keyed by brokerLink.id

	interests interests
	lost      *lostRouters
	members   atomic.Pointer[[]linkedMember]

	// reached lists the node names of the reachable routers, except linked members. It is nil until
	// the router knows of any native peer, from this run or an earlier one.
	reached atomic.Pointer[[]string]

	count     atomic.Int32 // counts the adjacent sessions, and is read without mu
	wake      chan struct{}
	regranted atomic.Bool // the grants have changed
}

type nextHop struct {
	name string // names the neighbour's session
	hops int
}

func newNativePeers(m *Mesh) *nativePeers {
	return &nativePeers{
		mesh: m, database: linkstate.New(m.routerID), lost: new(lostRouters),
		adjacent: map[uint64][]*session{}, nextHops: map[uint64]nextHop{}, wake: make(chan struct{}, 1),
		awaitsMembers: m.opts.InCluster, brokers: map[uint64]*conn{}, components: map[string]bool{}, changedComponents: map[string]bool{},
		brokerLinks: map[uint64]*conn{},
	}
}

// advertiseNames advertises this router's names, so that other routers replay what it misses and
// hold publishes for it.
func (np *nativePeers) advertiseNames() {
	np.outages = loadOutages(np.mesh)
	if len(np.outages.since) > 0 {
		np.publishReached()
	}
	if log := np.mesh.retained; log != nil && wire.NameProblem(np.mesh.nodeName()) == "" {
		np.database.Advertise(linkstate.Key{Kind: linkstate.Node, Name: np.mesh.nodeName()}, true)
	}
	np.database.Advertise(linkstate.Key{Kind: linkstate.Taker, Name: np.mesh.takerEntry()}, true)
}

// isLearned reports whether a route with this origin comes from an advertisement.
func isLearned(origin string) bool {
	if !strings.HasPrefix(origin, "peer:") {
		return false
	}
	_, ok := linkstate.ParseID(origin[strings.LastIndexByte(origin, '/')+1:])
	return ok
}

// withdrawStaleRoutes removes the learned routes of a previous run.
func (np *nativePeers) withdrawStaleRoutes() {
	stale := map[string]bool{}
	for r := range routesWhere(np.mesh.table.Snapshot(), hasPeerOrigin) {
		if isLearned(r.Origin) {
			stale[r.Origin] = true
		}
	}
	for origin := range stale {
		np.mesh.apply("", admin.Withdraw{Origin: origin})
	}
}

// regrant schedules a rewrite of the learned routes, as after a change of the grants.
func (np *nativePeers) regrant() {
	np.regranted.Store(true)
	wake.Signal(np.wake)
}

// run advertises and announces changes of the table.
func (np *nativePeers) run() {
	for {
		select {
		case <-np.mesh.ctx.Done():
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
		np.tellComponents()
		np.broadcast(nil, np.database.Refresh())
		np.mu.Unlock()
		np.mesh.announce(np.mesh.patterns.takeTouched())
		np.mesh.names.sweep()
	}
}

// advertise changes an entry of this router, and appends the advertisement to list if the entry has
// changed. The caller holds np.mu.
func (np *nativePeers) advertise(list []linkstate.Advertisement, key linkstate.Key, alive bool) []linkstate.Advertisement {
	if ad, ok := np.database.Advertise(key, alive); ok {
		return append(list, ad)
	}
	return list
}

// localChanges returns advertisements for this router's changed patterns. The caller holds np.mu.
func (np *nativePeers) localChanges() (list []linkstate.Advertisement) {
	own, durable, subscribed := np.mesh.patterns.changes()
	// Advertise these first, so that no router has a topic's route without its Durable entry.
	for pattern, alive := range durable {
		if key, ok := keyOfPattern(pattern); ok {
			list = np.advertise(list, linkstate.Key{Kind: linkstate.Durable, Name: key.Name}, alive)
		}
	}
	for pattern, alive := range own {
		key, ok := keyOfPattern(pattern)
		if ok && key.Kind == linkstate.Method {
			list = np.advertise(list, retainedKey(key.Name), alive && np.mesh.hasOnlyRetained(key.Name))
		}
		if ok {
			list = np.advertise(list, key, alive)
		}
	}
	for pattern, alive := range subscribed {
		if key, ok := keyOfPattern(pattern); ok && np.mesh.opts.InCluster {
			list = np.advertise(list, linkstate.Key{Kind: linkstate.Subscribed, Name: key.Name}, alive)
		}
	}
	return list
}

// keyOfPattern returns the topic or method that a route pattern matches.
func keyOfPattern(pattern string) (key linkstate.Key, ok bool) {
	if topic, ok := strings.CutPrefix(pattern, "topic:"); ok {
		return linkstate.Key{Kind: linkstate.Topic, Name: topic}, wire.NameProblem(topic) == ""
	}
	method, ok := unquoted(pattern)
	return linkstate.Key{Kind: linkstate.Method, Name: method}, ok && wire.NameProblem(method) == ""
}

// broadcast sends advertisements to every neighbour except the session but, which may be nil. The
// caller holds np.mu.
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

// maxAdvertisedBytes bounds the advertisements in one message.
const maxAdvertisedBytes = 256 << 10

func (np *nativePeers) send(s *session, list []linkstate.Advertisement) {
	if np.mesh.opts.InCluster && !s.isMember.Load() {
		list = withoutMembersOnly(list)
	}
	for len(list) > 0 {
		n := 0
		size := 0
		for n < len(list) && n < maxListed && size < maxAdvertisedBytes {
			size += len(list[n].Name) + 32
			n++
		}
		s.send(nil, newAdminFrame(configTopic, appendAdvertisements(nil, np.mesh.routerID, list[:n])))
		list = list[n:]
	}
}

// addNeighbour records a link to a native peer and sends it the whole database.
func (np *nativePeers) addNeighbour(s *session, id uint64) {
	if id == 0 || id == np.mesh.routerID {
		return
	}
	np.mu.Lock()
	defer np.mu.Unlock()
	if s.nativeID.Swap(id) == id {
		return
	}
	np.publishReached()
	np.count.Add(1)
	if s.isMember.Load() { // A member link takes precedence over a configured link.
		np.adjacent[id] = slices.Insert(np.adjacent[id], 0, s)
		maps.Copy(np.changedComponents, np.components)
		wake.Signal(np.wake)
	} else {
		np.adjacent[id] = append(np.adjacent[id], s)
	}
	np.mesh.apply(s.name, admin.Setup{Origin: originOf(s.name) + "c"}) // drop routes from its earlier commands
	np.mesh.patterns.startCounts()
	list := np.advertise(np.localChanges(), linkKey(id), np.mayUseLink(id))
	np.send(s, np.database.All())
	np.installRoutes(nil, true)
	np.broadcast(s, list)
	np.releaseReplays()
}

func (np *nativePeers) removeNeighbour(s *session) {
	id := s.nativeID.Swap(0)
	if id == 0 {
		return
	}
	np.mu.Lock()
	defer np.mu.Unlock()
	node := np.database.NodeName(id)
	np.count.Add(-1)
	left := slices.DeleteFunc(np.adjacent[id], func(o *session) bool { return o == s })
	np.adjacent[id] = left
	if len(left) == 0 {
		delete(np.adjacent, id)
		np.broadcast(nil, np.advertise(nil, linkKey(id), false))
	}
	np.installRoutes(nil, true)
	np.releaseReplays()
	if since := np.outages.since[node]; since != 0 {
		s.dropReplayable(since)
	}
	np.reviewLinks()
}

// receive applies advertisements. It installs their routes before it floods them, because a router
// that receives the advertisements may start to send traffic through this router at once.
func (np *nativePeers) receive(s *session, list []linkstate.Advertisement) {
	np.mu.Lock()
	defer np.mu.Unlock()
	fresh := np.database.Receive(list)
	np.mesh.count.flooded.Add(uint64(len(fresh)))
	np.mesh.count.floodedTwice.Add(uint64(len(list) - len(fresh)))
	renewed := np.database.Refresh()
	graph := false
	for _, ad := range fresh {
		graph = graph || ad.Kind == linkstate.Link || ad.Kind == linkstate.Floor
	}
	np.installRoutes(fresh, graph)
	np.broadcast(s, fresh)
	np.broadcast(nil, renewed)
	np.releaseReplays()
	if graph {
		np.reviewLinks()
	}
}

// installRoutes applies fresh advertisements to the table. If graph is true, the links between
// routers have changed, and it also recomputes the paths. The caller holds np.mu and calls
// releaseReplays afterwards.
func (np *nativePeers) installRoutes(fresh []linkstate.Advertisement, graph bool) {
	np.updateTakers(fresh, graph)
	moved := map[uint64]bool{}
	if graph {
		moved = np.recomputePaths()
		np.chooseBrokerLinks()
	}
	if graph || slices.ContainsFunc(fresh, func(ad linkstate.Advertisement) bool { return ad.Kind == linkstate.Node }) {
		np.publishReached()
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
			np.noteInterest(p, ad)
			commands = np.appendRouteChange(commands, p, ad)
		}
	}
	if len(commands) > 0 {
		np.mesh.apply("", admin.Together{Commands: commands})
	}
	if graph && np.mesh.opts.InCluster {
		np.updateMembers()
	}
}

// publishReached brings np.reached up to date. The caller holds np.mu.
func (np *nativePeers) publishReached() {
	var nodes []string
	for origin := range np.nextHops {
		if node := np.database.NodeName(origin); node != "" && np.memberSession(origin) == nil {
			nodes = append(nodes, node)
		}
	}
	np.reached.Store(&nodes)
}

// recomputePaths rewrites the routes of the routers whose path has changed, and returns their ids.
// A router's new routes replace its old ones in one change of the table, so that no message sees a
// gap.
func (np *nativePeers) recomputePaths() (moved map[uint64]bool) {
	moved = map[uint64]bool{}
	paths := np.database.Paths()
	former := map[uint64]nextHop{}
	for origin, p := range np.nextHops {
		if path, ok := paths[origin]; !ok || np.adjacent[path.Via] == nil || np.adjacent[path.Via][0].name != p.name || path.Hops != p.hops {
			former[origin] = p
			delete(np.nextHops, origin)
			if !ok || !np.isAdjacent(p.name) {
				np.outages.begin(np.database.NodeName(origin), p.name)
			}
			if !ok && np.mesh.ctx.Err() == nil && (np.mesh.retained == nil || np.database.NodeName(origin) == "") {
				np.outages.reportGap(p.name, "this router or that one has no retention")
			}
		}
	}
	for origin, path := range paths {
		if _, ok := np.nextHops[origin]; !ok && np.adjacent[path.Via] != nil {
			p := nextHop{np.adjacent[path.Via][0].name, path.Hops}
			np.nextHops[origin] = p
			moved[origin] = true
			np.holdReplay(origin)
			change := admin.Together{Commands: []admin.Command{np.setupOf(p, origin)}}
			// With the same next hop, the setup replaces the old routes.
			if old, ok := former[origin]; ok && old.name != p.name {
				change.Commands = append(change.Commands, admin.Withdraw{Origin: learnedOrigin(old, origin)})
			}
			if _, ok := np.mesh.apply(p.name, change); ok {
				delete(former, origin)
			}
		}
	}
	np.noteLost(former)
	for origin, old := range former {
		np.mesh.apply(old.name, admin.Withdraw{Origin: learnedOrigin(old, origin)})
	}
	np.outages.save()
	if np.database.Len() > 4*len(paths)+64 {
		np.database.Prune(func(origin uint64) bool { _, ok := paths[origin]; return ok })
	}
	return moved
}

func (np *nativePeers) isAdjacent(name string) bool {
	for _, sessions := range np.adjacent {
		if slices.ContainsFunc(sessions, func(s *session) bool { return s.name == name }) {
			return true
		}
	}
	return false
}

// heldReplay is a replay to a neighbour that has started but may not send yet.
type heldReplay struct {
	to     *session
	replay *replay

	hadAMQP bool // the neighbour was reachable, so it missed no AMQP message
}

// holdReplay starts to replay what a reachable router has missed. It must run before that router's
// routes are written, or a new publish could overtake the missed publishes. The replay itself needs
// those routes, so it sends nothing until releaseReplays. There is no replay unless the next hop
// retains publishes, because the next hop needs its log to drop duplicates.
func (np *nativePeers) holdReplay(origin uint64) {
	node := np.database.NodeName(origin)
	s := np.mesh.findSession(np.nextHops[origin].name)
	if node == "" || s == nil || np.database.NodeName(s.nativeID.Load()) == "" {
		return
	}
	if since := np.outages.start(node, s); since != 0 {
		np.outages.reportGaps()
		np.held = append(np.held, heldReplay{to: s, replay: s.replayToRouter(since, origin)})
	}
}

func (np *nativePeers) releaseReplays() {
	for _, h := range np.held {
		h.to.releaseReplay(h.replay, h.hadAMQP)
	}
	np.held = nil
	np.outages.save()
}

// caughtUp ends the outages of the routers that a finished replay has served.
func (np *nativePeers) caughtUp(s *session, origins map[uint64]string) {
	np.mu.Lock()
	defer np.mu.Unlock()
	for origin := range origins {
		if p, ok := np.nextHops[origin]; ok && p.name == s.name {
			np.outages.end(np.database.NodeName(origin))
		}
	}
	np.outages.save()
}

func learnedOrigin(p nextHop, origin uint64) string {
	return originOf(p.name) + linkstate.FormatID(origin)
}

// installAll replaces all routes learned from a router.
func (np *nativePeers) installAll(p nextHop, origin uint64) {
	np.mesh.apply(p.name, np.setupOf(p, origin))
}

func (np *nativePeers) setupOf(p nextHop, origin uint64) admin.Setup {
	var routes []routetable.Route
	for key, v := range np.database.Entries(origin) {
		if r, ok := np.route(p, origin, key); ok && v.Alive {
			routes = append(routes, r)
		}
	}
	return admin.Setup{Origin: learnedOrigin(p, origin), Routes: routes}
}

// appendRouteChange appends the command that applies one advertisement to the table.
func (np *nativePeers) appendRouteChange(commands []admin.Command, p nextHop, ad linkstate.Advertisement) []admin.Command {
	if ad.Kind == linkstate.Retained { // It changes the order of the method's route.
		ad.Kind = linkstate.Method
		ad.Alive = np.database.Has(ad.Origin, ad.Key)
	}
	r, ok := np.route(p, ad.Origin, ad.Key)
	switch {
	case !ok:
		return commands
	case ad.Alive:
		return append(commands, admin.Assert{Route: r})
	}
	return append(commands, admin.Unsubscribe{Origin: r.Origin, Pattern: r.Pattern, Address: r.Address})
}

// route returns the route for an advertised topic or method. ok is false for other entries, and for
// a private topic that this router's grants deny to the next hop.
func (np *nativePeers) route(p nextHop, origin uint64, key linkstate.Key) (r routetable.Route, ok bool) {
	switch {
	case np.memberSession(origin) != nil && np.mesh.isMemberName(p.name) && p.hops == 1:
		r, ok = np.mesh.memberRoute(p.name, key)
	case key.Kind == linkstate.Topic:
		r = topicRoute(p.name, key.Name, 0)
		ok = true
	case key.Kind == linkstate.Method:
		r, ok = np.mesh.methodRoute(p.name, key.Name)
	}
	ok = ok && np.mesh.linkMayUse(p.name, key.Name)
	r.Origin = learnedOrigin(p, origin)
	r.Order = p.hops
	if key.Kind == linkstate.Method && np.database.Has(origin, retainedKey(key.Name)) {
		r.Order += retainedOrder
	}
	return r, ok
}

// markSeen records the id of a publish and reports whether it is new.
func (m *Mesh) markSeen(id wire.ID) bool { return m.seenPublishes.Add(id.Bare()) }
