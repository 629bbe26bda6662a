// Package predicate compiles and evaluates the when column of a route: a condition on the
// properties of a message.
//
// Read Compile first. It parses the text into a tree and flattens the tree into steps, which Match
// runs. To add a test such as Method, add it to testsByName and testNames, and to test.eval.
package predicate
