//go:build !heavy

package routetable

import "flag"

// These are the counts of "make test". counts_heavy_test.go has those of "make interop".
const (
	linkLookupSeeds  = 2
	mirrorSeeds      = 1
	HotSets          = 1
	longPathTables   = 50
	fullChunkEdits   = 1000
	scopedLoads      = 60
	readerEdits      = 300
	storedTableSeeds = 2
	excerptSeeds     = 6
	matcherSeeds     = 2
)

// Property tests draw new cases in each run, 100 by default. The command line overrides this.
func init() { flag.Set("rapid.checks", "40") }
