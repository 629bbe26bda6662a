package dataplane

import (
	"iter"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message that is routed again must not reach a receiver twice, nor the other side of a split. So it
// remembers the hops that have accepted it, and repeats the picks behind which a copy was accepted:
//
//	WORK --> route:v1 ; pick=any      the group picks v1
//	WORK --> route:v2 ; pick=any
//	v1   --> route:a                  a accepts its copy
//	v1   --> route:audit              the audit fails its copy
//
// The retry picks v1 again, and makes a copy for the audit alone. Had both accepted, the group would be
// done, and would get no copy even if v1 were gone by then.

// served is the part of a message's way that needs no further copy. It names hops and groups by their
// texts, so it holds in later plans too.
type served struct {
	hops  []string
	picks []groupPick
	taken bool // a required hop has the message for certain: see isAcceptanceCertain
}

// groupID identifies a group among the groups of all plans of a message.
type groupID struct {
	via      string // see askedName.via
	pattern  string
	pick     routetable.Pick
	optional bool
}

// groupPick is the route that a group has picked.
type groupPick struct {
	group  groupID
	hop    string
	isDone bool // no required copy behind the route has failed
}

// picksOnWay yields each group that picks one route on the way to a target, and that route. The innermost
// comes first.
func (p *plan) picksOnWay(at targetRef) iter.Seq2[*planGroup, *planTarget] {
	return func(yield func(*planGroup, *planTarget) bool) {
		for g, t := range p.wayTo(at) {
			if !g.rule.All() && !yield(g, t) {
				return
			}
		}
	}
}

// wayTo yields a target, and then each name that has led to it.
func (p *plan) wayTo(at targetRef) iter.Seq2[*planGroup, *planTarget] {
	return func(yield func(*planGroup, *planTarget) bool) {
		for g := &p.groups[at.group]; yield(g, &g.targets[at.target]) && g.isInner; g = &p.groups[at.group] {
			at = g.outer
		}
	}
}

func (c *Copy) place() targetRef { return targetRef{c.group, c.target} }

// noteCopies adds the outcomes of an attempt's copies.
func (h *pullHistory) noteCopies(d *delivery) {
	for c := range d.countedCopies {
		h.mayBeSeen = h.mayBeSeen || (c.ended && (c.outcome.Kind == wire.Accepted || c.mayHaveArrived()))
	}
	for i := range d.copies {
		if c := &d.copies[i]; c.role == roleMerged && d.areSharedCopiesAccepted() {
			for g, t := range c.plan().picksOnWay(c.place()) {
				h.setPick(groupPick{group: g.id, hop: t.hop.Text, isDone: true})
			}
		} else if c.ended && c.outcome.Kind == wire.Accepted {
			h.noteServed(c)
			switch {
			case !c.isAcceptanceCertain():
			case c.counts():
				h.taken = true
			default:
				h.mirrors = append(h.mirrors, c.plannedTarget().servedHops()...)
			}
		}
	}
	for i := range d.copies {
		if c := &d.copies[i]; c.ended && c.outcome.Kind != wire.Accepted && c.counts() {
			if c.cause == cause.Bounced { // Nobody has missed the message.
				h.bounced = append(h.bounced, c.Hop().Key)
			} else {
				h.owed = true
			}
			h.reopenPicks(c)
			if c.mayHaveArrived() { // Otherwise it would change sides whenever the copy beside it was not sent yet.
				h.keepSides(c)
			}
		}
	}
}

// noteServed records a copy's hop and its picks. An optional copy serves only optional groups.
func (x *served) noteServed(c *Copy) {
	x.hops = append(x.hops, c.plannedTarget().servedHops()...)
	for g, t := range c.plan().picksOnWay(c.place()) {
		if c.counts() || g.id.optional {
			x.setPick(groupPick{group: g.id, hop: t.hop.Text, isDone: true})
		}
	}
}

// reopenPicks records that the groups on a copy's way are not done.
func (x *served) reopenPicks(c *Copy) {
	for g := range c.plan().picksOnWay(c.place()) {
		if pick := x.pickOf(g.id); pick != nil {
			pick.isDone = false
		}
	}
}

// keepSides records the picks behind which a copy has others beside it, and that they are not done.
func (x *served) keepSides(c *Copy) {
	isAlone := true
	for g, t := range c.plan().wayTo(c.place()) {
		if !isAlone && !g.rule.All() {
			x.setPick(groupPick{group: g.id, hop: t.hop.Text})
		}
		isAlone = isAlone && g.isOnly
	}
}

// add adds the hops and picks of other, which may be nil.
func (x *served) add(other *served) {
	if other == nil {
		return
	}
	x.hops = append(x.hops, other.hops...)
	for _, pick := range other.picks {
		x.setPick(pick)
	}
}

func (x *served) setPick(pick groupPick) {
	if old := x.pickOf(pick.group); old != nil {
		*old = pick
	} else {
		x.picks = append(x.picks, pick)
	}
}

// pickOf returns what a group has picked, or nil. x may be nil.
func (x *served) pickOf(id groupID) *groupPick {
	for i := 0; x != nil && i < len(x.picks); i++ {
		if x.picks[i].group == id {
			return &x.picks[i]
		}
	}
	return nil
}

// pickedTarget returns the index of the target that a group has to pick again, or -1. x may be nil.
func (x *served) pickedTarget(g *planGroup) int {
	pick := x.pickOf(g.id)
	if pick == nil {
		return -1
	}
	return slices.IndexFunc(g.targets, func(t planTarget) bool { return t.hop.Text == pick.hop })
}

// isDone reports whether a group has picked a route, behind which every required copy was accepted. x may
// be nil.
func (x *served) isDone(g *planGroup) bool {
	pick := x.pickOf(g.id)
	return pick != nil && pick.isDone
}

// isAmong reports whether a list has all the hops that a copy for the target serves.
func (t *planTarget) isAmong(hops []string) bool {
	return !slices.ContainsFunc(t.servedHops(), func(hop string) bool { return !slices.Contains(hops, hop) })
}

// isBehindDone reports whether a group on the way to a target is done.
func (x *served) isBehindDone(p *plan, at targetRef) bool {
	for g := range p.picksOnWay(at) {
		if x.isDone(g) {
			return true
		}
	}
	return false
}

// covers reports whether a target needs no copy.
func (x *served) covers(p *plan, at targetRef) bool {
	return at.in(p).isAmong(x.hops) || x.isBehindDone(p, at)
}

// served returns what the message's earlier attempts have served, or nil if there were none.
func (d *delivery) served() *served {
	if h := d.extras().pull.history; h != nil {
		return &h.served
	}
	return nil
}

// servedBeside returns the required hops and groups that the copy's plan leaves to the message's other copies.
func (c *Copy) servedBeside() served {
	way := maps.Collect(c.plan().wayTo(c.place()))
	var beside served
	beside.noteBeside(c.plan(), c.plan().roots, way)
	beside.taken = len(beside.hops) > 0
	return beside
}

func (x *served) noteBeside(p *plan, groups []int32, way map[*planGroup]*planTarget) {
	for _, gi := range groups {
		g := &p.groups[gi]
		switch own := way[g]; {
		case g.id.optional:
		case g.rule.All():
			for i := range g.targets {
				t := &g.targets[i]
				if t.outlet != nil && t != own && !t.optional {
					x.hops = append(x.hops, t.servedHops()...)
				}
				x.noteBeside(p, t.inner, way)
			}
		case own != nil:
			x.noteBeside(p, own.inner, way)
		default:
			x.setPick(groupPick{group: g.id, isDone: true})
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
			hops = append(hops, in.servedAs)
		}
	}
	return hops
}

// isAcceptanceCertain reports whether the acceptance of a copy shows that a receiver has the message.
func (c *Copy) isAcceptanceCertain() bool {
	switch {
	case c.isDeadLettered():
		return c.counts()
	case !c.leadsToRouter():
		return true
	}
	// A router also accepts what no selector matches, unless it was told that the message is owed. A
	// sender with a store asks for no more than that.
	need := c.delivery.extras().need
	return need == needNothing || (need == needDelivery && c.counts())
}

// dropServedCopies removes the new copies that an earlier attempt has made needless. If no hop has the
// message for certain and no required copy would remain, the served hops get it again. The caller holds
// the lock.
func (d *delivery) dropServedCopies() {
	history := d.extra.pull.history
	before := len(d.copies)
	isNeedless := func(c *Copy) bool {
		return c.plannedTarget().isAmong(history.hops) || (history.isBehindDone(d.plan, c.place()) && c.othersAll(history.isDone))
	}
	for i := range d.copies {
		if c := &d.copies[i]; c.counts() && c.plannedTarget().isAmong(history.mirrors) {
			history.taken = true // An edit has made the mirror required.
		}
	}
	mayDrop := history.taken || !history.owed
	for i := range d.copies {
		mayDrop = mayDrop || (d.copies[i].counts() && !isNeedless(&d.copies[i]))
	}
	for i := before - 1; i >= 0; i-- {
		if c := &d.copies[i]; (mayDrop || !c.counts()) && isNeedless(c) {
			c.end(cause.Accepted, nil)
			d.conn.countEnded(c)
			d.copies = slices.Delete(d.copies, i, i+1)
		} else if mayDrop {
			c.leaveOutServed(&history.served)
		}
	}
	history.complete = before > 0 && len(d.copies) == 0
}
