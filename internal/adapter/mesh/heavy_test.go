//go:build heavy

package mesh

// These are the counts of "make interop".
const (
	shapeChanges       = 8
	partitionRounds    = 3
	missedPublishes    = 3000
	largeAcrossRouters = 20 << 20 // above 16 MiB, so that it is streamed
)
