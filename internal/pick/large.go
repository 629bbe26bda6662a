package pick

// MaxSmall is the largest number of members that a choice asks one by one.
const MaxSmall = 32

// NoCreditLoad is the least load that Input.Busy reports, in a watching group, for a consumer that
// has no credit.
const NoCreditLoad = 1 << 24

// extraSamples is how many members are drawn, when none is idle, as rivals of the one whose turn it
// is. The best of a few random members is nearly as good as the best of all.
const extraSamples = 2

// leastBusyOfMany is leastBusy for a watching group. It takes the next idle member. If there is none,
// it takes the least busy of a few members that have credit, or else of a few that have had credit.
func (g *Group) leastBusyOfMany(in *Input, lo, hi int, turn uint32) int {
	best := -1
	least := 0
	level := Idle
	// ask reports whether a search may end at a member. The signal of a consumer does not yet show
	// the copies that the caller has just chosen it for, and these may have used up its credit.
	ask := func(i int) bool {
		busy, up := in.Busy(i)
		if !up || in.Tried.Has(i) {
			return false
		}
		if best < 0 || busy < least {
			best = i
			least = busy
		}
		if g.spans[i].board == g.unwatched {
			return busy <= 0
		}
		return busy < NoCreditLoad || level == HadCredit
	}
	n := uint32(hi - lo)
	start := lo + int(turn%n)
	for ; level < Unready; level++ {
		next := g.FindReady(level, start, ask)
		if next < 0 || (level == Idle && least > 0) {
			continue
		}
		g.skipTurns(in, (next-start+hi-lo)%(hi-lo))
		for k := uint64(0); k < extraSamples && least > 0; k++ {
			g.FindReady(level, lo+int(uint32(mix(uint64(turn)<<8|k))%n), ask)
		}
		return best
	}
	return leastBusy(in, lo, hi, turn)
}

// roundRobinOfMany is roundRobin without a count of the usable members.
func (g *Group) roundRobinOfMany(in *Input, lo, hi int, turn uint32) int {
	for skipped := range hi - lo {
		if i := lo + int((turn-1+uint32(skipped))%uint32(hi-lo)); in.usable(i) {
			g.skipTurns(in, skipped)
			return i
		}
	}
	return -1
}

// skipTurns uses up the turns of the members that a search has passed over. Otherwise the member
// after them would get all those turns.
func (g *Group) skipTurns(in *Input, turns int) {
	if turns > 0 && !in.DryRun {
		g.cursor.turn.Add(uint32(turns))
	}
}
