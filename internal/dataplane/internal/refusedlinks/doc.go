// Package refusedlinks remembers the links that a node has refused in the last minute. It bounds their lines
// in the log, and finds the receivers that keep being refused. Read [Watch.Note] first.
package refusedlinks
