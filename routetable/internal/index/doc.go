// Package index finds the routes whose pattern may fit an address. It knows a route only as an [Entry].
//
// Read [Index.Find] first. A [Batch] prepares many routes for an Index, and a [Sieve] does the same
// job for a few patterns.
package index
