// Package standby checks that the next standby of each failover group in use can be reached.
//
// It has a [failover.Tracker] of its own, so its results never decide where a message goes: a standby
// that has just come up is used at once.
//
// Read [Watch.Follow] first. The package has no lock.
//
// A hop is checked once, however many groups name it, and not while the router is connected to it.
//
// A drained hop is passed over, and the route after it is checked. A group that has had no message
// since the router started is not checked, so loading a table dials nothing.
package standby
