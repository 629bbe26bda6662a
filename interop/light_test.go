//go:build !heavy

package interop

import (
	"math/rand/v2"
	"testing"
)

// How much is done where the tests are part of the whole suite.
const (
	changesUnderLoad  = 24
	messagesUnderLoad = 2_500
	requesters        = 200
	matrixBody        = 5 << 18 // many frames
	messagesPerLink   = 120     // more than a receiver's credit
	crashRounds       = 2
)

var perMillisecond = 2 // messages; 0: as many as go

// ranWithoutRace reports false, because the smaller counts leave time for the race detector.
func ranWithoutRace(*testing.T) bool { return false }

// faultCases: of each side and stage two cases, and a few deaths.
func faultCases(random *rand.Rand) []fault {
	cases := someFaults(random, func(h harm) bool { return h == isCut || h == isReset })
	cases = append(cases, someFaults(random, func(h harm) bool { return h == isStalled || h == isSwallowed })...)
	kills := someFaults(random, func(h harm) bool { return h == routerDies || h == nextDies })
	random.Shuffle(len(kills), func(i, j int) { kills[i], kills[j] = kills[j], kills[i] })
	return append(cases, kills[:4]...)
}

// someFaults chooses for each side and stage one case of each kind of harm in keep.
func someFaults(random *rand.Rand, keep func(harm) bool) (some []fault) {
	groups := map[string][]fault{}
	for _, f := range allFaults() {
		if keep(f.harm) {
			key := string(f.side) + f.stage.name
			groups[key] = append(groups[key], f)
		}
	}
	for _, key := range sortedKeys(groups) {
		some = append(some, groups[key][random.IntN(len(groups[key]))])
	}
	return some
}
