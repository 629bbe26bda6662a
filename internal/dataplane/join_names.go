package dataplane

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/join"
	"github.com/fingerpost/fingerpost/routetable"
)

// Each pattern that has announced receivers has a way, and a learned route to the hub that follows from it:
//
//	the way            the route
//	join.ThroughHub    pick=all
//	join.Competing     pick=any, in one group with the site's workers
//	join.AtSite        none
//
// A new pattern goes through the hub, and that route enters the table before its receiver's. While the
// site is alone, every way is join.AtSite.

// joinedName is a pattern that has announced receivers. hubJoin.mu guards it.
type joinedName struct {
	receivers int
	way       join.Way
	isSole    bool // see soleProperty

	hasUsedHub bool  // a message has been planned for the hub under the present way
	settlesAt  int64 // until then, pre-settled messages from before the present way may be coming back

	hasOtherWorkers atomic.Bool // see join.Answer; set until the hub has answered
}

// addName counts a receiver whose route is about to be added. The caller holds the lock of its connection.
func (x *hubJoin) addName(r *receiver) {
	x.mu.Lock()
	defer x.mu.Unlock()
	pattern := r.pattern()
	name := x.byName[pattern]
	if name == nil {
		name = &joinedName{way: join.AtSite, isSole: true}
		name.hasOtherWorkers.Store(true)
		x.byName[pattern] = name
		if x.state != joinAlone {
			x.setWay(r.conn, pattern, join.ThroughHub)
		}
	}
	name.receivers++
	r.ensureJoin().name.Store(name)
}

// removeName undoes addName, after the withdrawal of the receiver's route was queued.
func (x *hubJoin) removeName(r *receiver) {
	x.mu.Lock()
	defer x.mu.Unlock()
	name := r.joinedName()
	name.receivers--
	if name.receivers > 0 {
		return
	}
	pattern := r.pattern()
	x.setWay(r.conn, pattern, join.AtSite)
	delete(x.byName, pattern)
	if x.state == joinIsUp {
		delete(x.served.latest, pattern)
	}
}

// setWay queues the edit that gives a pattern a way. The caller holds x.mu, and the lock of c
// unless that is nil.
func (x *hubJoin) setWay(c *conn, pattern string, way join.Way) {
	name := x.byName[pattern]
	route := admin.Subscribe{Origin: routetable.OriginJoin, Pattern: pattern, Address: x.address}
	if way == join.Competing {
		route.Pick = routetable.PickAny
	}
	var command admin.Command
	switch {
	case way == name.way:
		return
	case way == join.AtSite:
		command = admin.Unsubscribe{Origin: route.Origin, Pattern: pattern, Address: x.address}
	case name.way == join.AtSite:
		command = route
	default:
		command = admin.Resubscribe(route)
	}
	name.way = way
	if c != nil {
		c.editTable(command, nil)
	} else {
		x.node.edits.add(command, nil)
	}
}

// applyAnswers follows an update of the hub. The caller holds the peer's lock.
func (x *hubJoin) applyAnswers(c *conn, answers map[string]join.Answer) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.served.unconfirmed = nil
	for pattern, a := range answers {
		name := x.byName[pattern]
		if name == nil {
			continue
		}
		name.isSole = a.IsSole
		name.hasOtherWorkers.Store(a.HasOtherWorkers)
		if a.Way == join.ThroughHub {
			if x.served.latest[pattern] {
				x.reportServed(pattern)
			}
			delete(x.served.latest, pattern) // The hub answers a new subscriber only after this update.
		} else if name.hasUsedHub {
			name.hasUsedHub = false
			name.settlesAt = now() + 2*x.line.roundTrip + int64(settlingTime)
		}
		x.setWay(c, pattern, a.Way)
	}
}

// resetAnswers leads all names through the hub, which has just accepted the site. The caller holds
// the peer's lock.
func (x *hubJoin) resetAnswers(c *conn) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.setState(joinWaits, now())
	for pattern := range x.byName {
		x.setWay(c, pattern, join.ThroughHub)
	}
}

// goAlone lets the site serve its own receivers. The caller holds x.mu.
func (x *hubJoin) goAlone() {
	x.setState(joinAlone, now())
	for pattern := range x.byName {
		x.setWay(nil, pattern, join.AtSite)
	}
}

// servedNames holds the patterns whose receivers have had messages that the hub has not seen. The hub
// may have got other subscribers for them while the line was down.
type servedNames struct {
	latest      map[string]bool
	unconfirmed map[string]bool // reported, but no update has followed
}

// maxServedNames bounds servedNames.latest. Beyond it, the site reports all the names that it lists.
const maxServedNames = 200_000

// report returns the patterns that the hub has to hear of.
func (x *servedNames) report() []string {
	if x.unconfirmed == nil {
		x.unconfirmed = map[string]bool{}
	}
	maps.Copy(x.unconfirmed, x.latest)
	x.latest = nil
	return slices.Sorted(maps.Keys(x.unconfirmed))
}

// noteLookup records where the groups of one lookup lead a name's messages. It is called once for each
// plan, so a message costs nothing.
func (x *hubJoin) noteLookup(p *plan, groups []routetable.Group) {
	var patterns []string // of the receivers and of the learned routes
	var hasReceiver, hasHub bool
	for _, g := range groups {
		for _, m := range g.Matches {
			switch r := m.Route; {
			case r.Optional:
			case routetable.Configured(r.Origin):
				return // The site's own route keeps these messages from the hub in any case.
			default:
				hasHub = hasHub || r.IsOfJoin()
				hasReceiver = hasReceiver || !r.IsOfJoin()
			}
		}
		patterns = append(patterns, g.Pattern)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, pattern := range patterns {
		switch name := x.byName[pattern]; {
		case name == nil:
		case hasReceiver:
			x.noteServed(pattern)
			if !hasHub && name.settlesAt > now() {
				p.join.settlesAt = max(p.join.settlesAt, name.settlesAt)
				p.awaitsJoin = true
			}
		case hasHub:
			name.hasUsedHub = true
		}
	}
}

// noteServed adds a pattern to the served names. The caller holds x.mu.
func (x *hubJoin) noteServed(pattern string) {
	if x.served.latest == nil {
		x.served.latest = map[string]bool{}
	}
	if len(x.served.latest) < maxServedNames {
		x.served.latest[pattern] = true
		return
	}
	for _, entry := range x.names.Entries {
		x.served.latest[entry] = true
	}
}

// settlingTime is added to two round trips, after which a pre-settled message is taken to be back
// from the hub.
const settlingTime = 100 * time.Millisecond

// planJoin is what the messages of a plan may have to wait for, at a site or at a hub.
type planJoin struct {
	settlesAt int64           // see joinedName
	lost      []*subscription // the subscribers at lost sites: see join_lost.go
}

// holdForJoin holds a message whose plan has awaitsJoin set, if it has to wait, and reports whether
// it did. No outcome shows when a pre-settled message is back from the hub, so later ones wait a
// moment, and do not pass it.
func (l *inboundLink) holdForJoin(d *delivery, p *plan) bool {
	if len(p.join.lost) > 0 {
		return l.holdForLostSite(d, p)
	}
	if !d.Settled || l.conn.clock() >= p.join.settlesAt || d.isUnthrottled() || !l.mayHold(d) {
		return false
	}
	l.hold(heldMessage{delivery: d, why: heldForBacklog})
	return true
}
