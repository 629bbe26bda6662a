package journal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
)

const (
	// All versions have the same framing. They differ in what the owner may put into payloads.
	firstVersion = 1
	lastVersion  = 6

	kindSnapshot = "snapshot"
	kindJournal  = "journal"
	kindValue    = "value"

	temporarySuffix = ".tmp"

	headerSize  = 32
	trailerSize = 12
	frameHead   = 24
	align       = 8

	maxPayload = math.MaxInt32 // the largest int on every platform
)

var (
	magics = map[string]string{kindSnapshot: "fpstsnap", kindJournal: "fpstjrnl"}

	castagnoli = crc32.MakeTable(crc32.Castagnoli) // the polynomial that processors have an instruction for
	le         = binary.LittleEndian
)

// fileName is the name of a numbered file, such as table.00000007.journal.
func fileName(kind string, number uint64) string { return fmt.Sprintf("table.%08d.%s", number, kind) }

// parseName is the inverse of fileName. ok is false for any other name.
func parseName(name string) (kind string, number uint64, ok bool) {
	digits, kind, _ := strings.Cut(strings.TrimPrefix(name, "table."), ".")
	// 63 bits, so that the next number cannot overflow
	number, err := strconv.ParseUint(digits, 10, 63)
	if err != nil || number == 0 || magics[kind] == "" || name != fileName(kind, number) {
		return "", 0, false
	}
	return kind, number, true
}

// holdings lists the files of a directory by kind, with the numbers in ascending order.
type holdings struct {
	snapshots, journals []uint64
	temporaries         []string
}

func holdingsOf(names []string) holdings {
	var h holdings
	for _, name := range names {
		whole, temporary := strings.CutSuffix(name, temporarySuffix)
		kind, number, ok := parseName(whole)
		switch {
		case temporary && (ok || strings.HasPrefix(name, valuePrefix) || (strings.HasPrefix(name, "table.") && strings.Contains(name, damagedMark))):
			h.temporaries = append(h.temporaries, name)
		case temporary || !ok:
		case kind == kindSnapshot:
			h.snapshots = append(h.snapshots, number)
		case kind == kindJournal:
			h.journals = append(h.journals, number)
		}
	}
	slices.Sort(h.snapshots)
	slices.Sort(h.journals)
	return h
}

// header is the first headerSize bytes of a file.
func header(kind string, version uint32, number, base uint64) []byte {
	b := append(make([]byte, 0, headerSize), magics[kind]...)
	b = le.AppendUint32(b, version)
	b = le.AppendUint32(b, 0)
	b = le.AppendUint64(b, number)
	b = le.AppendUint64(b, base)
	le.PutUint32(b[12:], headerSum(b))
	return b
}

func headerSum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:12], castagnoli), castagnoli, b[16:headerSize])
}

func readable(version uint32) bool { return firstVersion <= version && version <= lastVersion }

// readableText says which versions are readable, for an error message.
func readableText() string {
	return fmt.Sprintf("this program reads versions %d to %d", firstVersion, lastVersion)
}

// headed is a parsed header.
type headed struct {
	base    uint64
	version uint32 // 0 if unknown
	torn    bool   // nothing was written, or only a part
	problem string // what is wrong with a header that was written completely
}

// isOtherFormat reports whether the header shows no damage, and has a version that cannot be read.
func (h headed) isOtherFormat() bool { return !h.torn && h.problem == "" && !readable(h.version) }

// parseHeader parses the header at the start of b. For a newer version, whose header may differ, it
// returns the version and does not validate the rest.
func parseHeader(b []byte, kind string, number uint64) headed {
	b = b[:min(len(b), headerSize)]
	if begun := b[:min(len(b), 8)]; zero(b) {
		return headed{torn: true}
	} else if string(begun) != magics[kind][:len(begun)] {
		return headed{problem: fmt.Sprintf("this is not a %s: it begins with %q", kind, begun)}
	} else if len(b) < headerSize {
		return headed{torn: true}
	}
	h := headed{base: le.Uint64(b[24:]), version: le.Uint32(b[8:])}
	sum := le.Uint32(b[12:])
	other := slices.Clone(b)
	for version := uint32(firstVersion); version <= lastVersion; version++ {
		le.PutUint32(other[8:], version)
		if version != h.version && headerSum(other) == sum {
			return headed{problem: "the version in the header is damaged"}
		}
	}
	if h.version > lastVersion {
		return h
	}
	if headerSum(b) != sum {
		h.problem = "the checksum of the header is wrong"
	} else if n := le.Uint64(b[16:]); n != number {
		h.problem = fmt.Sprintf("this is the %s of number %d under the name of number %d", kind, n, number)
	}
	return h
}

// frame is an entry as it was found in a journal.
type frame struct {
	generation uint64
	group      int64  // where its commit began
	payload    []byte // within the bytes of the journal
	end        int    // the offset just after the frame
}

// frameSize returns the size of the frame for a payload, including padding.
func frameSize(payload int) int { return (frameHead + payload + align - 1) &^ (align - 1) }

// appendFrame appends a frame that will stand at offset of journal number.
func appendFrame(b []byte, number uint64, offset, group int64, generation uint64, payload []byte) []byte {
	start := len(b)
	b = slices.Grow(b, frameSize(len(payload)))
	b = append(appendFrameHead(b, group, generation, len(payload)), payload...)
	for (len(b)-start)%align != 0 {
		b = append(b, 0)
	}
	le.PutUint32(b[start:], frameSum(number, offset, b[start:]))
	return b
}

// appendFrameHead appends the head of a frame, without its checksum.
func appendFrameHead(b []byte, group int64, generation uint64, payload int) []byte {
	b = le.AppendUint32(b, 0)
	b = le.AppendUint32(b, uint32(payload))
	b = le.AppendUint64(b, generation)
	return le.AppendUint64(b, uint64(group))
}

// frameAround returns the bytes that appendFrame would put before and after a payload of size bytes.
func frameAround(number uint64, offset, group int64, generation uint64, payload iter.Seq[[]byte], size int) (head, padding []byte) {
	head = appendFrameHead(nil, group, generation, size)
	padding = make([]byte, frameSize(size)-frameHead-size)
	sum := frameSum(number, offset, head)
	for piece := range payload {
		sum = crc32.Update(sum, castagnoli, piece)
	}
	le.PutUint32(head, crc32.Update(sum, castagnoli, padding))
	return head, padding
}

// frameSum returns the checksum of a frame, seeded with the frame's location. The same bytes have a
// different checksum at every other offset of a journal of up to 32 GiB.
func frameSum(number uint64, offset int64, frame []byte) uint32 {
	const spread = 0x9e3779b1 // odd, so that journals with numbers close to each other begin far apart
	return crc32.Update(uint32(number)*spread^uint32(offset/align), castagnoli, frame[4:])
}

// plausible reports whether a frame could begin at offset of b, and returns its size. It reads no
// more than frameHead bytes.
func plausible(b []byte, offset int) (size int, ok bool) {
	if len(b)-offset < frameHead {
		return 0, false
	}
	length := uint64(le.Uint32(b[offset+4:]))
	group := le.Uint64(b[offset+16:])
	if length > uint64(len(b)-offset-frameHead) || group < headerSize || group > uint64(offset) {
		return 0, false
	}
	size = frameSize(int(length))
	return size, size <= len(b)-offset
}

// parseFrame reads the frame at offset of b, which are the bytes of journal number.
func parseFrame(b []byte, number uint64, offset int) (f frame, ok bool) {
	size, ok := plausible(b, offset)
	if !ok {
		return frame{}, false
	}
	raw := b[offset : offset+size]
	if le.Uint32(raw) != frameSum(number, int64(offset), raw) {
		return frame{}, false
	}
	length := int(le.Uint32(raw[4:]))
	return frame{
		generation: le.Uint64(raw[8:]), group: int64(le.Uint64(raw[16:])),
		payload: raw[frameHead : frameHead+length : frameHead+length], end: offset + size,
	}, true
}

// remains describes the entries that can be read after a bad frame.
type remains struct {
	at          int // the offset of the first entry, or the end of the file if there is none
	entries     int
	first, last uint64 // generations
	later       bool   // an entry belongs to a commit that began after the bad frame
	unsure      bool   // the search gave up, because too much looked like an entry
}

// behind looks for entries after the bad frame at offset bad, whose generations are later than
// last.
//
// Frames begin at multiples of align, so it tries every such offset. Crafted bytes could claim a
// long frame at each offset, so the bytes that are checksummed in vain are limited to four times
// the file's size.
func behind(b []byte, number uint64, bad int, last uint64) remains {
	r := remains{at: len(b)}
	budget := 4 * len(b)
	for offset := max(bad+align, headerSize); offset <= len(b)-frameHead; {
		size, ok := plausible(b, offset)
		if !ok || le.Uint64(b[offset+8:]) <= last {
			offset += align
			continue
		}
		f, ok := parseFrame(b, number, offset)
		if !ok {
			budget -= size
			if budget < 0 {
				r.unsure = true
				return r
			}
			offset += align
			continue
		}
		r.entries++
		if r.entries == 1 {
			r.at = offset
			r.first = f.generation
		}
		r.later = r.later || f.group > int64(bad)
		last = f.generation
		r.last = f.generation
		offset = f.end
	}
	return r
}

// torn reports whether the bad frame at offset bad of the last journal is a torn end from a crash,
// and not damage.
func (r remains) torn(b []byte, bad int) bool {
	return !r.unsure && (r.entries == 0 || (!r.later && hole(b, bad, r.at)))
}

func (r remains) String() string {
	switch {
	case r.unsure:
		return "more entries seem to follow"
	case r.entries == 0:
		return "no entry can be read after it"
	}
	return fmt.Sprintf("after it %d entries can be read, of generations %d to %d", r.entries, r.first, r.last)
}

// whole reports whether the bad frame at offset bad was written completely, which makes it damage
// and not a torn end. That is so if its head is plausible at that place, all of its bytes are
// present, and none of its sectors is unwritten. A disk writes a sector atomically.
//
// last and group are the generation and the commit of the entry before it.
func whole(b []byte, bad int, last uint64, group int64) bool {
	size, ok := plausible(b, bad)
	if !ok || le.Uint64(b[bad+8:]) <= last {
		return false
	}
	if own := int64(le.Uint64(b[bad+16:])); own != group && own != int64(bad) {
		return false // an old block of the disk
	}
	return !hole(b, bad, bad+size) && !zero(b[(bad+size)/sector*sector:bad+size])
}

// tail describes the bytes after the last entry, from offset bad, for people to read.
func tail(b []byte, bad int) string {
	rest := b[bad:]
	switch {
	case zero(rest):
		return "zeros"
	case len(rest) < frameHead:
		return "the beginning of an entry"
	}
	if size, ok := plausible(b, bad); ok {
		return fmt.Sprintf("an entry of %d bytes of which a part was not written", size)
	}
	if size := uint64(frameHead) + uint64(le.Uint32(rest[4:])); size > uint64(len(rest)) && size <= maxPayload && le.Uint64(rest[16:]) <= uint64(bad) {
		return fmt.Sprintf("%d bytes of an entry of %d", len(rest), size)
	}
	return "bytes that are not an entry"
}

// sector is the smallest unit that a disk writes atomically.
const sector = 512

// hole reports whether an unwritten sector lies between the bad frame at offset bad and offset at.
// A sector counts as unwritten if it is zeros to its end. The part of a sector before bad is
// ignored, because it may hold earlier commits.
func hole(b []byte, bad, at int) bool {
	for from := bad; ; {
		end := (from/sector + 1) * sector
		if end > at {
			return false
		}
		if zero(b[from:end]) {
			return true
		}
		from = end
	}
}

func zero(b []byte) bool { return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) }
