package dataplane

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestPilesAgainstAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var x buckets[int]
		hashes := rapid.IntRange(1, 200).Draw(t, "different hashes")
		for range 3 {
			var order []int
			want := map[int][]*Copy{}
			for _, key := range rapid.SliceOfN(rapid.IntRange(0, 99), 0, 300).Draw(t, "keys") {
				if want[key] == nil {
					order = append(order, key)
				}
				c := new(Copy)
				want[key] = append(want[key], c)
				x.add(key, ^uint32(key%hashes), c)
			}
			if !slices.EqualFunc(x.all, order, func(p bucket[int], key int) bool { return p.key == key && slices.Equal(p.copies, want[key]) }) {
				t.Fatalf("got piles %v, want %v in the order %v", x.all, want, order)
			}
			x.reset()
		}
	})
}
