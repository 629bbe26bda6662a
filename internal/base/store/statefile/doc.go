// Package statefile names, reads and replaces the small files of a state directory.
package statefile
