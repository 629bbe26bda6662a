// Package smallmap has a map for what there is mostly one of, such as the sessions of a connection.
// The first entry of a Go map takes 200 bytes or more, and that of a [Map] only its own size.
package smallmap
