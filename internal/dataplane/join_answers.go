package dataplane

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/join"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// For each name that a site has, the hub says what else it has: see join.Decide. A change of the
// table makes only the names stale that its routes match. They are answered again in the table's
// callback, where the table and the list of absent workers agree. A pattern with wildcards gets no
// answer, so its messages always pass the hub.

// answerState is the part of siteSet that this file writes.
type answerState struct {
	generation uint64          // of the latest change that was noted
	revision   uint64          // likewise
	stale      map[string]bool // the patterns to answer again
	timed      map[string]bool // the patterns to answer again when no workers are awaited
	behind     map[*site]bool  // the sites that have an update to get or to confirm, unless they are late
}

func newAnswerState() answerState {
	return answerState{stale: map[string]bool{}, timed: map[string]bool{}, behind: map[*site]bool{}}
}

// siteUpdates is what one line has been told. A round ends when an update leaves nothing pending.
type siteUpdates struct {
	pending         join.Pending
	rounds          uint64
	confirmedRounds uint64
	hasBegun        bool // the first update was taken
	isPrompt        bool // the site has confirmed an update since it was last awaited in vain
	waits           []answerWait
}

// answerWait waits for the end of one round. Several sites may share its countdown.
type answerWait struct {
	round uint64
	due   int64
	*countdown
}

type countdown struct {
	left int
	done func()
}

// maxWildChanges is how many changed patterns with wildcards are tried against each name. After
// more, all are stale.
const maxWildChanges = 16

// noteChange answers the names again that a change of the table concerns. The table calls it.
func (x *siteSet) noteChange(c *routetable.Change) {
	if !x.hasAny.Load() {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.generation = c.Generation
	if !x.markChanged(c) {
		x.markAll()
	}
	if c.Revision != x.revision {
		x.revision = c.Revision
		x.markDialledSites()
	}
	x.review()
}

// markChanged makes the names stale that some changed route matches. It returns false if any name
// may have changed.
func (x *siteSet) markChanged(c *routetable.Change) bool {
	isDrain := func(o routetable.ObjectChange) bool { return strings.HasPrefix(o.Name, pick.DrainPrefix) }
	lists := c.Lists()
	if slices.ContainsFunc(c.Objects, isDrain) || lists.Added.Len()+lists.Removed.Len() > len(x.byName)+maxWildChanges {
		return false
	}
	wildcards := map[string]bool{}
	for _, list := range []routetable.RouteList{lists.Added, lists.Removed, lists.Updated} {
		for r := range list.All() {
			if name, isLiteral := pattern.LiteralOf(r.Pattern); isLiteral {
				own, _ := routetable.QuotePattern(name)
				x.mark(own)
			} else if !isReplyPattern(r.Pattern) {
				wildcards[strings.Clone(r.Pattern)] = true
			}
		}
	}
	if len(wildcards) > maxWildChanges {
		return false
	}
	for text := range wildcards {
		p, err := pattern.Compile(text)
		if err != nil {
			return false
		}
		for own := range x.byName {
			if name, _ := pattern.LiteralOf(own); p.Fits(name) {
				x.mark(own)
			}
		}
	}
	return true
}

func (x *siteSet) mark(own string) {
	if x.byName[own] != nil {
		x.stale[strings.Clone(own)] = true
	}
}

func (x *siteSet) markAll() {
	for own := range x.byName {
		x.stale[own] = true
	}
}

// markDialledSites makes the names of those sites stale that are also hops of the hub: see findRouteTo.
func (x *siteSet) markDialledSites() {
	ids := x.node.hops.routerIDs()
	if len(ids) == 0 {
		return
	}
	for _, s := range x.byProcess {
		if ids[s.NodeID] {
			for in := range s.subscriptions {
				x.mark(in.Pattern)
			}
		}
	}
}

// reviewAfter calls mark under x.mu, and answers the names that it has made stale. It is for
// changes outside the table.
func (x *siteSet) reviewAfter(mark func()) {
	if x.hasAny.Load() {
		x.mu.Lock()
		defer x.mu.Unlock()
		mark()
		x.review()
	}
}

// setAccount follows a change of a site's rights. The caller holds the line's lock.
func (x *siteSet) setAccount(line *siteLine, account *access.Account) {
	x.reviewAfter(func() {
		line.account = account
		for in := range line.site.subscriptions {
			x.mark(in.Pattern)
		}
	})
}

// review answers the stale names, unless a further change is about to be noted. The caller holds x.mu.
func (x *siteSet) review() {
	table := x.node.table.Snapshot()
	if len(x.stale) == 0 || table.Generation() != x.generation {
		return
	}
	stale := x.stale
	x.stale = map[string]bool{}
	hops := x.node.hops.routerIDs()
	for own := range stale {
		x.reviewName(table, own, hops)
	}
}

// reviewName answers the sites that have the literal pattern own. hops has the node ids of the
// dialled routers.
func (x *siteSet) reviewName(table *routetable.Snapshot, own string, hops map[string]bool) {
	n := x.node
	name, _ := pattern.LiteralOf(own)
	facts := join.Facts{
		IsTopic:       address.IsTopic(name),
		IsDrained:     n.hops.drains()[pick.ReceiversOf(own, false)],
		AwaitsWorkers: n.observer.absentWorkers.WaitLeft(name, n.options.RouteWait, time.Now()) > 0,
		HasDeadLetter: n.deadLetterName("") != "",
		MayBeSkipped:  n.lenientFanOut.Load() && n.cluster.membership.Load() != nil,
	}
	delete(x.timed, own)
	if facts.AwaitsWorkers {
		x.timed[own] = true
	}
	all, bySite, hasLiveWorker := x.countTakers(table, own, name)
	_, claim := table.LookupLink(name, false)
	for sub := range x.byName[own] {
		line := sub.site.line
		facts.Own = bySite[sub.site]
		facts.Others = all.Without(facts.Own)
		facts.MaySend = line != nil && line.account.Send.Allow(name)
		a := join.Decide(facts)
		switch {
		case sub.receiver == nil:
			x.reviewLost(sub, a, hasLiveWorker)
		case claim == routetable.ClaimLink:
			x.refuse(sub, passedAtHub(name))
		case hops[sub.site.NodeID] && x.refuseIfRouted(table, sub, name):
		default:
			x.resolveDoubt(table, sub, facts)
			if a != sub.answer {
				sub.answer = a
				line.updates.pending.AddAnswer(own, a)
				x.notePending(sub.site)
			}
		}
	}
}

// countTakers counts the routes that match a name: all of them, and those of each site.
func (x *siteSet) countTakers(table *routetable.Snapshot, own, name string) (all join.Takers, bySite map[*site]join.Takers, hasLiveWorker bool) {
	bySite = map[*site]join.Takers{}
	for _, r := range table.RoutesFor(name) {
		all.Add(r, own)
		if s := x.byOrigin[r.Origin]; s != nil {
			takers := bySite[s]
			takers.Add(r, own)
			bySite[s] = takers
		}
		hasLiveWorker = hasLiveWorker || (join.IsWorker(r, own) && x.lostAt(r.Address) == nil)
	}
	return all, bySite, hasLiveWorker
}

func passedAtHub(name string) string {
	return fmt.Sprintf("a link route or a home of the hub passes the receivers of %.200q to a broker, which a site's "+
		"receivers cannot follow: take the name out of join.names", name)
}

// refuseIfRouted refuses a site's link if a required route leads the same name to that site, and
// reports whether it did.
func (x *siteSet) refuseIfRouted(table *routetable.Snapshot, sub *subscription, name string) bool {
	r := x.findRouteTo(table, name, sub.site.NodeID)
	if r != nil {
		x.refuse(sub, fmt.Sprintf("the hub's route %s leads %.200q to the site %s too, which would get each message twice: "+
			"delete that route, or take the name out of join.names", problem.OfRoute(r.Pattern, r.Address).Name, name, sub.site.Name))
	}
	return r != nil
}

// findRouteTo returns a required route that leads a name to a router under that same name, or nil.
func (x *siteSet) findRouteTo(table *routetable.Snapshot, name, nodeID string) *routetable.Route {
	for _, c := range table.Resolve(nil, table.LookupUncached(nil, name, nil), nil, nil) {
		if c.End != routetable.EndHop || c.Optional || c.Outer.Fallback || !c.Hop.IsDialled() || !x.node.hops.isRouter(c.Hop, nodeID) {
			continue
		}
		keepsName := func(a routetable.Arrival) bool { return a.Hop == c.Hop.Text && a.Name == name }
		if c.Hop.Name == name || (!c.Hop.HasName && (c.Depth == 0 || slices.ContainsFunc(table.Arrivals(name, nil), keepsName))) {
			return c.Outer
		}
	}
	return nil
}

// refuse ends a site's link with an error. The caller holds x.mu.
func (x *siteSet) refuse(sub *subscription, why string) {
	r := sub.receiver
	r.join.Load().answer.Store(nil)
	sub.site.refused = withRefusal(sub.site.refused, r.address, why)
	x.node.clock.schedule(func() { r.lockAndRefuse(&engine.LinkError{Condition: wire.CondNotAllowed, Text: why}) })
}

// notePending has a site's pending update sent. The caller holds x.mu.
func (x *siteSet) notePending(s *site) {
	if s.line.updates.isPrompt {
		x.behind[s] = true
	}
	wake.Signal(s.line.changed)
}

// sendUpdates sends an update for each credit, until the link is gone.
func (x *siteSet) sendUpdates(line *siteLine, l *engine.Link) {
	c := line.conn
	var unsent []byte
	hasAnswered := false
	for x.node.ctx.Err() == nil {
		var isGone, isReady bool
		var served []string
		c.transport.Do(func() {
			isGone = l.Gone()
			isReady = l.CanSend()
			served = line.served
			line.served = nil
		})
		if hasAnswered {
			x.closeUnproven(line, served)
		} else {
			x.closeOtherSubscribers(line, served)
		}
		if isGone {
			return
		}
		if isReady && unsent == nil {
			unsent = x.nextUpdate(line.site)
			hasAnswered = true
		}
		if isReady && unsent != nil {
			c.transport.Do(func() {
				if !l.Gone() && l.Send(&engine.OutDelivery{}, true, 0, nil, unsent) != engine.Refused {
					unsent = nil
				}
			})
		}
		select {
		case <-line.changed:
		case <-x.node.ctx.Done():
		}
	}
}

// nextUpdate takes a site's credit as the confirmation of its earlier updates, and returns the next
// one, or nil. The first credit says that the site has attached all its interests.
func (x *siteSet) nextUpdate(s *site) []byte {
	x.mu.Lock()
	defer x.mu.Unlock()
	u := &s.line.updates
	u.isPrompt = true
	u.confirmedRounds = u.rounds
	x.endWaits(u, func(w answerWait) bool { return w.round <= u.rounds || u.pending.IsEmpty() })
	if !u.hasBegun {
		x.endReturn(s)
	} else if u.pending.IsEmpty() {
		delete(x.behind, s)
		return nil
	}
	u.hasBegun = true
	x.behind[s] = true
	update := u.pending.Take()
	if u.pending.IsEmpty() {
		u.rounds++
	}
	return update.Encode()
}

// endWaits ends a line's oldest waits, for as long as isOver holds. The caller holds x.mu.
func (x *siteSet) endWaits(u *siteUpdates, isOver func(answerWait) bool) {
	for len(u.waits) > 0 && isOver(u.waits[0]) {
		w := u.waits[0]
		u.waits = u.waits[1:]
		w.left--
		if w.left == 0 {
			x.node.clock.schedule(w.done)
		}
	}
	if len(u.waits) == 0 {
		u.waits = nil
	}
}

// stopAwaiting ends all waits for a site. It is awaited again once it has confirmed an update. The
// caller holds x.mu.
func (x *siteSet) stopAwaiting(s *site) {
	s.line.updates.isPrompt = false
	delete(x.behind, s)
	x.endWaits(&s.line.updates, func(answerWait) bool { return true })
}

// afterAnswers has the clock call done when the sites have applied their present answers for a pattern,
// or after maxCatchUp. If there is nothing to wait for, it returns false instead.
func (x *siteSet) afterAnswers(own string, done func()) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	concerned := maps.Keys(x.behind)
	if _, isLiteral := pattern.LiteralOf(own); isLiteral {
		concerned = func(yield func(*site) bool) {
			for sub := range x.byName[own] {
				if x.behind[sub.site] && !yield(sub.site) {
					return
				}
			}
		}
	}
	all := &countdown{done: done}
	for s := range concerned {
		u := &s.line.updates
		u.waits = append(u.waits, answerWait{u.rounds + uint64(bit(!u.pending.IsEmpty())), now() + int64(maxCatchUp), all})
		all.left++
	}
	return all.left > 0
}

// awaitAnswers returns when the sites have applied all present answers, or after maxCatchUp. The
// caller holds no lock.
func (x *siteSet) awaitAnswers() {
	applied := make(chan struct{})
	if x.hasAny.Load() && x.afterAnswers("*", func() { close(applied) }) {
		select {
		case <-applied:
		case <-x.node.ctx.Done():
		}
	}
}

// tick ends the waits that are over. The node's clock calls it.
func (x *siteSet) tick(at int64) {
	x.reviewAfter(func() {
		for s := range x.behind {
			if waits := s.line.updates.waits; len(waits) > 0 && waits[0].due <= at {
				x.stopAwaiting(s)
			}
		}
		for own := range x.timed {
			if name, _ := pattern.LiteralOf(own); x.node.observer.absentWorkers.WaitLeft(name, x.node.options.RouteWait, time.Now()) <= 0 {
				delete(x.timed, own)
				x.mark(own)
			}
		}
		x.expireLost(at)
	})
}
