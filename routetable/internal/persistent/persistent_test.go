package persistent

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// checkVersions applies random edits to a structure and to a set of numbers. It then compares every
// earlier copy of the structure with the set as it was at that time.
func checkVersions[T any](t *testing.T, toggle func(x *T, n uint32, add bool, o Owner), list func(x *T) []uint32) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var current T
	var versions []T
	var want [][]uint32
	set := map[uint32]bool{}
	for owner := Owner(1); owner <= 20; owner++ {
		for range 500 {
			n := rnd.Uint32N(numbers)
			toggle(&current, n, !set[n], owner)
			if set[n] = !set[n]; !set[n] {
				delete(set, n)
			}
		}
		versions, want = append(versions, current), append(want, slices.Sorted(maps.Keys(set)))
	}
	for i := range versions {
		if got := list(&versions[i]); !slices.Equal(got, want[i]) {
			t.Fatalf("version %d differs: it has %d numbers, want %d", i, len(got), len(want[i]))
		}
	}
}

const numbers = 8000

func TestRefArrayKeepsEveryVersion(t *testing.T) {
	checkVersions(t, func(a *RefArray, n uint32, _ bool, o Owner) { *a.Edit(int(n), o) ^= 1 },
		func(a *RefArray) (all []uint32) {
			for i := range a.Len() {
				if *a.At(i) == 1 {
					all = append(all, uint32(i))
				}
			}
			return all
		})
}

func TestMultimapKeepsEveryVersion(t *testing.T) {
	const hashes = 300
	hash := func(n uint32) uint32 { return n % hashes * 2654435761 }
	checkVersions(t, func(m *Multimap, n uint32, add bool, o Owner) {
		if add && !m.Add(hash(n), n, o) {
			t.Fatalf("Add(%d) reports no change, want one", n)
		}
		if !add && !m.Remove(hash(n), n, o) {
			t.Fatalf("Remove(%d) reports no change, want one", n)
		}
	}, func(m *Multimap) (all []uint32) {
		for n := range uint32(hashes) {
			for _, word := range m.Get(hash(n)) {
				all = append(all, uint32(word))
			}
		}
		stored := 0
		for i := range m.buckets.count {
			words := m.buckets.At(i).words
			if stored += len(words); !slices.IsSorted(words) {
				t.Errorf("bucket %d is not sorted", i)
			}
		}
		if stored != m.Len() || stored != len(all) {
			t.Errorf("the buckets hold %d words, Len is %d, Get finds %d", stored, m.Len(), len(all))
		}
		slices.Sort(all)
		return all
	})
}

func TestOrderTreeKeepsEveryVersion(t *testing.T) {
	checkVersions(t, func(tree *OrderTree, n uint32, add bool, o Owner) {
		if key := (OrderKey{Order: int32(n / 100), Pos: int64(n % 100), Slot: n}); add {
			tree.Add(key, o)
		} else {
			tree.Remove(key, o)
		}
	}, func(tree *OrderTree) (all []uint32) {
		tree.Each(0, func(k OrderKey) bool {
			if got := tree.Rank(k); got != len(all) {
				t.Fatalf("the rank of %v is %d, want %d", k, got, len(all))
			}
			all = append(all, k.Slot)
			return true
		})
		return all
	})
}

func TestMultimapDefersChangesToALongBucket(t *testing.T) {
	const hash, slots = 7, 4 * longBucket
	random := rand.New(rand.NewPCG(1, 2))
	var m Multimap
	has := map[uint32]bool{}
	check := func(m *Multimap, want []uint32) {
		t.Helper()
		var got []uint32
		for _, w := range m.Get(hash) {
			got = append(got, uint32(w))
		}
		if !slices.Equal(got, want) || m.Count(hash) != len(want) || m.Len() != len(want) {
			t.Fatalf("Get gives %d slots, Count %d and Len %d, want %d", len(got), m.Count(hash), m.Len(), len(want))
		}
	}
	for o := Owner(1); o < 20; o++ {
		old, had := m, slices.Sorted(maps.Keys(has))
		for range 1 + random.IntN(slots) {
			slot := random.Uint32N(slots)
			if random.IntN(3) > 0 {
				if m.Add(hash, slot, o) == has[slot] {
					t.Fatalf("Add of %d reports the wrong result", slot)
				}
				has[slot] = true
			} else {
				if m.Remove(hash, slot, o) != has[slot] {
					t.Fatalf("Remove of %d reports the wrong result", slot)
				}
				delete(has, slot)
			}
			if m.Has(hash, slot) != has[slot] {
				t.Fatalf("Has of %d reports the wrong result", slot)
			}
			switch other, ok := m.Other(hash, slot); {
			case ok && (other == slot || !has[other]):
				t.Fatalf("Other than %d is %d, want another slot of the bucket", slot, other)
			case !ok && len(has) > 1:
				t.Fatalf("Other than %d finds nothing, want one of %d slots", slot, len(has))
			}
		}
		if len(had) >= longBucket && !slices.Equal(m.Bucket(hash), old.Bucket(hash)) {
			t.Fatal("a long bucket changed before Settle")
		}
		want := slices.Sorted(maps.Keys(has))
		check(&m, want)
		m.Settle(o)
		check(&m, want)
		check(&old, had)
	}
}

func TestSingleChangesToALongListRarelyCopyIt(t *testing.T) {
	const hash, slots, edits = 7, 20 * longBucket, 1000
	random := rand.New(rand.NewPCG(3, 4))
	var m Multimap
	var want []uint64
	for slot := range uint32(slots) {
		m.Add(hash, 2*slot, 1)
		want = append(want, hash<<32|uint64(2*slot))
	}
	m.Settle(1)
	copies := 0
	for o := Owner(2); o < edits; o++ {
		old, had := m, slices.Clone(want)
		slot := random.Uint32N(2 * slots)
		if i, has := slices.BinarySearch(want, hash<<32|uint64(slot)); has {
			m.Remove(hash, slot, o)
			want = slices.Delete(want, i, i+1)
		} else {
			m.Add(hash, slot, o)
			want = slices.Insert(want, i, hash<<32|uint64(slot))
		}
		m.Settle(o)
		if &m.Bucket(hash)[0] != &old.Bucket(hash)[0] {
			copies++
		}
		if !slices.Equal(m.Get(hash), want) || m.Count(hash) != len(want) || !slices.Equal(old.Get(hash), had) {
			t.Fatalf("after edit %d, the new version or the old one has the wrong slots", o)
		}
		if first, again := m.Get(hash), m.Get(hash); &first[0] != &again[0] {
			t.Fatal("each Get copies the slots")
		}
	}
	if copies > edits/20 {
		t.Errorf("%d edits copied the list %d times", edits, copies)
	}
}
