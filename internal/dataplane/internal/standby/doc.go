// Package standby checks that the next standby of each failover group in use can be reached.
//
// It has a [failover.Tracker] of its own, so its results never decide where a message goes: a standby
// that has just come up is used at once.
//
// Read [Watch.Follow] first. The package has no lock.
//
// A group is not in use until it has had a message, so loading a table dials nothing.
package standby
