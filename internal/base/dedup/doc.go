// Package dedup remembers the most recent keys in bounded memory, so that a message that arrives
// by two paths is handled once. Read [Window.Add] first.
package dedup
