// Package persistent holds the copy-on-write structures that a snapshot of the table consists of:
// an array, a hash multimap and an ordered tree. "Persistent" is meant as in functional
// programming; nothing here touches a disk.
//
// A copy of a value is a snapshot, and the zero value is empty. Every write takes an Owner and
// copies the pages on its path that the owner has not copied yet. Readers of older copies therefore
// need no lock. Read Array.Edit first.
package persistent
