// Package wire encodes and decodes Rembus messages: CBOR and JSON frames, the length header used
// over TCP, JSON-RPC over HTTP, and Arrow data frames. It also has the rules for names and ids.
// It does no I/O. Read [ParseFrame] first.
package wire
