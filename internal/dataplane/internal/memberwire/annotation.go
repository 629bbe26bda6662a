package memberwire

import (
	"encoding/binary"
	"time"
)

// Key is the name of the annotation.
const Key = "x-opt-fingerpost-receivers"

// FlagSeveralHops is the sender flag of a link that sends other messages to other hops. A stuck
// receiver may then hold only a share of that link's credit: see Copy.isOverShare.
const FlagSeveralHops = 1

// FlagPulled is the sender flag of a message that a source has pulled and not yet settled.
const FlagPulled = 2

// FlagMeshID is the sender flag of a copy whose annotation stampKey holds its mesh id. Without the
// flag, that annotation was written by a client or is left from an earlier trip through the mesh.
const FlagMeshID = 4

// FlagNeedsAll is the sender flag of a copy that must come back unsent if all interests of one of its legs
// have gone: see Copy.needsAllLegs.
const FlagNeedsAll = 8

// FlagNextID is the sender flag that puts a varint before the entries: the id of the sender's next interest
// (member_catchup.go).
const FlagNextID = 16

// FlagRecalls is the sender flag of a pulled message whose source recalls it if it should wait no longer: see
// source_wait.go. That sender also reads which worker has crashed or released it.
const FlagRecalls = 32

// FlagAlone is the sender flag of a job that goes out alone: see receiver_crash.go.
const FlagAlone = 64

// Split returns the parts of an annotation's value, which must not be empty.
func Split(value []byte) (flags byte, nextID uint64, entries []byte) {
	flags = value[0]
	if flags&FlagNextID == 0 {
		return flags, 0, value[1:]
	}
	nextID, size := binary.Uvarint(value[1:])
	return flags, nextID, value[1+max(size, 0):] // After a malformed id, the entries are malformed too.
}

// Entry is one interest in the annotation, with the options of the routes that led to it.
// It is encoded as four unsigned varints: id, flags, timeout in milliseconds, and retry + 1.
type Entry struct {
	ID             uint64
	Optional       bool
	HasCompetitors bool // the sending router has other competing consumers for the copy
	Timeout        time.Duration
	Retry          int

	HasNodesTimeout   bool // the timeout is the sending router's default, and not the route's
	MayGetCompetitors bool // the sending router can give the copy to a consumer that attaches later

	// Leg is the same for the interests that serve one leg of a fan-out, or 0 if none needs this
	// interest. It is encoded above the flags.
	Leg uint64
}

// These are the flags of an entry.
const (
	entryOptional = 1 << iota
	entryHasCompetitors
	entryHasNodesTimeout
	entryMayGetCompetitors
)

const entryFlagBits = 4

func flagIf(isSet bool, flag uint64) uint64 {
	if isSet {
		return flag
	}
	return 0
}

// Append appends the entry's encoding.
func (e Entry) Append(dst []byte) []byte {
	flags := flagIf(e.Optional, entryOptional) | flagIf(e.HasCompetitors, entryHasCompetitors) |
		flagIf(e.HasNodesTimeout, entryHasNodesTimeout) | flagIf(e.MayGetCompetitors, entryMayGetCompetitors)
	dst = binary.AppendUvarint(dst, e.ID)
	dst = binary.AppendUvarint(dst, flags|e.Leg<<entryFlagBits)
	dst = binary.AppendUvarint(dst, uint64((e.Timeout + time.Millisecond - 1).Milliseconds()))
	return binary.AppendUvarint(dst, uint64(e.Retry+1))
}

// maxEntryValue bounds the timeout and the retry of an entry, so that no sum with them overflows.
const maxEntryValue = 1<<31 - 1

// ParseEntries decodes entries. ok is false if they are malformed.
func ParseEntries(b []byte) (entries []Entry, ok bool) {
	for len(b) > 0 {
		var v [4]uint64
		for i := range v {
			var n int
			v[i], n = binary.Uvarint(b)
			if n <= 0 {
				return nil, false
			}
			b = b[n:]
		}
		entries = append(entries, Entry{
			ID:                v[0],
			Optional:          v[1]&entryOptional != 0,
			HasCompetitors:    v[1]&entryHasCompetitors != 0,
			HasNodesTimeout:   v[1]&entryHasNodesTimeout != 0,
			MayGetCompetitors: v[1]&entryMayGetCompetitors != 0,
			Leg:               v[1] >> entryFlagBits,
			Timeout:           time.Duration(min(v[2], maxEntryValue)) * time.Millisecond,
			Retry:             int(min(v[3], maxEntryValue)) - 1,
		})
	}
	return entries, true
}
