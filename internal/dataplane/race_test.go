//go:build race

package dataplane_test

// allocationsAllowed is wide, because under the race detector pools throw away a random part of what they are given.
// That costs up to 4 allocations. "make test" counts without the detector.
const allocationsAllowed = 8

// countedMessages are enough to spread the allocations of a start below allocationsAllowed.
const countedMessages = 4000
