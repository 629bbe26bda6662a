// Package absentworkers warns of competing consumers whose name also has a required route that copies each
// message. While they are away, that route alone accepts their jobs. The router cannot hold those, since a
// name that has moved to a broker looks the same. Read [Watch.NoteChange] first. Its one lock is a leaf.
package absentworkers
