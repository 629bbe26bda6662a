// Package problem finds what is wrong with a router now, for its console, its health page and routectl status.
//
// Read [Finder.find] first. One cause makes one problem: fold.go takes the consequences of an outage
// out of the list. hop.go judges a hop's health, judge.go says when another entity is a problem,
// split.go watches the survey, and waiting.go the moves that no routectl steers.
package problem
