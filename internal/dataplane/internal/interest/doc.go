// Package interest tracks what a router's receivers ask for, and announces it to the other members
// of its cluster. Each member has a [Feed] of the router's [Set]. Read [Feed.Next] first.
//
// The package is pure. The caller guards a set, with its groups and feeds, by one lock.
package interest
