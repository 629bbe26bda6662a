package wire

import (
	"hash/maphash"
	"math/bits"
	"slices"
	"unsafe"
)

// TypedPrefix before a name asks PropertyReader.Get for the encoded value instead of its text.
const TypedPrefix = "\x00"

// PropertyReader reads the properties of one message in place. It scans the application properties
// only as far as it must, and indexes them once a second name is asked for. A truncated section has
// no properties. A malformed entry is not found, and neither are the entries after it.
//
// The zero value reads an empty message. A reader that is reused allocates nothing once its buffers
// have grown to fit the messages. It is not safe for concurrent use.
type PropertyReader struct {
	payload []byte
	head    *Sections // the payload's sections; nil until it is scanned
	scanned Sections  // storage for head if Reset was given none

	// These flags say which parts of the message have been read since Reset.
	opened, hasStandard, hasJMS bool

	malformed bool // see IsMalformed

	// entries holds the application properties before the offset next. unread counts the entries
	// between next and end.
	entries           []property
	next, end, unread int
	first             property // the first property requested; it may be missing from entries

	// slots is a hash table whose values are positions in entries, plus one. searches counts the
	// linear searches through many entries. slots stays empty until that count exceeds maxSearches.
	slots    []uint32
	seed     maphash.Seed
	searches int

	standard [propertyFields]property
	jms      jmsFields
	scratch  []byte // formatted non-text values, each encoded as a string
}

// property locates one property. An absent property has no value.
type property struct {
	key, value Span   // spans in the payload
	formatted  uint32 // the offset of its text in scratch; 0 until it is formatted
}

const (
	// fewEntries is the number of entries up to which a linear search beats hashing.
	fewEntries = 16
	// maxSearches is the number of linear searches that cost about as much as building the hash table.
	maxSearches = 8
	// maxIdleEntries bounds the buffers that one large message leaves behind.
	maxIdleEntries = 1024
)

// Reset makes r read another message, and invalidates what Get has returned. payload may be the first
// part of a message, and must not change while r reads it. s is what ScanHead or ScanMessage found in
// it, and must not change either. If s is nil, r scans the head when it needs it.
func (r *PropertyReader) Reset(payload []byte, s *Sections) {
	if cap(r.entries) > maxIdleEntries && r.opened && len(r.entries) < cap(r.entries)/8 {
		r.entries = nil
		r.slots = nil
		r.scratch = nil
	}
	r.payload = payload
	r.head = s
	r.opened = false
	r.hasStandard = false
	r.hasJMS = false
	r.malformed = false
	r.scratch = r.scratch[:0]
}

// Get returns a property. The result is a view of the payload or of r, and is valid until Reset.
//
// For a plain name it returns the text (see ApplicationProperty) of the application property, or else
// of the standard property of that name.
//
// For TypedPrefix and a name it returns the encoded value of the JMS header (see JMSHeader), or else of
// the application property, or else null; ok is always true. A uuid or a char is given as a string.
func (r *PropertyReader) Get(name string) (value string, ok bool) {
	if r.head == nil {
		r.head = &r.scanned
		r.scanned = Sections{}
		_ = ScanHead(r.payload, r.head) // Sections before a fault are still located.
	}
	if name != "" && name[0] == TypedPrefix[0] {
		name = name[1:]
		if len(name) > 3 && name[:3] == "JMS" {
			if field, absent, ok := JMSHeader(name); ok {
				return r.jmsHeader(name, field, absent), true
			}
		}
		return r.encoded(r.application(name), EncodedNull), true
	}
	value, ok = r.text(r.application(name))
	if ok {
		return value, true
	}
	return r.text(r.standardField(name))
}

// IsMalformed reports whether Get has found undecodable properties since Reset. If so, a property
// that Get did not find may still be in the message.
func (r *PropertyReader) IsMalformed() bool { return r.malformed }

// IsInPayload reports whether a result of Get is a view of the payload, and so outlives Reset.
func (r *PropertyReader) IsInPayload(value string) bool {
	offset := uintptr(unsafe.Pointer(unsafe.StringData(value))) - uintptr(unsafe.Pointer(unsafe.SliceData(r.payload)))
	return offset < uintptr(len(r.payload))
}

func (r *PropertyReader) jmsHeader(name, field, absent string) string {
	switch {
	case field != "":
		return r.encoded(r.standardField(field), absent)
	case !r.head.Header.Present():
		return absent
	case !r.hasJMS:
		r.jms.parse(r.head.Header.Of(r.payload))
		r.hasJMS = true
	}
	return r.jms.get(name, absent)
}

// encoded returns the encoded value of p, or absent if p is nil or null.
func (r *PropertyReader) encoded(p *property, absent string) string {
	if p == nil {
		return absent
	}
	raw := r.payload[p.value.Start:p.value.End]
	switch raw[0] {
	case fmtNull:
		return absent
	case fmtUUID, fmtChar:
		raw = r.format(p)
	}
	return view(raw)
}

// text returns the canonical text of p, which may be nil.
func (r *PropertyReader) text(p *property) (string, bool) {
	if p == nil {
		return "", false
	}
	raw := r.payload[p.value.Start:p.value.End]
	switch raw[0] {
	case fmtStr8, fmtSym8, fmtBin8:
		return view(raw[2:]), true
	case fmtStr32, fmtSym32, fmtBin32:
		return view(raw[5:]), true
	}
	raw = r.format(p)
	if raw == nil {
		return "", false
	}
	return view(raw[2:]), true
}

// format returns the text of a value of fixed width, encoded as a string, or nil if the value has no
// text. Each value is formatted once, so scratch does not grow with the number of calls.
func (r *PropertyReader) format(p *property) []byte {
	if p.formatted == 0 {
		at := len(r.scratch) + 2
		out, ok := AppendText(append(r.scratch, fmtStr8, 0), p.value.Of(r.payload))
		if !ok {
			r.scratch = out[:at-2]
			return nil
		}
		out[at-1] = byte(len(out) - at)
		r.scratch = out
		p.formatted = uint32(at)
	}
	at := int(p.formatted)
	return r.scratch[at-2 : at+int(r.scratch[at-1])]
}

// standardField returns the standard property with the given name, or nil.
func (r *PropertyReader) standardField(name string) *property {
	index := slices.Index(propertyNames, name)
	if index < 0 || !r.head.Properties.Present() {
		return nil
	}
	if !r.hasStandard {
		r.scanStandard()
	}
	if p := &r.standard[index]; p.value.Present() {
		return p
	}
	return nil
}

func (r *PropertyReader) scanStandard() {
	r.standard = [propertyFields]property{}
	r.hasStandard = true
	_, i, _ := descriptor(r.payload, int(r.head.Properties.Start))
	i, count, end, _ := listHead(r.payload, i)
	for field := range min(count, propertyFields) {
		next, bad := skip(r.payload[:end], i)
		if bad != "" {
			r.malformed = true
			return
		}
		r.standard[field].value = span(i, next)
		i = next
	}
}

// application returns the first application property with the given name, or nil.
func (r *PropertyReader) application(name string) *property {
	if !r.opened {
		r.open()
		if r.findFirst(name) {
			return &r.first
		}
	}
	if len(r.entries) > fewEntries {
		r.searches++
		if r.searches > maxSearches {
			return r.hashed(name)
		}
	}
	for i := range r.entries {
		if p := &r.entries[i]; r.key(p) == name {
			return p
		}
	}
	return r.scanTo(name)
}

func (r *PropertyReader) key(p *property) string { return view(r.payload[p.key.Start:p.key.End]) }

// open reads the head of the application properties.
func (r *PropertyReader) open() {
	r.opened = true
	r.entries = r.entries[:0]
	r.slots = r.slots[:0]
	r.searches = 0
	r.unread = 0
	r.end = 0
	b := r.payload
	i := max(r.head.Bare, int(r.head.Properties.End))
	if i+6 <= len(b) && string(b[i:i+4]) == shortApplicationProperties {
		size := int(b[i+4])
		count := int(b[i+5])
		if end := i + 5 + size; end <= len(b) && count < size && count%2 == 0 {
			r.next = i + 6
			r.end = end
			r.unread = count / 2
		} else {
			r.malformed = true
		}
	} else if code, at, bad := descriptor(b, i); bad == "" && code == CodeApplicationProperties {
		first, count, end, bad := mapHead(b, at)
		r.next = first
		r.end = end
		r.unread = count / 2
		r.malformed = r.malformed || bad != ""
	} else if i < len(b) && (bad != "" || code < CodeData || code > CodeFooter) {
		r.malformed = true
	}
}

// shortApplicationProperties begins the section in its usual form: a small descriptor and a map8.
const shortApplicationProperties = "\x00\x53\x74\xc1"

// findFirst sets first to the entry with the given name, if all entries up to it have the usual
// form. It does not add them to entries, because most messages are asked for only one property.
func (r *PropertyReader) findFirst(name string) bool {
	b := r.payload[:r.end]
	i := r.next
	for left := r.unread; left > 0 && i+1 < len(b) && b[i] == fmtStr8; left-- {
		at := i + 2 + int(b[i+1])
		next := shortEnd(b, at)
		if next == at || next > len(b) {
			break
		}
		if at-i-2 == len(name) && view(b[i+2:at]) == name {
			r.first = property{value: span(at, next)}
			return true
		}
		i = next
	}
	return false
}

// shortEnd returns the end of the value at i, which may lie beyond b. It returns i unless the value is
// a str8 or has a common fixed width.
func shortEnd(b []byte, i int) int {
	if i >= len(b) {
		return i
	}
	if b[i] == fmtStr8 && i+1 < len(b) {
		return i + 2 + int(b[i+1])
	}
	return i + int(shortSizes[b[i]])
}

// scanTo adds entries until it has added one with the given name, and returns that entry. It
// returns nil at the end of the section.
func (r *PropertyReader) scanTo(name string) *property {
	for r.unread > 0 {
		if r.addShort(len(name)) || (r.unread > 0 && r.addAny()) {
			if p := &r.entries[len(r.entries)-1]; r.key(p) == name {
				return p
			}
		}
	}
	return nil
}

// addShort adds entries of the usual form while entries has capacity. It stops after a key of the
// given size, and reports whether it did. Its loop makes no call, so its state stays in registers.
func (r *PropertyReader) addShort(keySize int) (found bool) {
	b := r.payload[:r.end]
	i := r.next
	n := len(r.entries)
	entries := r.entries[:min(cap(r.entries), n+r.unread)]
	for ; !found && n < len(entries) && i+1 < len(b) && b[i] == fmtStr8; n++ {
		at := i + 2 + int(b[i+1])
		next := shortEnd(b, at)
		if next == at || next > len(b) {
			break
		}
		entries[n] = property{key: span(i+2, at), value: span(at, next)}
		found = at-i-2 == keySize
		i = next
	}
	r.next = i
	r.unread -= n - len(r.entries)
	r.entries = r.entries[:n]
	return found
}

// shortSizes gives the size of an encoded value by its format code, for the common codes of fixed width.
var shortSizes = [256]uint8{
	fmtNull: 1, fmtTrue: 1, fmtFalse: 1, fmtUint0: 1, fmtUlong0: 1,
	fmtUbyte: 2, fmtByte: 2, fmtSmallUint: 2, fmtSmallUlong: 2, fmtSmallInt: 2, fmtSmallLong: 2, fmtBool: 2,
	fmtUshort: 3, fmtShort: 3, fmtUint: 5, fmtInt: 5, fmtFloat: 5,
	fmtUlong: 9, fmtLong: 9, fmtDouble: 9, fmtTimestamp: 9, fmtUUID: 17,
}

// addAny reads one entry of any form, and reports whether it added it. It skips an entry whose key
// is not text, and ends the scan at a malformed entry.
func (r *PropertyReader) addAny() bool {
	b := r.payload[:r.end]
	key, at, named := text(b, r.next)
	bad := ""
	if !named {
		at, bad = skip(b, r.next)
	}
	if bad == "" {
		r.next, bad = skip(b, at)
	}
	r.unread--
	if bad != "" {
		r.unread = 0
		r.malformed = true
		return false
	}
	if named {
		r.entries = append(r.entries, property{key: span(at-len(key), at), value: span(at, r.next)})
	}
	return named
}

// hashed is the hash table version of application, for many lookups in a message with many
// properties.
func (r *PropertyReader) hashed(name string) *property {
	if len(r.slots) == 0 {
		r.buildSlots()
	}
	if position := *r.slot(name); position != 0 {
		return &r.entries[position-1]
	}
	return nil
}

func (r *PropertyReader) buildSlots() {
	for r.unread > 0 {
		r.scanTo("")
	}
	if r.seed == (maphash.Seed{}) {
		r.seed = maphash.MakeSeed() // A sender must not be able to choose keys that collide.
	}
	size := 2 << bits.Len(uint(len(r.entries)))
	r.slots = slices.Grow(r.slots, size)[:size]
	clear(r.slots)
	for i := range r.entries {
		if slot := r.slot(r.key(&r.entries[i])); *slot == 0 {
			*slot = uint32(i + 1)
		}
	}
}

// slot returns the slot that holds a name, or the free one where it belongs.
func (r *PropertyReader) slot(name string) *uint32 {
	for h := maphash.String(r.seed, name); ; h++ {
		slot := &r.slots[h&uint64(len(r.slots)-1)]
		if *slot == 0 || r.key(&r.entries[*slot-1]) == name {
			return slot
		}
	}
}

// view returns b as a string without copying it.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
