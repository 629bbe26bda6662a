// Package health decides whether a hop keeps up, and what follows for the copies that wait for it.
// A send queue stores only facts. [Of] computes a state from them, and [Judge] gives the verdict on
// one copy. Read Of first.
//
// The package is pure. Times are nanoseconds of the caller's clock.
package health
