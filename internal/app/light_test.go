//go:build !heavy

package app_test

// editedTables is the count of "make test". heavy_test.go has that of "make interop".
const editedTables = 1
