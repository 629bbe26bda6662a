package pick

import (
	"hash/fnv"
	"math"
)

// Each function here implements one value of the option balance. It returns the index of a usable
// member in the range [lo, hi), or -1 if there is none.

// leastBusy starts its search at another member each turn, so that equally busy members alternate.
func leastBusy(in *Input, lo, hi int, turn uint32) int {
	s := newSearch()
	start := in.owner(turn, lo, hi)
	if s.visit(in, start, hi) < 0 {
		s.visit(in, lo, start)
	}
	return s.best
}

func roundRobin(in *Input, lo, hi int, turn uint32) int {
	usable := uint32(0)
	for i := lo; i < hi; i++ {
		if in.usable(i) {
			usable++
		}
	}
	if usable == 0 {
		return -1
	}
	skip := (turn - 1) % usable
	if int(usable) == hi-lo {
		return lo + int(skip)
	}
	last := -1 // used if a member has gone down since the count
	for i := lo; i < hi; i++ {
		if in.usable(i) {
			if skip == 0 {
				return i
			}
			last = i
			skip--
		}
	}
	return last
}

// weighted picks the member that the schedule gives for this turn. If that member is not usable, or
// if the range is not the first tier, it draws a member pseudo-randomly in proportion to the
// weights.
func (g *Group) weighted(in *Input, lo, hi int, turn uint32) int {
	if lo == 0 {
		if i := g.schedule.memberAt(turn); in.usable(i) {
			return i
		}
	}
	total := 0
	for i := lo; i < hi; i++ {
		if in.usable(i) {
			total += g.members[i].weight
		}
	}
	if total == 0 {
		return -1
	}
	last := -1
	left := int(mix(uint64(turn)) % uint64(total))
	for i := lo; i < hi && left >= 0; i++ {
		if in.usable(i) {
			last = i
			left -= g.members[i].weight
		}
	}
	return last
}

// byHash is rendezvous hashing: when a member comes or goes, only its own keys move. Users rely on
// a key staying with its hop across releases, so the formula must not change.
func (g *Group) byHash(in *Input, lo, hi int, key uint64) int {
	best := -1
	most := uint64(0)
	tier := g.members[:hi]
	for i := lo; i < hi; i++ {
		if best >= 0 {
			i += firstHigher(tier[i:], key, most, tier[best].weight)
		}
		if i == hi {
			break
		}
		score := mix(key ^ tier[i].seed)
		wins := best < 0 || tier[i].weight == tier[best].weight || tier[i].weigh(score) > tier[best].weigh(most)
		if wins && in.usable(i) {
			best = i
			most = score
		}
	}
	return best
}

// firstHigher returns the index of the first member that has a higher score or a higher weight than the
// given ones, or len(members). No other member can win. The loop makes no call, and so stays in registers.
func firstHigher(members []member, key, score uint64, weight int) int {
	for i := range members {
		if m := &members[i]; mix(key^m.seed) > score || m.weight > weight {
			return i
		}
	}
	return len(members)
}

// weigh returns ln(u)/weight, where u is the score as a fraction. A member has the greatest such
// value for a share of the keys that is in proportion to its weight.
func (m *member) weigh(score uint64) float64 {
	return math.Log(float64(score)/(1<<64)) / float64(m.weight)
}

func hashText(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	return h.Sum64()
}

// mix is the finalizer of MurmurHash3.
func mix(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}
