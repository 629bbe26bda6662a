// Package missedroute warns of the routes of a fan-out that lead to a name without a receiver. Messages
// either skip such a route, or wait for it. Read [Watch.NoteSkipped] first. Its one lock is a leaf.
//
// The warning stays for a minute after the last message that skipped the route, also if the receiver
// is back. Dead letters and the other systems' messages are not counted.
package missedroute
