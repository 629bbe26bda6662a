package linkroute

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/problem"
)

const (
	stuckAfter = 30 * time.Second // a move that takes this long is reported as a problem
	shownFor   = 5 * time.Minute  // how long a refused client or a rollback is reported

	// lookEvery is the interval between the scans of WatchMoves while no link moves and the table
	// is unchanged.
	lookEvery = 10 * time.Second

	// maxExplained limits the number of stuck links whose reason is computed, because that may
	// require a walk over the link's session.
	maxExplained = 1000
)

// Problems returns the addresses that are down or failing, the standbys in use, the unreachable brokers
// that clients need, the withheld certificates, the stuck moves, the exchanges that are routed away from
// their bindings, and the latest transaction that spanned two brokers.
func (r *Router) Problems() (all []problem.Problem) {
	all = append(r.degradedHops(), r.standbysInUse()...)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(r.hops)) {
		if h := r.hops[name]; h.isMissed() {
			p := problem.Problem{Severity: problem.SeverityError, Type: problem.TypeHop, Name: name, State: string(problem.HopUnreachable)}
			all = append(all, p.With(h.describeOutage()))
		}
	}
	if r.split.count > 0 && time.Since(r.split.at) < shownFor && !slices.ContainsFunc(r.split.brokers, r.isLeftSinceSplit) {
		all = append(all, r.split.describe())
	}
	return slices.Concat(all, r.withheldCertificates(), r.stuck.problems, r.exchanges.problems)
}

// isMissed reports whether clients have recently waited for an unreachable hop, or were refused
// because of it.
func (h *hopState) isMissed() bool {
	at := h.missedAt.Load()
	return at != nil && time.Since(*at) < shownFor
}

// degradedHops returns a warning for each hop that works without an address that should be up,
// and for each that has a failing address.
func (r *Router) degradedHops() (all []problem.Problem) {
	hops := r.Addresses.Report()
	for _, name := range slices.Sorted(maps.Keys(hops)) {
		var findings []problem.Finding
		for _, a := range hops[name] {
			isMissed := a.IsExpected && a.State == failover.Down && len(hops[name]) > 1
			if isMissed || a.State == failover.Failing {
				findings = append(findings, problem.Finding{Reason: fmt.Sprintf("its address %s is %s", a.Address, a.State), Error: clip(a.Reason)})
			}
		}
		if len(findings) > 0 {
			p := problem.Problem{Severity: problem.SeverityWarning, Type: problem.TypeHop, Name: name, State: problem.StateDegraded}
			all = append(all, p.With(findings...))
		}
	}
	return all
}

// describeOutage says what an outage does to clients. The caller holds Router.mu.
func (h *hopState) describeOutage() problem.Finding {
	f := problem.Finding{Reason: "the broker cannot be reached, and clients wait for it"}
	if n := h.turnedAway.Load(); n > 0 {
		f.Reason = fmt.Sprintf("the broker cannot be reached, and clients are turned away (%d in all)", n)
	}
	if h.failure != nil {
		f.Error = h.failure.Error()
	}
	return f
}

// splitTransactions counts the transactions that spanned two brokers, and describes the latest.
type splitTransactions struct {
	count     uint64
	at        time.Time
	revision  uint64 // the table's revision at that time
	brokers   []string
	addresses []string
}

// refuseSecondBroker marks for rollback a transaction that is about to use a second broker.
func (t *transaction) refuseSecondBroker(second *broker) {
	brokers := []string{t.at.broker.Name, second.Name}
	t.markRollbackOnly("it has used links at two brokers, " + strings.Join(brokers, " and "))
	var addresses []string
	for _, tally := range t.touched {
		addresses = append(addresses, tally.Address())
	}
	r := second.client.router
	r.mu.Lock()
	defer r.mu.Unlock()
	r.split = splitTransactions{r.split.count + 1, time.Now(), r.Table.Revision(), brokers, addresses}
}

// isLeftSinceSplit reports whether the table has been edited since the latest split transaction and
// the hop has no clients left, as after retiring it. No transaction can involve the hop then. The
// caller holds r.mu.
func (r *Router) isLeftSinceSplit(hop string) bool {
	h := r.hops[hop]
	return h != nil && h.users == 0 && r.split.revision != r.Table.Revision()
}

func (s *splitTransactions) describe() problem.Problem {
	return problem.Problem{
		Severity: problem.SeverityError, Type: problem.TypeTransaction, State: "split",
		Reason: fmt.Sprintf("a transaction was rolled back; it spanned two brokers, %s (%d in all)",
			strings.Join(s.brokers, " and "), s.count),
	}.NamedAfter(s.addresses)
}

// moveWatch is the state that WatchMoves keeps between calls. Sampling means that links need no
// timestamp of their own.
type moveWatch struct {
	since    map[*link]time.Time // when each link was first seen moving
	revision uint64
	lookedAt time.Time
}

// stuckMoves is the result of WatchMoves.
type stuckMoves struct {
	links    int
	problems []problem.Problem
}

// obstacle is what keeps links from moving. Links with the same obstacle are reported as one
// problem. It has only an error's condition, because a broker words that differently for senders and
// receivers.
type obstacle struct {
	hop       string
	reason    waitReason
	condition wire.Symbol
}

type heldLinks struct {
	addresses []string // one address for each link
	longest   time.Duration
	failure   string // the longest error, which is the most informative
}

// WatchMoves finds the links that have been moving for too long, the clients at standbys, and the
// exchanges that are routed away from their bindings. Only one goroutine may call it.
func (r *Router) WatchMoves() {
	w := &r.watch
	now := time.Now()
	revision := r.Table.Revision()
	if len(w.since) == 0 && revision == w.revision && now.Sub(w.lookedAt) < lookEvery {
		return
	}
	since := map[*link]time.Time{}
	held := map[obstacle]*heldLinks{}
	managed := map[managedHome]bool{}
	standbys := r.newStandbyScan()
	stuck := 0
	r.eachClient(func(c *Client) {
		if c.phase == open {
			c.follow() // The node may not have announced the new revision yet.
			standbys.addClient(c)
		}
		for l := range c.allLinks() {
			l.addManagedHome(managed)
			if !l.isMoving() {
				continue
			}
			since[l] = cmp.Or(w.since[l], now)
			age := now.Sub(since[l])
			if age < stuckAfter {
				continue
			}
			stuck++
			if stuck <= maxExplained {
				l.addStuck(held, age)
			}
		}
	})
	*w = moveWatch{since, revision, now}
	problems := describeStuck(held)
	exchanges := findAwayExchanges(r.Table.Snapshot(), managed)
	passedOver := standbys.finish(r)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stuck = stuckMoves{stuck, problems}
	r.exchanges = exchanges
	r.passedOver = passedOver
}

// isMoving reports whether StateOf says "moving", at a lower cost.
func (l *link) isMoving() bool {
	if l.down != nil || l.far == nil || l.isClosing() {
		return false
	}
	hasFallenBack := l.isAnonymous() && l.anonymous.fallback.isRecent()
	return l.move.isWanted() || l.hasDueStandby() || hasFallenBack || l.heldBackFrom() != nil
}

func (l *link) addStuck(held map[obstacle]*heldLinks, age time.Duration) {
	state := StateOf(l.engine)
	o := obstacle{state.MovingTo, state.wait.reason, state.wait.condition}
	if held[o] == nil {
		held[o] = &heldLinks{}
	}
	h := held[o]
	h.addresses = append(h.addresses, clip(cmp.Or(state.Address, "(anonymous sender)")))
	h.longest = max(h.longest, age)
	if failure := clip(state.wait.failure); cmp.Or(cmp.Compare(len(failure), len(h.failure)), cmp.Compare(failure, h.failure)) > 0 {
		h.failure = failure
	}
}

// describeStuck returns one problem for each obstacle. It omits links that only wait for other
// links, unless there is nothing else to report.
func describeStuck(held map[obstacle]*heldLinks) (all []problem.Problem) {
	var followers []problem.Problem
	for o, h := range held {
		links := "a link has"
		if len(h.addresses) > 1 {
			links = fmt.Sprintf("%d links have", len(h.addresses))
		}
		p := problem.Problem{
			Severity: problem.SeverityWarning, Type: problem.TypeMove, State: "stuck", Needs: o.hop,
			Reason: fmt.Sprintf("%s been moving to %s for %v", links, cmp.Or(o.hop, "another broker"), h.longest.Round(time.Second)),
			Error:  h.failure,
		}.NamedAfter(h.addresses)
		if o.reason != refusedByBroker {
			p.AddDetail(string(o.reason))
		}
		if o.reason == awaitsOtherLink || o.reason == awaitsOtherDeliveries {
			followers = append(followers, p)
		} else {
			all = append(all, p)
		}
	}
	if len(all) == 0 {
		all = followers
	}
	slices.SortFunc(all, func(a, b problem.Problem) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Needs, b.Needs))
	})
	return all
}
