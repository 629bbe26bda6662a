package sim

import (
	"fmt"
	"slices"
	"strings"
)

// Shrink returns a smaller scenario for which fails still holds. It drops steps, then options, and halves
// the bursts, until none of these helps. It keeps a broker that a step names: without it the same rule
// may break for another reason.
func Shrink(sc Scenario, fails func(Scenario) bool) Scenario {
	// try replaces some steps, if the scenario still fails then.
	try := func(from, to int, steps ...Step) bool {
		smaller := slices.Concat(sc[:from], steps, sc[to:])
		ok := !slices.ContainsFunc(sc[from:to], smaller.missesBroker) && fails(smaller)
		if ok {
			sc = smaller
		}
		return ok
	}
	for before := ""; sc.String() != before; {
		before = sc.String()
		for size := max(len(sc)/4, 1); size > 0; size /= 2 {
			for end := len(sc); end >= size; end -= size {
				try(end-size, end)
			}
		}
		for i := range sc {
			for j := len(sc[i]) - 1; j > verbs[sc[i][0]].arity(); j-- {
				try(i, i+1, slices.Delete(slices.Clone(sc[i]), j, j+1))
			}
			if n := sc[i].number("n", 1); n > 2 {
				s := slices.Clone(sc[i])
				s[slices.Index(s, fmt.Sprint("n=", n))] = fmt.Sprint("n=", (n+1)/2)
				try(i, i+1, s)
			}
		}
	}
	return sc
}

// missesBroker reports whether a step starts a broker or a gateway that the scenario names and does not start.
func (sc Scenario) missesBroker(store Step) bool {
	if store[0] != "store" && store[0] != "broker" && store[0] != "gateway" {
		return false
	}
	isStart := func(s Step) bool { return s[0] == store[0] && s[1] == store[1] }
	words := strings.FieldsFunc(sc.String(), func(r rune) bool { return strings.ContainsRune(" \n/,=", r) })
	return slices.Contains(words, store[1]) && !slices.ContainsFunc(sc, isStart)
}
