//go:build !race

package dataplane_test

// allocationsAllowed is what pools and sockets may cost, far below one for each message.
const allocationsAllowed = 0.5

// countedMessages are enough to spread the allocations of a start below allocationsAllowed.
const countedMessages = 10_000
