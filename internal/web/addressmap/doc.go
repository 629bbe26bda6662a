// Package addressmap arranges a survey and its moves for the console's page of addresses. It is
// pure. Read [New] first.
package addressmap
