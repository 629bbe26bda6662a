// Package wake has the ways in which a background goroutine waits for its work. Read [Signal] first.
package wake
