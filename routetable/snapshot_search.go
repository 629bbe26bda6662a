package routetable

import (
	"iter"
	"strings"
	"unicode/utf8"
	"unsafe"
)

// Search describes the routes that Snapshot.Search looks for. The zero value finds all routes.
//
// It serves the router itself.
type Search struct {
	// Text must occur in the pattern, address, origin, note, name, when, selector or dead-letter.
	// Case is ignored.
	Text string
	// Masked compares Text with addresses as [MaskUserinfo] shows them, and with patterns as
	// [MaskSecrets] shows them. A search then reveals neither a password nor a reply address.
	Masked bool
	// Takes, if not nil, must also return true for the route's pattern and origin.
	Takes func(pattern, origin string) bool
	// First lists distinct route ids. If these routes are found, they come before all others, in
	// this order.
	First []uint64
}

// Search returns one page of the routes that q describes, in table order. It skips the first offset
// routes, and returns at most limit. It also returns the total number found. Unless q finds all
// routes, it reads every route once, in about 100 ns each, and decodes only the routes that it
// returns.
//
// It serves the router itself.
func (s *Snapshot) Search(q Search, offset, limit int) (page []*Route, total int) {
	findsAll := q.Text == "" && q.Takes == nil
	if findsAll && len(q.First) == 0 {
		if offset < s.Len() && limit > 0 {
			for r := range s.RoutesFrom(offset) {
				page = append(page, r)
				if len(page) == limit {
					break
				}
			}
		}
		return page, s.Len()
	}
	has := func(text string) bool { return containsFoldASCII(text, q.Text) }
	if !isASCII(q.Text) {
		has = func(text string) bool { return !isASCII(text) && containsFold(text, q.Text) }
	}
	for rec := range s.recordsAfter(q.First) {
		if findsAll && len(page) == limit {
			return page, s.Len()
		}
		if findsAll || ((q.Takes == nil || q.Takes(rec.pattern(), rec.origin())) && q.occursIn(rec, has)) {
			total++
			if total > offset && len(page) < limit {
				page = append(page, decodeRecord(rec, 0))
			}
		}
	}
	return page, total
}

// recordsAfter yields the routes that have the ids of first, and then the others in table order.
func (s *Snapshot) recordsAfter(first []uint64) iter.Seq[record] {
	if len(first) == 0 {
		return s.records
	}
	return func(yield func(record) bool) {
		listed := map[uint64]bool{}
		for _, id := range first {
			if rec := s.record(slotOf(id)); rec != nil && rec.id() == id {
				listed[id] = true
				if !yield(rec) {
					return
				}
			}
		}
		s.records(func(rec record) bool { return listed[rec.id()] || yield(rec) })
	}
}

// occursIn reports whether has returns true for any column that a search covers.
func (q *Search) occursIn(rec record, has func(text string) bool) bool {
	pattern := rec.pattern()
	address := rec.address()
	if q.Masked {
		pattern = MaskSecrets(pattern)
		address = MaskUserinfo(address)
	}
	if has(pattern) || has(address) || has(rec.origin()) {
		return true
	}
	// The tail holds the other columns mixed with tag and length bytes, so a match there must be
	// confirmed on the decoded route.
	if tail := rec.tail(); !has(unsafe.String(unsafe.SliceData(tail), len(tail))) {
		return false
	}
	var r Route
	rec.decode(&r)
	return has(r.Note) || has(r.Name) || has(r.When) || has(r.Selector) || has(r.DeadLetter)
}

// containsFold is strings.Contains under Unicode case folding. The two cases of a letter may differ
// in their number of bytes, so it compares windows of as many runes as part has.
func containsFold(text, part string) bool {
	start := 0
	missing := utf8.RuneCountInString(part)
	for end := 0; end < len(text); {
		_, size := utf8.DecodeRuneInString(text[end:])
		end += size
		missing--
		if missing > 0 {
			continue
		}
		if strings.EqualFold(text[start:end], part) {
			return true
		}
		_, size = utf8.DecodeRuneInString(text[start:])
		start += size
	}
	return false
}

func isASCII(text string) bool {
	for i := range len(text) {
		if text[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// containsFoldASCII is a faster containsFold for a part that is all ASCII.
func containsFoldASCII(text, part string) bool {
	if part == "" || len(part) > len(text) {
		return part == ""
	}
	const caseBit = 'a' - 'A'
	first := part[0] | caseBit
	for start, b := range []byte(text[:len(text)-len(part)+1]) {
		if b|caseBit != first { // This is true of most bytes, and cheaper than the exact test.
			continue
		}
		i := 0
		for i < len(part) && lowerASCII(text[start+i]) == lowerASCII(part[i]) {
			i++
		}
		if i == len(part) {
			return true
		}
	}
	return false
}

func lowerASCII(b byte) byte {
	if b-'A' < 26 {
		return b + 'a' - 'A'
	}
	return b
}
