// Package addressmap arranges a survey and its moves for the console's addresses page. It does no
// I/O. Read [New] first.
package addressmap
