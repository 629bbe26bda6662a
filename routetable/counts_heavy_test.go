//go:build heavy

package routetable

// These are the counts of "make interop".
const (
	linkLookupSeeds  = 20
	mirrorSeeds      = 6
	HotSets          = 30
	longPathTables   = 300
	fullChunkEdits   = 3000
	scopedLoads      = 300
	readerEdits      = 1000
	storedTableSeeds = 8
	excerptSeeds     = 24
	matcherSeeds     = 4
)
