//go:build !heavy

package routetable

// These are the counts of "make test". heavy_test.go has those of "make interop".
const (
	linkLookupSeeds = 6
	mirrorSeeds     = 2
	HotSets         = 3
	longPathTables  = 100
	fullChunkEdits  = 1000
)
