// Package logqueue writes log lines in the background, so that a log that nobody reads blocks no
// caller. Read [New] first.
package logqueue
