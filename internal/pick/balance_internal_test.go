package pick

import (
	"math/rand/v2"
	"testing"
)

// naiveHash weighs every member against the best so far.
func naiveHash(members []member, in *Input, key uint64) int {
	best := -1
	most := uint64(0)
	for i := range members {
		score := mix(key ^ members[i].seed)
		wins := best < 0 || score > most
		if best >= 0 && members[i].weight != members[best].weight {
			wins = members[i].weigh(score) > members[best].weigh(most)
		}
		if wins && in.usable(i) {
			best = i
			most = score
		}
	}
	return best
}

func TestAKeyGoesWhereANaiveSearchPutsIt(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 3))
		g := Group{members: make([]member, 2+rng.IntN(200))}
		isDown := make([]bool, len(g.members))
		for i := range g.members {
			g.members[i] = member{seed: rng.Uint64(), weight: 1 + rng.IntN(1+int(seed%5))}
			isDown[i] = rng.IntN(4) == 0
		}
		in := &Input{Up: func(i int) bool { return !isDown[i] }}
		for range 50 {
			key := rng.Uint64()
			if got, want := g.byHash(in, 0, len(g.members), key), naiveHash(g.members, in, key); got != want {
				t.Fatalf("seed %d: key %x goes to %d, want %d", seed, key, got, want)
			}
		}
	}
}
