//go:build heavy

package routetable

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/routetable/internal/pattern"
)

// TestChurnReusesMemory edits a table for long: its chunks and slots do not grow with the number of edits.
func TestChurnReusesMemory(t *testing.T) {
	table := New()
	rnd := rand.New(rand.NewPCG(1, 2))
	live := map[int]bool{}
	for range 20_000 {
		i := rnd.IntN(2000)
		p := fmt.Sprintf("name-%d-%s", i, strings.Repeat("x", i%400))
		var err error
		if live[i] {
			_, err = table.DeletePattern(p)
		} else {
			_, err = table.Add(p, "h1", WithNote(strings.Repeat("n", i%300)))
		}
		live[i] = !live[i]
		if err != nil {
			t.Fatal(err)
		}
	}
	s := table.Snapshot()
	checkTable(t, s)
	if s.slots.Len() > 2000 {
		t.Errorf("%d slots for at most 2000 rows", s.slots.Len())
	}
	chunks := 0
	for _, c := range s.chunks {
		chunks += len(c.b)
	}
	if most := 2*table.arena.live + slack + 4*chunkBytes; chunks > most {
		t.Errorf("%d bytes of chunks, at most %d expected", chunks, most)
	}
	live2, dead := 0, 0
	for i := range table.arena.use {
		live2 += table.arena.use[i].end - table.arena.use[i].dead
		dead += table.arena.use[i].dead
	}
	counted := 0
	s.records(func(rec record) bool { counted += rec.size(); return true })
	if live2 != table.arena.live || dead != table.arena.dead || counted != table.arena.live {
		t.Errorf("the arena counts %d live and %d dead bytes, its chunks %d and %d, the rows %d", table.arena.live, table.arena.dead, live2, dead, counted)
	}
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
	table, have := New(), map[string]*pattern.Pattern{}
	do := must(t)
	check := func() {
		t.Helper()
		s := table.Snapshot()
		if n := len(s.index.outlines); n > maxOutlines {
			t.Fatalf("%d outlines", n)
		}
		for range 300 {
			addr := segments("")
			if rnd.IntN(2) == 0 {
				addr = pattern.TopicPrefix + addr
			}
			want := 0
			for _, p := range have {
				if p.Match(addr) {
					want++
				}
			}
			if got := len(s.LookupUncached(nil, addr, nil)); got != want {
				t.Fatalf("%q finds %d rows, want %d", addr, got, want)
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
		if have[text] == nil {
			p, err := pattern.Compile(text)
			if err != nil {
				t.Fatal(err)
			}
			have[text] = p
			do(table.Add(text, "h"))
		}
	}
	if n := len(table.Snapshot().index.outlines); n != maxOutlines {
		t.Errorf("%d outlines are too few to try this", n)
	}
	check()
	for text := range have {
		if rnd.IntN(2) == 0 {
			delete(have, text)
			do(table.DeletePattern(text))
		}
	}
	check()
}
