// Trycluster is the program behind "make cluster". It runs a cluster of three routers on loopback until
// it is interrupted, and leaves neither a process nor a file behind. Read run first.
//
//	trycluster DIR
//
// DIR holds the programs router and routectl.
package main
