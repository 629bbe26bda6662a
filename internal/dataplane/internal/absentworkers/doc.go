// Package absentworkers guards competing consumers against a subscriber, or a required route, that gets a copy of each
// message of their name. While they are away, that copy alone would accept their jobs. The router holds those only for a
// while, since a name that has moved to a broker looks the same. So an edit may not add such a route, and where a load or
// an attach has made that arrangement, it is a problem. Read [Watch.NoteChange] first. Its one lock is a leaf.
package absentworkers
