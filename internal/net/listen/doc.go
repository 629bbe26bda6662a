// Package listen has helpers for listeners: Limit bounds the number of connections, and CloseUnused
// keeps unused connections from delaying the shutdown of an HTTP server. Read first: Limit.
package listen
