// Package poll lets a test wait for what other goroutines or programs do. Read first: Eventually.
package poll
