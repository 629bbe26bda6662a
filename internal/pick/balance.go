package pick

import (
	"hash/fnv"
	"math"
	"slices"
)

// Each function here implements one value of the option balance. It returns the index of a usable
// member in the range [lo, hi), or -1 if there is none.

// leastBusy starts its search at another member each turn, so that equally busy members alternate.
func leastBusy(in *Input, lo, hi int, turn uint32) int {
	best := -1
	least := 0
	i := lo + int(turn%uint32(hi-lo))
	for range hi - lo {
		if !in.Tried.Has(i) {
			if busy, up := in.Busy(i); up && busy <= 0 {
				return i
			} else if up && (best < 0 || busy < least) {
				best = i
				least = busy
			}
		}
		i++
		if i == hi {
			i = lo
		}
	}
	return best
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
		if i := int(g.schedule[turn%uint32(len(g.schedule))]); in.usable(i) {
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
	for i := lo; i < hi; i++ {
		score := mix(key ^ g.members[i].seed)
		wins := best < 0 || score > most
		if best >= 0 && g.members[i].weight != g.members[best].weight {
			wins = g.members[i].weigh(score) > g.members[best].weigh(most)
		}
		if wins && in.usable(i) {
			best = i
			most = score
		}
	}
	return best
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

// maxSchedule bounds the memory of a schedule. Weights that add up to more are scaled down.
const maxSchedule = 1024

// schedule is one round of a weighted tier.
type schedule struct {
	tier  []member
	turns []int32
}

func (c *Cursor) scheduleFor(tier []member) []int32 {
	s := c.schedule.Load()
	if s == nil || !slices.Equal(s.tier, tier) {
		s = &schedule{tier, interleave(tier)}
		c.schedule.Store(s)
	}
	return s.turns
}

// interleave gives each member turns in proportion to its weight, as far apart as possible. This is
// smooth weighted round robin.
func interleave(tier []member) []int32 {
	sum := 0
	gcd := 0
	for _, m := range tier {
		sum += m.weight
		for a := m.weight; a != 0; {
			gcd, a = a, gcd%a
		}
	}
	sum /= gcd
	weights := make([]int, len(tier))
	length := 0
	for i, m := range tier {
		weights[i] = m.weight / gcd
		if sum > maxSchedule {
			weights[i] = max(1, weights[i]*maxSchedule/sum)
		}
		length += weights[i]
	}
	turns := make([]int32, length)
	due := make([]int, len(tier))
	for turn := range turns {
		best := 0
		for i := range due {
			due[i] += weights[i]
			if due[i] > due[best] {
				best = i
			}
		}
		due[best] -= length
		turns[turn] = int32(best)
	}
	return turns
}
