//go:build heavy

package dataplane_test

import "time"

// These are the counts of "make interop".
const (
	matrixStep        = 7 // Each combination of credit, frame, window and settlement then has one size.
	matrixBytes       = 8 << 20
	messagesToMany    = 100_000
	crossedStep       = 11
	simulatedStep     = 1
	returnRoutes      = 10_000
	streamScripts     = 8
	whimConnections   = 4
	shiftSeeds        = 20
	predictionSeeds   = 500
	releasedJobs      = 100
	vanishingMessages = 2000
	floodedMessages   = 1_500
)

// longWait stands for a wait without a limit. It also outlasts the 30 minutes of a return route.
const longWait = time.Hour
