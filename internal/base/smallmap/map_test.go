package smallmap

import (
	"maps"
	"math/rand/v2"
	"testing"
)

func TestItBehavesLikeAGoMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var m Map[int, int]
	model := map[int]int{}
	for step := 1; step < 5000; step++ {
		switch key := random.IntN(3); random.IntN(8) {
		case 0, 1, 2:
			m.Put(key, step)
			model[key] = step
		case 3, 4, 5:
			m.Delete(key)
			delete(model, key)
		case 6:
			for k := range m.All {
				if _, there := model[k]; !there {
					t.Fatalf("step %d: the loop yields %d, which was deleted", step, k)
				}
				m.Delete(key)
				delete(model, key)
			}
		case 7:
			m.Clear()
			clear(model)
		}
		if got := maps.Collect(m.All); !maps.Equal(got, model) || m.Len() != len(model) || m.Get(0) != model[0] {
			t.Fatalf("step %d: got %v of length %d, want %v", step, got, m.Len(), model)
		}
	}
}

func TestOneEntryTakesNoAllocation(t *testing.T) {
	var m Map[string, int]
	if n := testing.AllocsPerRun(10, func() { m.Clear(); m.Put("a", 1) }); n != 0 {
		t.Errorf("got %v allocations", n)
	}
}
