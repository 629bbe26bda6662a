//go:build !heavy

package mesh

// These are the counts of "make test". heavy_test.go has those of "make interop".
const (
	shapeChanges       = 3
	missedPublishes    = 1000
	largeAcrossRouters = 5 << 18 // more than a component may get
)
