// Package memory keeps the messages of all protocols within one memory limit. Read [Budget] first.
//
// The package only counts and advises. Each protocol decides what it does when the budget is tight.
// Replay windows shrink once 3/8 of the budget is used. The node gives less credit from 1/2, pauses
// sessions from 3/4, and closes links that cannot finish a message from 13/16. The send queues of
// the other systems overflow from 7/8.
//
// Its locks are leaves.
package memory
