// Package failshare finds what part of a route's recent copies has failed, and whether that is far
// more than for the other routes of its group.
//
// It compares the routes' counters with earlier readings, so a message costs nothing for it. Only a
// route that has failed lately has readings.
//
// Read [Look.Judge] first, and then [SumOf], which judges a route at all members of a cluster.
// The lock of a [Watch] is held while counters are read.
//
// A route whose last receiver has left is still compared for 5 to 10 s after a failure, since a
// worker that keeps crashing is often away. A route and its group are judged over the same time.
//
// Recent copies are those of the last few seconds. The time stretches until it covers 100 to 200
// copies on each side, up to an hour.
package failshare
