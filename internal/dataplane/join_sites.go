package dataplane

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/join"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// condJoinRefused is the error condition with which a router refuses a site.
const condJoinRefused = wire.Symbol("fingerpost:join-refused")

// siteSet is the state of a node that is a hub.
//
// A site is connected, then lost and awaited for joinWait, and then only remembered. One that stops in
// order is forgotten at once.
type siteSet struct {
	node   *Node
	hasAny atomic.Bool // a site has joined, or was restored
	lost   sync.Map    // the subscriptions that have a route and no link, by the name of that route's hop

	// mu guards the fields below, and those of each site and subscription. It is taken under a
	// connection's lock, and in the table's callback. Node.mu may be taken under it.
	mu         sync.Mutex
	byProcess  map[string]*site
	byOrigin   map[string]*site                  // the owners of routes
	byName     map[string]map[*subscription]bool // by the pattern, unless that has wildcards
	awaited    map[*site]bool                    // those whose lost routes are in the table
	remembered []*site                           // those that have been lost, oldest first; some may have returned
	tickets    dedup.Map[string, served]         // see join_retry.go
	missed     dedup.Map[string, string]         // see noteMissed
	answerState
}

// site is one process of a router that has joined this one.
type site struct {
	join.Identity
	subscriptions map[interest.Interest]*subscription
	since         int64 // when it joined, or was lost
	awaitedUntil  int64 // when its lost routes are removed, or 0
	refused       []NameRefusal

	line *siteLine // nil while it is lost
}

// siteLine is the context of a site's link to joinAddress.
type siteLine struct {
	conn    *conn
	site    *site         // nil until the link is accepted; set under both locks
	changed chan struct{} // wakes the goroutine of serve
	ended   chan struct{} // closed when that goroutine has ended
	served  []string      // see servedProperty; the connection's lock guards it

	account *access.Account
	updates siteUpdates
}

// subscription is one interest of a site. It outlives its link if the site is lost.
type subscription struct {
	interest.Interest
	site     *site
	receiver *receiver // nil while the site is lost
	origin   string    // of its route; empty once a lost site is no longer awaited

	hasGap     atomic.Bool // a message may have been accepted without it, while it had no link
	doubt      gapDoubt
	doubtUntil int64  // when the doubt is decided
	gapRound   uint64 // the round of updates that tells the site of its latest gap

	answer join.Answer // the latest one on this link; zero before the first
}

func (x *siteSet) init(n *Node) {
	x.node = n
	x.byProcess = map[string]*site{}
	x.byOrigin = map[string]*site{}
	x.byName = map[string]map[*subscription]bool{}
	x.awaited = map[*site]bool{}
	x.tickets.Size = maxTickets
	x.missed.Size = maxMissedNames
	x.answerState = newAnswerState()
}

// handleJoinAttach answers a router that wants to be a site. The caller holds the lock.
func (c *conn) handleJoinAttach(l *engine.Link) *engine.LinkError {
	n := c.node
	refuse := func(text string) *engine.LinkError { return &engine.LinkError{Condition: condJoinRefused, Text: text} }
	switch {
	case !c.client.accepted || !c.isRouter() || processOf(c) == "":
		return unauthorized("to join, a router needs a unique node id, and a login if the hub has users")
	case n.isSite.Load():
		return refuse("the router " + n.name + " is itself a site: join its hub instead, or link the two hubs by routes")
	case hasTrueProperty(l.Remote(), failoverProperty) && n.cluster.fastPathUntil.Load() == notInCluster:
		return refuse("the hub's hop has failover addresses, but the router " + n.name +
			" is no member of a cluster: remove them, or make the hub a cluster")
	case c.site != nil:
		return refuse("a connection may join once")
	}
	name, _ := l.Remote().Properties.Get(string(siteNameProperty))
	text, _ := name.(string)
	who := join.Identity{Name: peerText(label(text)), NodeID: c.peerID, Process: label(processOf(c)), Login: c.caller.Identity()}
	line := &siteLine{conn: c, changed: make(chan struct{}, 1), ended: make(chan struct{}), account: c.account}
	l.Context = line
	c.site = line
	if !n.start(func() { n.sites.serve(line, l, who) }) { // A refusal would end the site's wait for this hub.
		n.clock.schedule(func() { c.transport.Close(nil) })
	}
	return nil
}

// serve accepts a site, and sends it updates until its link ends.
func (x *siteSet) serve(line *siteLine, l *engine.Link, who join.Identity) {
	defer close(line.ended)
	c := line.conn
	for earlier := x.admit(line, l, who); earlier != nil; earlier = x.admit(line, l, who) {
		earlier.conn.transport.Abort(errReplacedLine)
		<-earlier.ended
	}
	x.sendUpdates(line, l)
	hasLeft := false
	c.transport.Do(func() { hasLeft = l.IsLeftInOrder() })
	c.transport.Close(nil)
	<-c.transport.Done()
	x.release(line.site, hasLeft, lastHeardBefore(c.transport.Err()))
}

var errReplacedLine = &engine.ConnectionError{Condition: wire.CondConnectionForced, Text: "the site has connected again"}

// admit accepts a site's link, unless the site has an earlier line, which it then returns.
func (x *siteSet) admit(line *siteLine, l *engine.Link, who join.Identity) (earlier *siteLine) {
	c := line.conn
	c.lock()
	defer c.release()
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.siteOf(who)
	if s.line != nil {
		return s.line
	}
	s.line = line
	s.since = now()
	line.site = s
	line.account = c.account
	x.hasAny.Store(true)
	if !l.Gone() {
		c.transport.AgreeIdleTimeout(memberIdleTimeout)
		answer := engine.AttachOptions{Properties: wire.Map{{Key: joinedProperty, Value: true}}}
		l.Accept(l.Remote().Source, l.Remote().Target, 0, answer)
		x.node.log.Info("site joined", "site", who.Name, "from", c.caller.Remote)
	}
	return nil
}

// siteOf returns the site of a process, which is new unless it has joined with the same login before.
// The caller holds x.mu.
func (x *siteSet) siteOf(who join.Identity) *site {
	s := x.byProcess[keyOfSite(who)]
	if s == nil {
		s = &site{Identity: who, subscriptions: map[interest.Interest]*subscription{}}
		x.byProcess[keyOfSite(who)] = s
	}
	return s
}

func keyOfSite(who join.Identity) string { return who.NodeID + " " + who.Process + " " + who.Login }

// isOfSite reports whether the other end is a site that has joined. The caller holds the lock.
func (c *conn) isOfSite() bool { return c.site != nil && c.site.site != nil }

// subscribe adds the route of a site's new link, in place of a lost one. The caller holds the link's lock.
func (x *siteSet) subscribe(r *receiver) {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := r.conn.site.site
	sub := &subscription{Interest: r.interest(), site: s, receiver: r, origin: r.origin()}
	earlier := s.subscriptions[sub.Interest]
	route := r.subscription()
	route.Note = "site " + s.Name
	r.ensureJoin().subscription = sub
	s.refused = withoutRefusal(s.refused, r.address)
	r.addRoute(route)
	if earlier != nil {
		x.remove(earlier)
	}
	x.add(sub)
	x.judgeReturn(sub, earlier, r.link.Remote())
}

// checkInterest returns an error unless the site of a connection may attach a receiver as one of
// its interests.
func (c *conn) checkInterest(r *receiver) *engine.LinkError {
	x := &c.node.sites
	x.mu.Lock()
	defer x.mu.Unlock()
	if sub := c.site.site.subscriptions[r.interest()]; sub != nil && sub.receiver != nil {
		return &engine.LinkError{Condition: wire.CondNotAllowed, Text: "a site has one link for each interest"}
	}
	if scheme, _ := c.node.replayer(r.address); scheme != nil {
		return &engine.LinkError{Condition: wire.CondNotAllowed, Text: "a join carries no events"}
	}
	return nil
}

// add lists a subscription that has a route. The caller holds x.mu, as for remove.
func (x *siteSet) add(sub *subscription) {
	sub.site.subscriptions[sub.Interest] = sub
	x.byOrigin[sub.origin] = sub.site
	if _, isLiteral := pattern.LiteralOf(sub.Pattern); isLiteral {
		if x.byName[sub.Pattern] == nil {
			x.byName[sub.Pattern] = map[*subscription]bool{}
		}
		x.byName[sub.Pattern][sub] = true
	}
}

// remove forgets a subscription, and withdraws its route if that is a lost one.
func (x *siteSet) remove(sub *subscription) {
	if sub.receiver == nil {
		x.withdrawLost(sub)
	}
	delete(sub.site.subscriptions, sub.Interest)
	delete(x.byName[sub.Pattern], sub)
	if len(x.byName[sub.Pattern]) == 0 {
		delete(x.byName, sub.Pattern)
	}
}

// unsubscribe handles the end of a site's link, before its route is withdrawn. The caller holds the
// link's lock.
func (x *siteSet) unsubscribe(r *receiver) {
	x.mu.Lock()
	defer x.mu.Unlock()
	sub := r.join.Load().subscription
	x.remove(sub)
	if !r.conn.transport.Engine.IsOpen() {
		x.keepLost(r.conn, sub)
	} else if pending := &sub.site.line.updates.pending; pending.Has(sub.Pattern) && !x.hasPattern(sub.site, sub.Pattern) {
		pending.Drop(sub.Pattern) // Otherwise a site that confirms nothing could fill the memory.
	}
}

// hasPattern reports whether a site has a subscription with a pattern. The caller holds x.mu.
func (x *siteSet) hasPattern(s *site, text string) bool {
	others := maps.Keys(x.byName[text])
	if _, isLiteral := pattern.LiteralOf(text); !isLiteral {
		others = maps.Values(s.subscriptions)
	}
	for sub := range others {
		if sub.site == s && sub.Pattern == text {
			return true
		}
	}
	return false
}

// forgetOrigin is called when a route of a site has left the table.
func (x *siteSet) forgetOrigin(origin string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.byOrigin, origin)
}

// dismissAll closes the connections of all sites, because the node has become a site itself.
func (x *siteSet) dismissAll() {
	for _, c := range x.node.connections() {
		c.transport.Do(func() {
			if c.site != nil {
				c.transport.CloseLocked(&engine.ConnectionError{Condition: condJoinRefused, Text: "this router has become a site"})
			}
		})
	}
}

// maxServedReports bounds the names that a site may report before its first credit.
const maxServedReports = 2 * maxServedNames

// handleFlow takes a report of a served name, or the site's credit. The caller holds the lock.
func (line *siteLine) handleFlow(l *engine.Link) {
	value, _ := l.FlowProperties().Get(string(servedProperty))
	switch text, isReport := value.(string); {
	case !isReport:
		wake.Signal(line.changed)
	case len(line.served) >= maxServedReports || len(text) > routetable.MaxTextBytes:
		l.Detach(&engine.LinkError{Condition: wire.CondResourceLimitExceeded, Text: "the site reports too many names, or too long a name"})
	default:
		line.served = append(line.served, text)
		wake.Signal(line.changed)
	}
}

// SiteState describes a site of this hub.
type SiteState struct {
	Name string
	// IsLost reports that the site's line has broken. Since is then the time of its last frame.
	IsLost bool
	// IsAwaited reports that messages for the site's subscribers still wait for it.
	IsAwaited bool
	Since     time.Time
	// Interests counts the site's links, or what the hub remembers of them.
	Interests int
	// Refused lists the names whose receivers the hub has lately refused.
	Refused []NameRefusal
}

// Sites returns the sites that have joined this node, sorted by name.
func (n *Node) Sites() (all []SiteState) {
	x := &n.sites
	x.mu.Lock()
	defer x.mu.Unlock()
	for s := range maps.Values(x.byProcess) {
		all = append(all, SiteState{
			Name: s.Name, IsLost: s.line == nil, IsAwaited: x.awaited[s], Since: wallTime(s.since),
			Interests: len(s.subscriptions), Refused: recentRefusals(s.refused),
		})
	}
	slices.SortFunc(all, func(a, b SiteState) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.Since.Compare(b.Since)) })
	return all
}
