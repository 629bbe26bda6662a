// Package missedroute warns of the routes of a fan-out that lead to a name without a receiver. Messages
// either skip such a route, or wait for it. Read [Watch.NoteSkipped] first. Its one lock is a leaf.
//
// The warning of a skipped route does not end early when the receiver is back. The dead letters that
// this router makes are not counted, and neither are the messages of adapters.
package missedroute
