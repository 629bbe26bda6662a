//go:build !race

package forwarder

const checksLocks = false
