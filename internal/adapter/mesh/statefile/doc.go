// Package statefile names, reads and replaces the small files that the mesh stores per component.
package statefile
