// Package address parses the addresses of routes and holds the list of reserved schemes.
//
// Read Parse first. To add a scheme, add it to schemes in scheme.go.
package address
