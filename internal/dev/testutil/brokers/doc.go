// Package brokers sets up real message brokers on loopback, for the tests of interop and for the
// benchmarks. It writes a broker's files and returns its command line; the caller owns the process.
// "make broker" installs the programs. Read first: Artemis.Prepare in artemis.go.
package brokers
