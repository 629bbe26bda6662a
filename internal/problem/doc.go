// Package problem holds the values that say what is wrong with a router, and the states of its hops, links,
// sources and members. Read [Problem] first. The package diagnosis finds problems, and admin serves them.
package problem
