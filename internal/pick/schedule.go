package pick

import (
	"math"
	"math/bits"
	"slices"
)

// maxSchedule bounds the turns that a schedule lists, and so its memory and the time to compute it.
const maxSchedule = 1024

// schedule is one round of a weighted tier, in which each member has exactly its share of the turns.
//
// A short round is listed in turns. In a long one, each member owns a range of places, and each turn
// moves on by stride places. stride and the length have no common divisor, so a round visits every
// place once.
type schedule struct {
	tier  []member
	turns []int32

	ends   []uint64 // the end of each member's range; the last is the length of the round
	stride uint64
}

func (c *Cursor) scheduleFor(tier []member) *schedule {
	s := c.schedule.Load()
	if s == nil || !slices.Equal(s.tier, tier) {
		s = newSchedule(tier)
		c.schedule.Store(s)
	}
	return s
}

func newSchedule(tier []member) *schedule {
	divisor := uint64(0)
	for _, m := range tier {
		divisor = gcd(divisor, uint64(m.weight))
	}
	s := &schedule{tier: tier, ends: make([]uint64, len(tier))}
	length := uint64(0)
	for i, m := range tier {
		length += uint64(m.weight) / divisor
		s.ends[i] = length
	}
	if length <= maxSchedule {
		s.turns = interleave(tier, int(divisor), int(length))
		return s
	}
	s.stride = Stride(length)
	return s
}

// Stride returns a step that visits all n places of a circle, and puts successive ones far apart.
func Stride[N int | uint64](n N) N {
	step := N(float64(n) / math.Phi) // The golden ratio spreads them most evenly.
	for gcd(uint64(step), uint64(n)) != 1 {
		step++
	}
	return step
}

// memberAt returns the member whose turn it is.
func (s *schedule) memberAt(turn uint32) int {
	if s.turns != nil {
		return int(s.turns[turn%uint32(len(s.turns))])
	}
	high, low := bits.Mul64(uint64(turn), s.stride)
	place := bits.Rem64(high, low, s.ends[len(s.ends)-1])
	i, _ := slices.BinarySearch(s.ends, place+1)
	return i
}

// interleave gives each member weight/divisor turns, as far apart as possible. This is smooth weighted
// round robin.
func interleave(tier []member, divisor, length int) []int32 {
	turns := make([]int32, length)
	due := make([]int, len(tier))
	for turn := range turns {
		best := 0
		for i := range due {
			due[i] += tier[i].weight
			if due[i] > due[best] {
				best = i
			}
		}
		due[best] -= length * divisor
		turns[turn] = int32(best)
	}
	return turns
}

func gcd(a, b uint64) uint64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
