//go:build race

package forwarder

const checksLocks = true
