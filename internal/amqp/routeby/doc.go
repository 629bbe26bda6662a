// Package routeby lists the values of a listener's routeBy, which chooses between a message's "to" and
// its link's target. Read [IsValid] first.
package routeby
