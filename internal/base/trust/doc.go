// Package trust decides what the origin of a connection is worth before anybody has logged in:
// whether it is local, and whether its Host header may be the result of DNS rebinding.
//
// Read [Policy.Local] first.
package trust
