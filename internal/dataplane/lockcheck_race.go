//go:build race

package dataplane

const checksLocks = true
