package index

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// table is an Index with its Routes.
type table struct {
	Index
	entries map[uint32]Entry
	owner   persistent.Owner
}

func (t *table) Entry(slot uint32) Entry { return t.entries[slot] }

func (t *table) EachWild(f func(uint32, *pattern.Pattern)) {
	for slot, e := range t.entries {
		f(slot, e.Pattern)
	}
}

func (t *table) put(e Entry) {
	t.owner++
	t.entries[e.Slot] = e
	t.Add(e, t.owner)
	t.Refresh(t, t.owner)
}

func (t *table) drop(e Entry) {
	t.owner++
	delete(t.entries, e.Slot)
	t.Remove(e, t.owner)
	t.Refresh(t, t.owner)
}

// countFitting counts the candidates for addr that match it.
func (t *table) countFitting(addr string) int {
	var p Probes
	t.Find(&p, addr, Hash(addr))
	fitting := map[uint32]bool{}
	for _, slot := range p.Expand(&t.Index) {
		if t.entries[slot].Pattern.Match(addr) {
			fitting[slot] = true
		}
	}
	return len(fitting)
}

// TestManyOutlines fills a table with routes of more outlines than the index files routes under, and takes half of them out again.
func TestManyOutlines(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	words := []string{"a", "bb", "ccc", "north", "device-0001", "temperature-of-the-outer-wall"}
	segments := func(wild string) string {
		parts := make([]string, 3+rnd.IntN(8))
		for i := range parts {
			if parts[i] = words[rnd.IntN(len(words))]; wild != "" && rnd.IntN(3) == 0 {
				parts[i] = wild
			}
		}
		return strings.Join(parts, "/")
	}
	table, have := &table{entries: map[uint32]Entry{}}, map[string]Entry{}
	check := func() {
		t.Helper()
		if err := table.Check(slices.Collect(maps.Values(have))); err != nil {
			t.Fatal(err)
		}
		if n := len(table.outlines); n > maxOutlines {
			t.Fatalf("%d outlines", n)
		}
		for range 300 {
			addr := segments("")
			if rnd.IntN(2) == 0 {
				addr = pattern.TopicPrefix + addr
			}
			want := 0
			for _, e := range have {
				if e.Pattern.Match(addr) {
					want++
				}
			}
			if got := table.countFitting(addr); got != want {
				t.Fatalf("%q finds %d routes, want %d", addr, got, want)
			}
		}
	}
	for len(have) < 1500 {
		text := segments("%")
		switch rnd.IntN(4) {
		case 0:
			text = pattern.TopicPrefix + segments("*")
		case 1:
			text += "/*"
		}
		if have[text].Pattern == nil {
			p, err := pattern.Compile(text)
			if err != nil {
				t.Fatal(err)
			}
			have[text] = Entry{Slot: uint32(len(have)), Pattern: p}
			table.put(have[text])
		}
	}
	if n := len(table.outlines); n != maxOutlines {
		t.Errorf("%d outlines are too few to try this", n)
	}
	check()
	for text, e := range have {
		if rnd.IntN(2) == 0 {
			delete(have, text)
			table.drop(e)
		}
	}
	check()
}
