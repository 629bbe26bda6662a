//go:build race

package dataplane_test

// allocationsAllowed: under the race detector pools throw away a part of what they are given.
const allocationsAllowed = 3

// countedMessages are enough to spread the allocations of a start below allocationsAllowed.
const countedMessages = 4000
