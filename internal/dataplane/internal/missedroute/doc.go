// Package missedroute warns of the routes of a fan-out that lead to a name without a receiver. Messages
// either skip such a route, or wait for it. Read [Watch.NoteSkipped] first. Its one lock is a leaf.
package missedroute
