package pick

// MaxSmall is the largest number of members that a choice asks one by one.
const MaxSmall = 32

// leastBusyOfMany is leastBusy for a watching group. It takes the next idle member. If there is none,
// it takes the least busy of the next MaxSmall consumers that have ever given credit, and of all
// members without a signal.
//
// Credit decides only between equals. Otherwise one consumer with a large prefetch would take a whole
// backlog away from others that ask for one message at a time.
func (g *Group) leastBusyOfMany(in *Input, lo, hi int, turn uint32) int {
	start := in.owner(turn, lo, hi)
	best := -1
	least := 0
	ask := func(i int) (busy int, isUsable bool) {
		busy, up := in.Busy(i)
		isUsable = up && !in.Tried.Has(i)
		if isUsable && (best < 0 || busy < least) {
			best = i
			least = busy
		}
		return busy, isUsable
	}
	// search asks members that signal a readiness, until one is idle or most consumers were asked. It
	// returns the last, or -1. A signal does not show the copies that the caller has just chosen.
	search := func(r Readiness, most int) int {
		return g.FindReady(r, start, func(i int) bool {
			busy, isUsable := ask(i)
			if !isUsable {
				return false
			}
			if g.spans[i].board != g.unwatched {
				most--
			}
			return busy <= 0 || most == 0
		})
	}
	last := search(Idle, MaxSmall)
	if best < 0 || least > 0 {
		search(HasCredit, 1)
		last = search(HadCredit, MaxSmall)
		for _, i := range g.signalless { // One of these may stand for many consumers.
			if lo <= i && i < hi {
				ask(i)
			}
		}
	}
	if best < 0 {
		return leastBusy(in, lo, hi, turn)
	}
	if last >= 0 {
		g.skipTurns(in, (last-start+hi-lo)%(hi-lo))
	}
	return best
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
