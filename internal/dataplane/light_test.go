//go:build !heavy

package dataplane_test

// These are the counts of "make test". heavy_test.go has those of "make interop".
const (
	matrixStep        = 47 // It has no divisor in common with the sides of the matrix.
	matrixBytes       = 4 << 20
	messagesToMany    = 30_000
	crossedStep       = 23
	returnRoutes      = 3000
	streamScripts     = 2
	shiftSeeds        = 3
	predictionSeeds   = 40
	releasedJobs      = 25
	vanishingMessages = 600
	floodedMessages   = 600 // more than a queue and the credit hold
)
