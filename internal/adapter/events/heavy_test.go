//go:build heavy

package events

// orderedEvents is the count of "make interop".
const orderedEvents = 3334
