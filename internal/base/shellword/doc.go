// Package shellword quotes the words of the commands that the product suggests or records. People
// paste those into a shell, and a word may be any text that a client has chosen.
//
// Read first: Quote in shellword.go.
package shellword
