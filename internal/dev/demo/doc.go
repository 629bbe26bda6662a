// Demo is the program behind "make demo". It runs two Artemis brokers, a router and a few applications
// on loopback, and counts the applications' messages until it is interrupted. Read run first.
//
//	demo DIR
//
// DIR holds the programs router and routectl, and $ARTEMIS names the broker's distribution.
package main
