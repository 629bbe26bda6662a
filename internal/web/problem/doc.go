// Package problem finds what is wrong with a router now, for its console, its health page and routectl status.
//
// Read [Finder.find] first. Each cause is reported as one problem, so fold.go removes the
// consequences of an outage from the list. hop.go judges a hop's health, and judge.go decides when
// another entity is a problem. split.go watches the survey for split addresses, and waiting.go
// watches for moves that no routectl is running. recent.go judges the counters of the last minute.
package problem
