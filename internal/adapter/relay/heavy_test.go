//go:build heavy

package relay

// queueRounds is the count of "make interop".
const queueRounds = 150
