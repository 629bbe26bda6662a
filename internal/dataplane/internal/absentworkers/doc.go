// Package absentworkers guards competing consumers against a required route that copies each message of
// their name. While they are away, that route alone accepts their jobs. The router holds those only
// for a while, since a name that has moved to a broker looks the same. So an edit may not make that arrangement, and
// where a load or an attach has made it, it is a problem. Read [Watch.NoteChange] first. Its one lock is
// a leaf.
package absentworkers
