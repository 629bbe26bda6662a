// Package predicate compiles and evaluates the columns when and selector of a route: conditions on
// the properties of a message.
//
// Read CompileBoth first. Each language has a parser (when.go, selector.go) that makes the same kind
// of tree. The tree is flattened into steps, which Match runs. Index finds the predicates of a long
// list that hold without running them all.
//
// To add a test such as Method, add it to testsByName and testNames, and to test.eval.
package predicate
