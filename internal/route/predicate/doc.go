// Package predicate compiles and evaluates the columns when and selector of a route: conditions on
// the properties of a message.
//
// Read CompileBoth first. Each language has a parser (when.go, selector.go) that makes the same kind
// of tree. The tree is flattened into steps, which Match runs. Index finds the predicates of a long
// list that hold without running them all.
//
// To add a test such as Method, add it to testsByName and testNames, and to test.eval.
//
// # The grammar of a selector
//
//	selector   = and { OR and }
//	and        = not { AND not }
//	not        = NOT not | comparison
//	comparison = sum [ ( "=" | "<>" | "<" | "<=" | ">" | ">=" ) sum ]
//	           | sum [ NOT ] BETWEEN sum AND sum
//	           | name [ NOT ] IN "(" literal { "," literal } ")"
//	           | name [ NOT ] LIKE string [ ESCAPE string ]
//	           | name IS [ NOT ] NULL
//	sum        = product { ( "+" | "-" ) product }
//	product    = signed { ( "*" | "/" ) signed }
//	signed     = ( "+" | "-" ) signed | name | literal | "(" selector ")"
package predicate
