// Package detour remembers the clients whose messages go to their "to" address, and not to the target of
// their link. Read [Watch.Note] first. The data plane decides what a detour is. Its one lock is a leaf.
package detour
