// Package downroute warns of configured routes that are down while messages come for them. A sender
// may not notice that, because the other routes of its name accept its messages. Read [Watch.Follow]
// first. Its one lock is a leaf.
//
// There is no warning for an optional route, or for an alias while its address has receivers of its
// own. A drained route is an error once copies time out.
package downroute
