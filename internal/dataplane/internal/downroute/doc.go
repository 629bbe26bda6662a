// Package downroute warns of configured routes that are down while messages come for them. A sender
// may not notice that, because the other routes of its name accept its messages. Read [Watch.Follow]
// first. Its one lock is a leaf.
//
// There is no warning for an optional route, or for a standby behind a route that is up.
// Nor is there one for a route to a topic: or event: name without subscribers, or for an alias while
// its address has receivers of its own. A route whose messages still wait for it within their timeout
// gets none either, unless it holds up a fan-out. A drained route is an error once copies time out.
package downroute
