// Package downroute warns of configured routes that are down while messages come for them. A sender
// may not notice that, because the other routes of its name accept its messages. Read [Watch.Follow]
// first. Its one lock is a leaf.
package downroute
