// Package shownurl names a configured URL in logs, errors and views.
//
// Read first: Of in shownurl.go.
package shownurl
