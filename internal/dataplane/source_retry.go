package dataplane

import (
	"fmt"
	"hash/maphash"
	"slices"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A retry of a pulled message differs from its first attempt in two ways. First, hops that have
// accepted the message get no second copy; dropServedCopies has the exception for routers. Second,
// once a required copy has failed, the message is marked as "owed".
// An owed message is accepted only when a receiver really gets it, and not merely because no
// remaining receiver's selector matches it. Some receiver must get a queue's job in any case (need.go).
//
// For example, a message goes to the brokers x and y. x accepts it and y is down, so x is served and
// the message is owed. The retries make a copy for y alone. If the source's link ends meanwhile, the
// history is lost and x gets the message again, but the source still knows by a fingerprint that it
// is owed.

// pullHistory records the earlier attempts to deliver a pulled message, or one whose sender has a store.
type pullHistory struct {
	failures int
	owed     bool        // a required copy has failed
	served   []string    // the hops and groups that have accepted it, and get no second copy
	picks    []groupPick // what groups have picked on the way to those hops
	// taken is set if a hop in served has the message for certain: see isAcceptanceCertain.
	taken    bool
	doubts   int      // attempts after which a hop that is not in served may have it: see routeStoredAgain
	complete bool     // every hop of its current plan is in served
	barred   []Outlet // the hops that answered undeliverable-here; only ever appended to

	hasLetter bool // a required copy has had a dead letter: see mayRepeatLetter

	releasedBy map[string]bool // the links that have released it
	releases   int             // its releases by receivers of copies that had released it before
}

// groupPick is a route that its group has picked. Unlike a targetRef, it holds in a later plan too.
type groupPick struct{ pattern, hop string }

func (d *delivery) ensureHistory() *pullHistory { return d.ensureExtras().pull.ensureHistory() }

// pullState is what a source notes in a message that it has pulled.
type pullState struct {
	history *pullHistory // nil unless the source has held the message after a failure
	attempt pullAttempt  // the present attempt

	isTakenBack atomic.Bool // the broker has requeued the message; any holder of a copy may read this
	isTaken     bool        // a later router has reported that a receiver has it
	isDisplaced bool        // see source.noteDisplaced
	canRecall   bool        // see delivery.isPulledInCluster; it does not change while outlets have copies
	goesAlone   bool        // see receiver_crash.go; it does not change then either

	latestPlan atomic.Pointer[plan] // nil unless lookUpJobs has looked the message up again
	releasedBy wire.List            // at a member: the links here that have released it
}

func (x *pullState) allowRecall() { x.canRecall = true }

func (x *pullState) setGoesAlone(is bool) { x.goesAlone = is }

func (x *pullState) noteDisplaced() { x.isDisplaced = true }

func (x *pullState) noteReleaseForMember(link string) { x.releasedBy = append(x.releasedBy, link) }

func (x *pullState) ensureHistory() *pullHistory {
	if x.history == nil {
		x.history = &pullHistory{}
	}
	return x.history
}

// continueHistory gives the delivery of a retry the history of the earlier attempts.
func (x *pullState) continueHistory(h *pullHistory) { x.history = h }

// begin starts an attempt, which avoids the hops that are barred now.
func (x *pullState) begin(a pullAttempt) {
	x.attempt = a
	x.allowRecall()
	if x.history != nil {
		x.attempt.barred = x.history.barred
	}
}

func (x *pullState) keepPicks(picks []targetRef) { x.attempt.keyPicks = picks }

func (x *pullState) noteTaken() { x.isTaken = true }

func (x *pullState) noteTakenBack() { x.isTakenBack.Store(true) }

// pullAttempt describes one attempt. Unlike the history, it does not change while outlets have copies.
type pullAttempt struct {
	beganAt    int64
	generation uint64      // the table's generation at beganAt
	inFlight   int         // the source's messages in flight at beganAt, including this one
	barred     []Outlet    // a snapshot of pullHistory.barred
	pullMark   string      // see source.pullMark
	keyPicks   []targetRef // what its hash groups have picked: see source_keys.go
	isCarried  bool        // the source is a carrier

	hasSpentTTL   bool // see source.isTTLSpent
	needsOneTaker bool // it needs delivery only because it is a queue's job: see relaxNeed
}

// owedMessages outlives the link and the messages' histories, so that the source recognises an owed
// message when the broker sends it again.
type owedMessages struct {
	fingerprints map[uint64]struct{}
	tooMany      bool // some were not recorded, so every message that the broker sends again counts as owed
}

// maxOwed bounds the fingerprints. A fingerprint is never removed if another consumer of the queue
// gets its message.
const maxOwed = 64 << 10

func (x *owedMessages) add(m *Message) {
	if x.fingerprints == nil {
		x.fingerprints = map[uint64]struct{}{}
	}
	x.tooMany = x.tooMany || len(x.fingerprints) >= maxOwed
	if !x.tooMany {
		x.fingerprints[m.fingerprint()] = struct{}{}
	}
}

func (x *owedMessages) remove(m *Message) {
	if len(x.fingerprints) > 0 {
		delete(x.fingerprints, m.fingerprint())
	}
}

func (x *owedMessages) has(m *Message) (ok bool) {
	if len(x.fingerprints) > 0 {
		_, ok = x.fingerprints[m.fingerprint()]
	}
	if !ok && x.tooMany {
		m.readHeader()
		ok = m.resent
	}
	return ok
}

// fingerprint hashes the start of the bare message, which a broker does not change. Two messages with
// the same start are both treated as owed, which loses neither.
func (m *Message) fingerprint() uint64 {
	bare := m.Payload[m.scan.Bare:]
	return maphash.Bytes(planSeed, bare[:min(len(bare), 4<<10)])
}

// beginAttempt records in a message the source's state for this attempt. The caller holds the lock.
func (s *source) beginAttempt(d *delivery) {
	x := d.ensureExtras()
	isOwed := s.config.Carry || (x.pull.history != nil && x.pull.history.owed) || s.owed.has(&d.Message)
	isJob := !s.readsTopic() && !isTopicName(view(d.link.wholeAddress(d)))
	x.pull.begin(pullAttempt{
		beganAt:       d.conn.clock(),
		generation:    s.node.table.Snapshot().Generation(),
		inFlight:      d.link.credit.inFlight - len(s.held()),
		pullMark:      s.pullMark(),
		isCarried:     s.config.Carry,
		hasSpentTTL:   s.config.Carry && s.isTTLSpent(&d.Message),
		needsOneTaker: isJob && !isOwed,
	})
	x.pull.setGoesAlone(s.attempts.GoesAlone(d.seq))
	if isJob || isOwed {
		x.need.set(needDelivery)
	} else {
		x.need.set(needReceiver)
	}
}

// noteFailure adds a failed attempt to the message's history, and returns the history. The caller
// holds the lock.
func (s *source) noteFailure(d *delivery) *pullHistory {
	s.report.Retries++
	history := d.ensureHistory()
	if d.extra.failure.cause != cause.Withdrawn { // No receiver has failed, so the retry is not delayed.
		history.failures++
	}
	history.noteCopies(d)
	if history.owed && len(d.copies) > 0 {
		s.owed.add(&d.Message)
	}
	return history
}

// noteCopies adds the outcomes of an attempt's copies.
func (h *pullHistory) noteCopies(d *delivery) {
	for i := range d.copies {
		switch c := &d.copies[i]; {
		case !c.ended:
		case c.outcome.Kind == wire.Accepted:
			h.served = append(h.served, c.plannedTarget().servedHops()...)
			h.served = append(h.served, c.servedGroups()...)
			h.notePicks(c)
			h.taken = h.taken || c.isAcceptanceCertain()
		case c.counts():
			h.owed = true
		}
	}
}

// notePicks records the picks that have led only to an accepted copy.
func (h *pullHistory) notePicks(c *Copy) {
	for at := range c.enclosingGroups() {
		if g := &c.plan().groups[at.group]; c.counts() && !g.rule.All() {
			h.picks = append(h.picks, groupPick{g.pattern, at.in(c.plan()).hop.Text})
		}
	}
}

// servedHops returns the hops that a copy for the target serves. Several receivers at one member share a
// copy, and a retry's copy may be for others than the last one. A competing consumer stands for its pool,
// which outlasts the consumer's link.
func (t *planTarget) servedHops() (hops []string) {
	if pool := t.consumersPattern(); pool != "" && !t.optional {
		return []string{"pool " + pool}
	}
	if t.member == nil {
		return []string{t.hop.Text}
	}
	for in, e := range t.member.entries {
		if t.optional || !e.Optional {
			hops = append(hops, "link:"+in.name)
		}
	}
	return hops
}

// servedGroups returns the groups that have picked a pool for the copy. If that pool is away at a retry, the
// other side of a split must not do the job again.
func (c *Copy) servedGroups() (names []string) {
	// A plan that serves many addresses has the names of its first message.
	if !c.counts() || c.plannedTarget().consumersPattern() == "" || c.plan().anyName {
		return nil
	}
	for at := range c.enclosingGroups() {
		if g := &c.plan().groups[at.group]; !g.rule.All() {
			names = append(names, g.servedAs())
		}
	}
	return names
}

// servedAs returns the entry in pullHistory.served for a group that picks one route. A wildcard's group
// picks anew for each name that leads to it.
func (g *planGroup) servedAs() string {
	return fmt.Sprintf("group %q %q %t", g.name, g.pattern, g.rule.Competing())
}

// hasServedGroup reports whether a group that picks one route has led to a pool that accepted the message.
func (h *pullHistory) hasServedGroup(g *planGroup) bool {
	return len(h.served) > 0 && !g.rule.All() && slices.Contains(h.served, g.servedAs())
}

// servedTarget returns the index of a group's target whose receivers have accepted the message, or -1. A
// retry picks that target again. Otherwise each route of a split would in turn do the same job. A hop
// counts only if this group has picked it, since a standby may have its copy by another route.
func (h *pullHistory) servedTarget(p *plan, g *planGroup) int {
	return slices.IndexFunc(g.targets, func(t planTarget) bool {
		mayCount := (h.taken && t.outlet == nil) || slices.Contains(h.picks, groupPick{g.pattern, t.hop.Text})
		return mayCount && h.hasServed(p, &t)
	})
}

// withoutServed returns the hops of a name that need a copy after a failover to it. As in dropServedCopies,
// the served hops get the message again if no needed one would remain.
func (h *pullHistory) withoutServed(p *plan, name *planTarget, hops []targetRef) []targetRef {
	unserved := slices.DeleteFunc(slices.Clone(hops), func(to targetRef) bool { return h.hasServed(p, to.in(p)) })
	if slices.ContainsFunc(unserved, func(to targetRef) bool { return to.in(p).optional == name.optional }) {
		return unserved
	}
	return hops
}

// hasServed reports whether a hop has accepted the message, or all the hops that a name requires.
func (h *pullHistory) hasServed(p *plan, t *planTarget) bool {
	if t.outlet != nil {
		return !slices.ContainsFunc(t.servedHops(), func(hop string) bool { return !slices.Contains(h.served, hop) })
	}
	if t.optional || t.onlyTaps || p.mayHold(t.missing(), t.inner) {
		return false
	}
	// Null does not count, since another route may have led there.
	hasMessage := func(inner *planTarget) bool { return !inner.isNull && h.hasServed(p, inner) }
	return p.missingTarget(t.inner, hasMessage) == nil
}

// isAcceptanceCertain reports whether the acceptance of a copy shows that a required receiver has
// the message.
func (c *Copy) isAcceptanceCertain() bool {
	switch {
	case !c.counts():
		return false
	case c.isDeadLettered() || !c.leadsToRouter():
		return true
	}
	// A router also accepts what no selector matches, unless it was told that the message is owed. A
	// sender with a store asks for no more than that.
	return c.delivery.extras().need != needReceiver
}

// noteSettled forgets a message that leaves its queue. The caller holds the lock.
func (s *source) noteSettled(d *delivery) {
	delete(s.missingAtHops, d.seq)
	s.window.forgetAside(d)
	s.owed.remove(&d.Message)
	s.attempts.Forget(d.seq)
	s.forgetKey(d)
}

// leadsToRouter reports whether the copy's hop looks the message up in a table of its own.
func (c *Copy) leadsToRouter() bool { return c.isDialled() && c.queue.peer.isRouter.Load() }

// dropServedCopies removes the new copies for hops that accepted an earlier attempt. In a group
// that picks one hop, an acceptance by any of its hops counts. If no hop has the message for
// certain and no required copy would remain, the served hops get it again. The caller holds the
// lock.
func (d *delivery) dropServedCopies() {
	history := d.extra.pull.history
	before := len(d.copies)
	isServed := func(t planTarget) bool { return t.outlet != nil && history.hasServed(d.plan, &t) }
	hasServedHop := func(g *planGroup) bool {
		return history.hasServedGroup(g) || (!g.rule.All() && slices.ContainsFunc(g.targets, isServed))
	}
	isNeedless := func(c *Copy) bool {
		for at := range c.enclosingGroups() {
			if history.hasServedGroup(&d.plan.groups[at.group]) && c.othersAll(hasServedHop) {
				return true
			}
		}
		return isServed(*c.plannedTarget()) || (hasServedHop(&d.plan.groups[c.group]) && c.othersAll(hasServedHop))
	}
	mayDrop := history.taken
	for i := range d.copies {
		mayDrop = mayDrop || (d.copies[i].counts() && !isNeedless(&d.copies[i]))
	}
	for i := before - 1; i >= 0; i-- {
		if c := &d.copies[i]; (mayDrop || !c.counts()) && isNeedless(c) {
			c.end(cause.Accepted, nil)
			d.conn.countEnded(c)
			d.copies = slices.Delete(d.copies, i, i+1)
		}
	}
	history.complete = before > 0 && len(d.copies) == 0
}
