// Package seriesset decides which of many names have metric series of their own.
//
// Read first: Reassign in seriesset.go.
package seriesset
