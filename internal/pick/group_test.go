package pick_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/pick"
	routepredicate "github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable"
)

// member is a route of a test's group, and the state of its hop.
type member struct {
	host                string
	order, weight, busy int
	down                bool
}

// ruleOf builds the rule of a group. The members must be sorted by order.
func ruleOf(t testing.TB, p routetable.Pick, b routetable.Balance, members []member, cursor *pick.Cursor) (pick.Group, *pick.Input) {
	t.Helper()
	g := routetable.Group{Pick: p, Balance: b, HashKey: "key"}
	for _, m := range members {
		hop, err := routetable.ParseHop("amqp://" + m.host)
		if err != nil {
			t.Fatal(err)
		}
		g.Matches = append(g.Matches, routetable.Match{Hop: hop, Route: &routetable.Route{Order: m.order, Weight: m.weight}})
	}
	return pick.New(&g, g.Matches, cursor), &pick.Input{
		Up:       func(i int) bool { return !members[i].down },
		Busy:     func(i int) (int, bool) { return members[i].busy, !members[i].down },
		Property: keyed("k"),
	}
}

func keyed(value string) func(string) (string, bool) {
	return func(name string) (string, bool) { return value, name == "key" }
}

var balances = []routetable.Balance{routetable.LeastBusy, routetable.RoundRobin, routetable.Weighted, routetable.Hash}

// eligible is the naive model: the members that may get a message.
func eligible(p routetable.Pick, members []member, tried pick.Tried) (all []int) {
	for i, m := range members {
		if m.down || tried.Has(i) {
			continue
		}
		if len(all) == 0 || p == routetable.PickAny && m.order == members[all[0]].order {
			all = append(all, i)
		}
	}
	return all
}

func TestChooseAgreesWithANaiveModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(600) {
		rng := rand.New(rand.NewPCG(seed, 1))
		members := make([]member, 1+rng.IntN(6))
		var tried pick.Tried
		for i := range members {
			members[i] = member{fmt.Sprint("h", i), rng.IntN(3) / 2, rng.IntN(5), rng.IntN(3), rng.IntN(4) == 0}
			if rng.IntN(8) == 0 {
				tried = tried.With(int32(i))
			}
		}
		slices.SortStableFunc(members, func(a, b member) int { return a.order - b.order })
		p, balance := routetable.PickAny, balances[seed%4]
		if seed%5 == 0 {
			p = routetable.PickFirst
		}
		if problem := checkGroup(t, p, balance, members, tried); problem != "" {
			t.Fatalf("seed %d: pick %s, balance %s, %+v, tried %+v: %s", seed, p, balance, members, tried, problem)
		}
	}
}

func checkGroup(t *testing.T, p routetable.Pick, balance routetable.Balance, members []member, tried pick.Tried) (problem string) {
	rule, in := ruleOf(t, p, balance, members, new(pick.Cursor))
	in.Tried = tried
	may := eligible(p, members, tried)
	if len(may) == 0 {
		if got := rule.Choose(in); tried.IsEmpty() && got != 0 || !tried.IsEmpty() && got != -1 {
			return fmt.Sprint("with nobody up it chose ", got)
		}
		return ""
	}
	if lo, hi := rule.ActiveTier(in.Up); tried.IsEmpty() && (lo > may[0] || hi <= may[len(may)-1] || members[lo].order != members[hi-1].order) {
		return fmt.Sprint("the active tier is ", lo, hi)
	}
	share, total := map[int]int{}, 0 // the model's share of each member
	for _, i := range may {
		switch share[i] = 1; {
		case p == routetable.PickFirst:
		case balance == routetable.Weighted, balance == routetable.Hash:
			share[i] = max(members[i].weight, 1)
		case balance == routetable.LeastBusy && slices.ContainsFunc(may, func(j int) bool { return members[j].busy < members[i].busy }):
			share[i] = 0
		}
		total += share[i]
	}
	const rounds = 120
	got := map[int]int{}
	for n := range rounds * total {
		in.Property, in.DryRun = keyed(fmt.Sprint(n)), true
		predicted := rule.Choose(in)
		in.DryRun = false
		i := rule.Choose(in)
		if share[i] == 0 || i != predicted {
			return fmt.Sprintf("message %d went to %d after a dry run to %d; the shares are %v", n, i, predicted, share)
		}
		got[i]++
	}
	whole := may[0] == 0 && !slices.ContainsFunc(members, func(m member) bool { return m.down }) && tried.IsEmpty()
	for i, parts := range share {
		want := rounds * parts
		slack := want / 3 // for what is hashed or drawn
		switch {
		case balance == routetable.RoundRobin, balance == routetable.Weighted && whole:
			slack = 0
		case balance == routetable.LeastBusy:
			slack = rounds * total // Equals take turns, but not in equal numbers.
		}
		if got[i] < want-slack || got[i] > want+slack || want > 0 && got[i] == 0 {
			return fmt.Sprintf("got %v, want the shares %v", got, share)
		}
	}
	return ""
}

// The expected hops are those that the router of release 0.1.0 chose.
func TestTheHashMappingIsThatOfTheRelease(t *testing.T) {
	members := []member{{host: "127.0.0.1:17001"}, {host: "127.0.0.1:17002"}, {host: "127.0.0.1:17003"}}
	rule, in := ruleOf(t, routetable.PickAny, routetable.Hash, members, nil)
	var got strings.Builder
	for n := range 24 {
		in.Property = keyed(fmt.Sprint("k", n))
		fmt.Fprint(&got, rule.Choose(in)+1)
	}
	if want := "111113232313323111232331"; got.String() != want {
		t.Errorf("got %s, want %s", &got, want)
	}
}

func TestAMemberThatGoesDownMovesOnlyItsOwnKeys(t *testing.T) {
	members := []member{{host: "a"}, {host: "b"}, {host: "c"}, {host: "d"}}
	rule, in := ruleOf(t, routetable.PickAny, routetable.Hash, members, nil)
	for n := range 400 {
		in.Property, members[1].down = keyed(fmt.Sprint(n)), false
		before := rule.Choose(in)
		members[1].down = true
		if after := rule.Choose(in); after == 1 || before != 1 && after != before {
			t.Fatalf("key %d moved from %d to %d", n, before, after)
		}
	}
}

func TestNewWeightsTakeEffectOnAnOldCursor(t *testing.T) {
	cursor := new(pick.Cursor)
	for _, weights := range [][2]int{{1, 9}, {3, 1}, {100_000, 300_000}} {
		rule, in := ruleOf(t, routetable.PickAny, routetable.Weighted, []member{{host: "a", weight: weights[0]}, {host: "b", weight: weights[1]}}, cursor)
		var got [2]int
		for range 20 {
			got[rule.Choose(in)]++
		}
		if got[0]*weights[1] != got[1]*weights[0] {
			t.Errorf("weights %v gave %v", weights, got)
		}
	}
}

func TestChooseDoesNotAllocate(t *testing.T) {
	members := []member{{host: "a", weight: 2}, {host: "b", down: true}, {host: "c", busy: 1}}
	for _, balance := range balances {
		rule, in := ruleOf(t, routetable.PickAny, balance, members, new(pick.Cursor))
		if n := testing.AllocsPerRun(100, func() { rule.Choose(in) }); n != 0 {
			t.Errorf("%s: %v allocations", balance, n)
		}
	}
}

func TestEveryMemberOfALargeGroupIsTriedOnce(t *testing.T) {
	members := make([]member, 200)
	for i := range members {
		members[i].host = fmt.Sprint("h", i)
	}
	for _, balance := range balances {
		rule, in := ruleOf(t, routetable.PickAny, balance, members, new(pick.Cursor))
		chosen := map[int]bool{}
		for range members {
			i := rule.Choose(in)
			if i < 0 || chosen[i] {
				t.Fatalf("%s: after %d refusals it chose %d", balance, len(chosen), i)
			}
			before := in.Tried
			chosen[i], in.Tried = true, before.With(int32(i))
			if before.Has(i) || in.Tried.IsEmpty() {
				t.Fatalf("%s: With(%d) changed its receiver, or returned an empty set", balance, i)
			}
		}
		if i := rule.Choose(in); i != -1 {
			t.Errorf("%s: after all refused it chose %d", balance, i)
		}
	}
}

func TestTriedDoesNotAllocateForASmallGroup(t *testing.T) {
	var tried pick.Tried
	if n := testing.AllocsPerRun(10, func() {
		for i := range int32(64) {
			tried = tried.With(i)
		}
	}); n != 0 || !tried.Has(63) || tried.Has(64) {
		t.Errorf("got %+v with %v allocations", tried, n)
	}
}

func TestRaisingAWeightMovesKeysOnlyToItsRoute(t *testing.T) {
	choose := func(stable, canary, key int) int {
		rule, in := ruleOf(t, routetable.PickAny, routetable.Hash, []member{{host: "a", weight: stable}, {host: "b", weight: canary}}, nil)
		in.Property = keyed(fmt.Sprint(key))
		return rule.Choose(in)
	}
	for key := range 500 {
		choices := []int{choose(99, 1, key), choose(90, 10, key), choose(50, 50, key), choose(49, 51, key), choose(10, 90, key)}
		if !slices.IsSorted(choices) || choices[2] != choose(0, 0, key) {
			t.Fatalf("key %d goes to %v, and without weights to %d", key, choices, choose(0, 0, key))
		}
	}
}

// shardsOf returns the shard of each of 40 keys, for a message to an address.
func shardsOf(t *testing.T, newRule func(*routetable.Group, []routetable.Match, *pick.Cursor) pick.Group, template, address string, weight int, hashKey string) (shards []int) {
	table := routetable.New()
	for i, host := range []string{"a", "b", "c"} {
		_, err := table.Add("o/*", fmt.Sprintf(template, host), routetable.WithPick(routetable.PickAny),
			routetable.WithBalance(routetable.Hash), routetable.WithHashKey(hashKey), routetable.WithWeight(i*weight))
		if err != nil {
			t.Fatal(err)
		}
	}
	g := table.Lookup(address)[0]
	rule := newRule(&g, g.Matches, nil)
	for key := range 40 {
		property := routepredicate.PropertiesOf(map[string]any{"group-id": fmt.Sprint(key), "group-sequence": uint32(key)})
		shards = append(shards, rule.Choose(&pick.Input{Up: func(int) bool { return true }, Property: property}))
	}
	return shards
}

func TestTheKeyAloneChoosesTheRouteOfAMessage(t *testing.T) {
	want := shardsOf(t, pick.New, "amqp://%s/$1", "o/created", 0, "")
	if slices.Min(want) != 0 || slices.Max(want) != 2 {
		t.Errorf("the keys do not spread: %v", want)
	}
	for _, hashKey := range []string{"group-id", "JMSXGroupID", "JMSXGroupSeq"} {
		if got := shardsOf(t, pick.New, "amqp://ann:secret@%s:5672/$1", "o/paid", 0, hashKey); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", hashKey, got, want)
		}
	}
}

func TestLinksAreHashedByTheirExpandedAddressWithoutWeights(t *testing.T) {
	want := shardsOf(t, pick.New, "amqp://%s/paid", "o/paid", 0, "")
	if got := shardsOf(t, pick.NewForLinks, "amqp://%s/$1", "o/paid", 9, ""); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
