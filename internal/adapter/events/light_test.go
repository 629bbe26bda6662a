//go:build !heavy

package events

// orderedEvents is the count of "make test". heavy_test.go has that of "make interop".
const orderedEvents = 700
