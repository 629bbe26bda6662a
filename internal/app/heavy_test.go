//go:build heavy

package app_test

// editedTables is the count of "make interop".
const editedTables = 3
