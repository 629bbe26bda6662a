package dataplane

import (
	"math"

	"github.com/fingerpost/fingerpost/internal/pick"
)

// Competing consumers may be attached at several members, and a message should go to the one with
// the fewest unsettled copies. Members do not tell each other of each copy, so the load of another
// member's consumers is an estimate:
//
//	copies of each = this router's copies for them / their number + the copies of other members
//
// Each member shares its own messages evenly. So the other members are taken to have given every
// consumer about as much as they have given those here. Without that term, a member would count
// all copies of its own consumers but only a part of the others', and send nearly everything away.
//
// So a member does not see a backlog that another has built up at its own consumers, for example before
// the others attached. Those consumers then get less only because they settle later.
//
// Equally busy consumers take turns, since one that accepts a job on receipt always looks idle. With
// Options.PreferLocal, one at this router comes first, and only the others take turns.
//
// All this holds only for the balance least-busy. If an operator's route gives the group another
// balance, that chooses instead, and the consumers of one interest at a member count as one route.

const (
	// noCreditCopies is added to the copies of a consumer without credit. It is small, because a
	// consumer that asks for one message at a time is without credit most of the time.
	noCreditCopies = 32
	// lastResortCopies outweighs any backlog.
	lastResortCopies = 1 << 20
	// ranks is the load of one copy. The remainder of a load orders equally busy consumers.
	ranks = 256
)

// sharing is what a least-busy group needs to choose among consumers in a cluster.
type sharing struct {
	remote []*remoteInterest
	places []int       // the index of each of them among the group's targets
	sample []*receiver // up to pick.MaxSmall of the consumers here, if there are remote ones

	hasHub       bool // a target is the hub of this site, which comes after a consumer with credit
	hasOtherHops bool // a target is neither a consumer nor at a member
}

func newSharing(targets []planTarget) *sharing {
	s := &sharing{}
	for i := range targets {
		switch t := &targets[i]; {
		case t.member != nil:
			s.remote = append(s.remote, t.member.first)
			s.places = append(s.places, i)
		case t.consumer == nil:
			s.hasOtherHops = true
			s.hasHub = s.hasHub || t.isHub
		case len(s.sample) < pick.MaxSmall:
			s.sample = append(s.sample, t.consumer)
		}
	}
	if len(s.remote) == 0 {
		s.sample = nil
	}
	return s
}

// scale weighs the targets of a group for one message.
type scale struct {
	*sharing
	from        *conn // the connection on which the message has arrived
	fromMembers int   // the copies that a consumer elsewhere is taken to have from other members
	allowance   int   // how many more copies the consumers here may hold, because they keep up
	noCredit    int   // the copies that are added for a consumer without credit

	// prefersLocal puts the consumers here that have credit before all others. A pre-settled message
	// needs that too: no outcome shows that it waits at a slow consumer, and it could not move on.
	prefersLocal bool

	isEven bool // a consumer here does not come before an equally busy one elsewhere
}

func (s *sharing) scaleFor(d *delivery) scale {
	x := scale{sharing: s, from: d.conn, noCredit: noCreditCopies, prefersLocal: d.wantsNoOutcome() || s.hasHub}
	x.isEven = !x.prefersLocal && d.conn.node.cluster.sharesEvenly()
	if len(s.sample) == 0 || x.prefersLocal {
		return x
	}
	at := d.conn.clock()
	x.allowance = math.MaxInt
	for _, r := range s.sample {
		x.fromMembers += int(r.share.fromMembers.Load())
		x.allowance = min(x.allowance, r.allowance(at))
	}
	// An even share leaves some consumers one copy behind the others.
	x.fromMembers = max(x.fromMembers/len(s.sample)-1, 0)
	return x
}

// load returns the load by which a target is chosen. It is 0 only if no other comes before it. coming
// is the number of copies that batches will add to the target's send queue.
func (x *scale) load(t *planTarget, coming int) int {
	var copies, rank int
	hasCredit := true
	switch {
	case t.consumer != nil:
		copies = t.consumer.Busy() + coming
		isSendersSite := t.consumer.toSite() && t.consumer.conn == x.from // It has found no free worker there.
		hasCredit = int(t.consumer.spareCredit.Load()) > coming && !isSendersSite
	case t.member != nil:
		copies, hasCredit = x.estimate(t.member.first)
		rank = x.rankOf(t.member.first)
	default:
		copies = t.busy() + coming
		rank = ranks - 1
	}
	if !hasCredit {
		copies += x.noCredit
	}
	if x.prefersLocal && (t.consumer == nil || !hasCredit) {
		copies += lastResortCopies
	}
	return copies*ranks + rank
}

// rankOf orders an interest among equally busy consumers. One at this router has the rank 0.
func (x *scale) rankOf(in *remoteInterest) int {
	switch {
	case x.isEven:
		return 0
	case x.takesTurns():
		return ranks - 1 - int(in.passedOver.Load())
	}
	return ranks - 1
}

// sharesEvenly reports whether equally busy consumers take turns, at whichever member.
func (x *cluster) sharesEvenly() bool { return !x.node.options.PreferLocal }

// ownerOf is pick.Input.Owner. In one round each target has a turn, and then each interest has one for
// each of its further consumers.
func (s *sharing) ownerOf(turn uint32, lo, hi int) int {
	further := func(i int) int {
		if s.places[i] < lo || s.places[i] >= hi {
			return 0
		}
		return int(s.remote[i].consumers.Load()) - 1
	}
	round := hi - lo
	for i := range s.remote {
		round += further(i)
	}
	at := lo + int(uint64(turn)%uint64(round))
	for i, end := 0, hi; at >= hi && i < len(s.remote); i++ {
		end += further(i)
		if at < end {
			return s.places[i]
		}
	}
	return min(at, hi-1) // An interest may have shrunk since the round was counted.
}

// estimate returns the copies of the least busy of an interest's consumers, and whether it has credit.
// Credit is announced only at each tick, so a burst also has to fit into the consumers' windows.
func (x *scale) estimate(in *remoteInterest) (copies int, hasCredit bool) {
	consumers := int(in.consumers.Load())
	all := in.Busy() + x.fromMembers*consumers
	return all/consumers + x.allowance, in.hasCredit.Load() && all < int(in.window.Load())
}

// roughLoad is the load by which explain compares an interest with the copies of a consumer here.
func (in *remoteInterest) roughLoad() int {
	consumers := int(in.consumers.Load())
	if !in.hasCredit.Load() {
		return lastResortCopies + in.Busy()
	}
	if in.conn.node.cluster.sharesEvenly() {
		return in.Busy() / consumers
	}
	return in.Busy()/consumers + 1 // An idle consumer here comes first.
}

// chooseInCluster is Choose for a group that has a sharing. The batch may be nil.
func (d *delivery) chooseInCluster(p *plan, g *planGroup, b *batch, in pick.Input) int {
	x := g.sharing.scaleFor(d)
	in.Busy = func(i int) (int, bool) {
		t := &g.targets[i]
		return x.load(t, b.count(t)), p.isUp(t)
	}
	in.BusyPerCopy = ranks
	if x.isEven {
		in.Owner = g.sharing.ownerOf
	}
	i := g.rule.Choose(&in)
	if i >= 0 && g.targets[i].isPaused() { // It must not get what a consumer with credit could take.
		x.noCredit = lastResortCopies
		in.DryRun = true
		i = g.rule.Choose(&in)
	}
	if i >= 0 && g.targets[i].member != nil && !x.isEven && x.takesTurns() {
		g.sharing.takeTurn(g.targets[i].member.first)
	}
	return i
}

// isPaused reports whether a target's consumers have no credit, although they work on no copy.
func (t *planTarget) isPaused() bool {
	if t.member != nil {
		return !t.member.first.hasCredit.Load() && t.member.first.Busy() == 0
	}
	return t.consumer != nil && t.consumer.window() <= 0
}

// takesTurns reports whether equally busy interests get one turn for each of their consumers.
// Otherwise the group's rotation gives one to each target.
func (s *sharing) takesTurns() bool {
	return len(s.remote) > 1 && !s.hasOtherHops
}

// takeTurn notes that an interest was chosen. When each of its consumers has had a turn, it goes
// behind the others.
func (s *sharing) takeTurn(chosen *remoteInterest) {
	if chosen.turns.Add(1) < chosen.consumers.Load() {
		return
	}
	for _, in := range s.remote {
		in.passedOver.Store(min(in.passedOver.Load()+1, ranks-2))
	}
	chosen.turns.Store(0)
	chosen.passedOver.Store(0)
}

// isIdle reports whether a target would send a copy at once. Any goroutine may call it.
func (t *planTarget) isIdle() bool {
	if t.member != nil {
		return t.member.first.Present() && t.member.first.hasCredit.Load()
	}
	return t.queue != nil && t.queue.isIdle()
}

// mayHandBack reports whether the copy came from a member that may have other consumers for it, and that
// awaits its outcome.
func (c *Copy) mayHandBack() bool {
	mayHaveOthers := c.plan().hasCompetitors || c.plan().mayGetCompetitors
	return mayHaveOthers && !c.delivery.wantsNoOutcome()
}
