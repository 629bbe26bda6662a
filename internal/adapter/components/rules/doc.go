// Package rules compiles the rules of components' routes, and finds the route that an event matches.
//
// Read first: CompileRule. A rule is a template over an environment's variables. It becomes routes
// of the table whose pattern is web:<environment>/<deployment>/<path> and whose predicate is the
// rule, and Finder looks events up there.
package rules
