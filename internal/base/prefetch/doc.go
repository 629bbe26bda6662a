// Package prefetch asks the processor for memory that is needed soon, so that many misses of its cache are waited for together.
//
// Nothing is read as far as the program can tell: a pointer may be nil, and what it points to may be under somebody else's lock. On
// other processors than amd64 and arm64 the functions do nothing. Read first: Bytes.
//
// The hints save about a quarter of the router's CPU per message when anonymous links send to 10,000
// addresses (routectl bench --self --senders 16 --receivers 16 --addresses 10000 --anonymous).
package prefetch
