//go:build !heavy

package dataplane_test

import "time"

// These are the counts of "make test". heavy_test.go has those of "make interop".
const (
	matrixStep        = 47 // It has no divisor in common with the sides of the matrix.
	matrixBytes       = 4 << 20
	messagesToMany    = 30_000
	crossedStep       = 47
	simulatedStep     = 7
	returnRoutes      = 3000
	streamScripts     = 2
	shiftSeeds        = 3
	predictionSeeds   = 15
	releasedJobs      = 25
	vanishingMessages = 600
	floodedMessages   = 600 // more than a queue and the credit hold
)

// longWait stands for a wait without a limit. It outlasts the five minutes for which a hung worker is awaited.
const longWait = 6 * time.Minute
