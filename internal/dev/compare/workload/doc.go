// Package workload describes the ordinary uses that "make compare" plays, and what it counts in them.
// Read [Generate] first.
//
// Senders send numbered jobs to one address, and workers handle them. A job is completed when a
// worker has succeeded, or, if the worker sends it on, when it has arrived there.
package workload
