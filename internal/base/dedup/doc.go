// Package dedup finds repeats. [Window] remembers the most recent keys in bounded memory, so that a
// message that arrives by two paths is handled once. Read [Window.Add] first. [By] does it for a list.
package dedup
