// Package race tells a test whether it runs under the race detector. There code is about ten times
// as slow, and a sync.Pool discards some of what it is given.
package race
