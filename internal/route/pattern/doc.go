// Package pattern compiles and matches the patterns of routes, in three dialects: Qpid Messenger's,
// Rembus topics, and globs.
//
// Read Compile first. A compiled pattern is a set of literal addresses and of wildcard forms. wild.go
// matches the forms that have only stars, glob.go the others, and neither takes exponential time.
// analyze.go answers what the index and the linter ask about a pattern.
package pattern
