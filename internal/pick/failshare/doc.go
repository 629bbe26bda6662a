// Package failshare finds what part of a route's recent copies has failed, and whether that is far
// more than for the other routes of its group.
//
// It compares the routes' counters with earlier readings, so a message costs nothing for it. Only a
// route that has failed lately has readings.
//
// Read [Look.Judge] first, and then [SumOf], which judges a route at all members of a cluster.
// The lock of a [Watch] is held while counters are read.
package failshare
