package loopmark

import (
	"encoding/binary"
	"encoding/hex"
)

const (
	// ViaKey holds a list of node ids, one for each pass.
	ViaKey = "x-opt-via"

	// PassesKey holds a string with a mark for each pass. It is a string because some other types
	// break RabbitMQ's AMQP 0-9-1 consumers.
	PassesKey = "x-opt-fingerpost-passes"

	// Size is the number of hexadecimal digits in a mark.
	Size = 16

	// MaxPasses is the most times that one node forwards the same message.
	MaxPasses = 4

	// Condition is the error condition with which a message in a loop is rejected.
	Condition = "fingerpost:loop"
)

// Hash is a mark in the making: the 64-bit FNV-1a hash of a node's id, followed by the address that
// the node routes a message by.
type Hash uint64

const (
	fnvOffsetBasis Hash = 14695981039346656037
	fnvPrime       Hash = 1099511628211
)

// Of returns the hash of a node's id.
func Of(node string) Hash { return fnvOffsetBasis.With(node) }

// With returns the hash that also covers text.
func (h Hash) With(text string) Hash {
	for i := range len(text) {
		h = (h ^ Hash(text[i])) * fnvPrime
	}
	return h
}

// Append appends the hash as a mark.
func (h Hash) Append(dst []byte) []byte {
	var sum [8]byte
	binary.BigEndian.PutUint64(sum[:], uint64(h))
	return hex.AppendEncode(dst, sum[:])
}
