package engine

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// A window knows what a map and slices know, whatever order deliveries end in: those of a range, and those of each link in order.
func TestWindow(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 1))
		var w window[uint32]
		chains, want := make([]chain, 3), make([][]uint32, 3)
		next := uint32(1<<32 - 3000) // ids wrap
		for range 20_000 {
			c := r.IntN(len(chains))
			if n := len(want[c]); n == 0 || r.IntN(100) < 52 {
				id := next
				next++
				w.add(id, &id, &chains[c])
				want[c] = append(want[c], id)
			} else if i := r.IntN(n); i >= int(seed) || r.IntN(10) == 0 { // some stay for long
				w.remove(want[c][i], &chains[c])
				want[c] = slices.Delete(want[c], i, i+1)
			}
		}
		all := 0
		for c := range chains {
			var got []uint32
			w.of(&chains[c], func(v *uint32) { got = append(got, *v) })
			if !slices.Equal(got, want[c]) || int(chains[c].count) != len(got) {
				t.Fatalf("seed %d: link %d has %d deliveries %v, want %d", seed, c, chains[c].count, got, len(want[c]))
			}
			all += len(got)
		}
		inThrees := 0
		for id := next - 21_000; id != next; id += 3 {
			w.each(id, id+2, func(uint32, *uint32) { inThrees++ })
		}
		if inThrees != all {
			t.Errorf("seed %d: short ranges have %d deliveries, want %d", seed, inThrees, all)
		}
		seen := 0
		w.each(next-20_000, next-1, func(id uint32, v *uint32) {
			seen++
			if id != *v {
				t.Fatalf("seed %d: %d is under id %d", seed, *v, id)
			}
		})
		if seen != all {
			t.Errorf("seed %d: a range of all has %d deliveries, want %d", seed, seen, all)
		}
	}
}

func TestAWindowShrinksAndKeepsWhatIsUnsettled(t *testing.T) {
	var w window[uint32]
	var c chain
	for id := range uint32(1000) {
		w.add(id, &id, &c)
	}
	for id := range uint32(1000) {
		if id != 990 && id != 995 {
			w.remove(id, &c)
		}
	}
	w.shrink()
	w.add(1000, new(uint32(1000)), &c)
	var got []uint32
	w.of(&c, func(v *uint32) { got = append(got, *v) })
	if !slices.Equal(got, []uint32{990, 995, 1000}) || len(w.ring) != smallRing {
		t.Errorf("the window has %v, and a ring of %d", got, len(w.ring))
	}
}
