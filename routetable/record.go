package routetable

import (
	"cmp"
	"encoding/binary"
	"math"
	"time"
	"unsafe"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// record is a route as bytes, in the table, in the state directory and in the history. It has no
// pointers, so the garbage collector does not scan it. All numbers are little endian.
//
//	 0  u32 size of the record, a multiple of 8
//	 4  u32 slot, and
//	 8  u32 serial: together the id
//	12  i32 order
//	16  i64 position
//	24  u32 hash of the key: the address in normalised form, marked for a standby
//	28  u8 pick, u8 balance, u8 flags, u8 unused
//	32  u32 length of the pattern
//	36  u32 length of the address
//	40  u32 length of the origin; 0 is operator
//	44  pattern, address, origin, then columns that few routes have: a tag, and a number or a text behind its length
type record []byte

const recordHeader = 44

// The flags.
const (
	recFallback = 1 << iota
	recOptional
	recDynamicHost
	recWhen // the route has a predicate
	recWild // the pattern is not plain: it has wildcards, escapes or glob syntax
	recLink // the route has a mode other than message
)

// The tags of the columns that follow the texts.
const (
	tagEnd = iota // padding
	tagWeight
	tagHashKey
	tagWhen
	tagTimeout
	tagRetry
	tagNote
	tagName
	tagLine
	tagColumn
	tagCapabilities // since version 2 of the state
	tagDurability   // since version 2 of the state
	tagSelector     // since version 3 of the state
	tagDeadLetter   // since version 3 of the state
	tagEncode       // since version 4 of the state
	tagMode         // since version 5 of the state
)

func (b record) u32(at int) uint32 { return binary.LittleEndian.Uint32(b[at:]) }

func (b record) size() int       { return int(b.u32(0)) }
func (b record) slot() uint32    { return b.u32(4) }
func (b record) id() uint64      { return makeID(b.u32(8), b.u32(4)) }
func (b record) order() int      { return int(int32(b.u32(12))) }
func (b record) pos() int64      { return int64(binary.LittleEndian.Uint64(b[16:])) }
func (b record) keyHash() uint32 { return b.u32(24) }
func (b record) pick() Pick      { return Pick(b[28]) }
func (b record) flags() uint8    { return b[30] }

// place sets the id and the position of a record that no table has yet.
func (b record) place(id uint64, pos int64) {
	binary.LittleEndian.PutUint64(b[4:], id)
	binary.LittleEndian.PutUint64(b[16:], uint64(pos))
}

func (b record) fallback() bool { return b.flags()&recFallback != 0 }

func (b record) isWild() bool { return b.flags()&recWild != 0 }

// predicates returns 1 if the route has a predicate, and otherwise 0. Snapshot.whens is the sum.
func (b record) predicates() int {
	if b.flags()&recWhen != 0 {
		return 1
	}
	return 0
}

// isLink reports whether the route is a link route. b may be nil.
func (b record) isLink() bool { return b != nil && b.flags()&recLink != 0 }

// mode returns the route's mode. b may be nil. Only the record of a link route is decoded.
func (b record) mode() Mode {
	if !b.isLink() {
		return ModeMessage
	}
	var r Route
	b.decode(&r)
	return r.Mode
}

// key returns the key that distinguishes the route from the other routes of its pattern.
func (b record) key() string { return keyFor(b.mode(), key(b.address())) }

func (b record) orderKey() persistent.OrderKey {
	return persistent.OrderKey{Pos: b.pos(), Order: int32(b.order()), Slot: b.slot()}
}

// before reports whether the route comes before o in the table.
func (b record) before(o record) bool {
	return cmp.Or(cmp.Compare(b.order(), o.order()), cmp.Compare(b.pos(), o.pos()), cmp.Compare(b.slot(), o.slot())) < 0
}

// text returns bytes of the record as a string, without a copy.
func (b record) text(from, n int) string {
	if n == 0 {
		return ""
	}
	return unsafe.String(&b[from], n)
}

func (b record) pattern() string { return b.text(recordHeader, int(b.u32(32))) }

func (b record) address() string { return b.text(recordHeader+int(b.u32(32)), int(b.u32(36))) }

func (b record) origin() string {
	n := int(b.u32(40))
	if n == 0 {
		return OriginOperator
	}
	return b.text(recordHeader+int(b.u32(32))+int(b.u32(36)), n)
}

// tail returns the tagged columns, which follow the texts.
func (b record) tail() []byte {
	return b[recordHeader+int(b.u32(32))+int(b.u32(36))+int(b.u32(40)):]
}

// keyHash32 is the hash of a normalised address that records hold. It is the same in every process.
func keyHash32(key string) uint32 {
	h := uint32(2166136261)
	for i := 0; i < len(key); i++ {
		h = (h ^ uint32(key[i])) * 16777619
	}
	return h
}

// appendRecord appends the record of a compiled route.
func appendRecord(dst []byte, r *Route) []byte {
	return appendHashedRecord(dst, r, keyHash32(r.compiled.key), !r.compiled.pattern.IsPlain())
}

// appendHashedRecord is appendRecord for a route that need not be compiled.
func appendHashedRecord(dst []byte, r *Route, keyHash uint32, wild bool) []byte {
	start := len(dst)
	var head [recordHeader]byte
	le := binary.LittleEndian
	le.PutUint64(head[4:], r.ID)
	le.PutUint32(head[12:], uint32(int32(r.Order)))
	le.PutUint64(head[16:], uint64(r.pos))
	le.PutUint32(head[24:], keyHash)
	head[28] = byte(r.Pick)
	head[29] = byte(r.Balance)
	for _, f := range [...]struct {
		is   bool
		flag byte
	}{
		{r.Fallback, recFallback}, {r.Optional, recOptional}, {r.DynamicHost, recDynamicHost},
		{r.hasPredicate(), recWhen}, {wild, recWild}, {r.Mode != ModeMessage, recLink},
	} {
		if f.is {
			head[30] |= f.flag
		}
	}
	origin := r.Origin
	if origin == OriginOperator {
		origin = ""
	}
	le.PutUint32(head[32:], uint32(len(r.Pattern)))
	le.PutUint32(head[36:], uint32(len(r.Address)))
	le.PutUint32(head[40:], uint32(len(origin)))
	dst = append(dst, head[:]...)
	dst = append(dst, r.Pattern...)
	dst = append(dst, r.Address...)
	dst = append(dst, origin...)
	number := func(tag byte, n int64) {
		if n != 0 {
			dst = binary.AppendVarint(append(dst, tag), n)
		}
	}
	text := func(tag byte, s string) {
		if s != "" {
			dst = binary.AppendUvarint(append(dst, tag), uint64(len(s)))
			dst = append(dst, s...)
		}
	}
	number(tagWeight, int64(r.Weight))
	text(tagHashKey, r.HashKey)
	text(tagWhen, r.When)
	number(tagTimeout, int64(r.Timeout))
	number(tagRetry, int64(r.Retry)+1)
	text(tagNote, r.Note)
	text(tagName, r.Name)
	number(tagLine, int64(r.line))
	number(tagColumn, int64(r.column))
	text(tagCapabilities, r.Capabilities)
	number(tagDurability, int64(r.Durability))
	text(tagSelector, r.Selector)
	text(tagDeadLetter, r.DeadLetter)
	number(tagEncode, int64(r.Encode))
	number(tagMode, int64(r.Mode))
	for (len(dst)-start)%8 != 0 {
		dst = append(dst, tagEnd)
	}
	le.PutUint32(dst[start:], uint32(len(dst)-start))
	return dst
}

// readRecord splits the first record off b, which may hold arbitrary bytes. It checks the record's
// lengths, but not its texts.
func readRecord(b []byte) (rec record, rest []byte, ok bool) {
	if len(b) < recordHeader {
		return nil, nil, false
	}
	rec = record(b)
	size := int64(rec.u32(0))
	texts := int64(rec.u32(32)) + int64(rec.u32(36)) + int64(rec.u32(40))
	if size%8 != 0 || size > int64(len(b)) || recordHeader+texts > size {
		return nil, nil, false
	}
	if int64(rec.u32(32)) > MaxTextBytes || int64(rec.u32(36)) > MaxTextBytes || int64(rec.u32(40)) > MaxTextBytes {
		return nil, nil, false
	}
	return rec[:size:size], b[size:], true
}

// decode fills r with the columns of the record; nothing is compiled. It reports whether the record is well formed.
func (b record) decode(r *Route) bool {
	flags := b.flags()
	*r = Route{
		Pattern: b.pattern(), Address: b.address(), Origin: b.origin(), Pick: Pick(b[28]), Balance: Balance(b[29]), Order: b.order(),
		Fallback: flags&recFallback != 0, Optional: flags&recOptional != 0, DynamicHost: flags&recDynamicHost != 0,
		Retry: -1, ID: b.id(), pos: b.pos(),
	}
	for tail := (tagReader{rest: b.tail()}); len(tail.rest) > 0; {
		tag := tail.rest[0]
		tail.rest = tail.rest[1:]
		switch tag {
		case tagEnd:
		case tagWeight:
			r.Weight = tail.number()
		case tagHashKey:
			r.HashKey = tail.text()
		case tagWhen:
			r.When = tail.text()
		case tagTimeout:
			r.Timeout = time.Duration(tail.wideNumber())
		case tagRetry:
			r.Retry = tail.number() - 1
		case tagNote:
			r.Note = tail.text()
		case tagName:
			r.Name = tail.text()
		case tagLine:
			r.line = tail.number()
		case tagColumn:
			r.column = tail.number()
		case tagCapabilities:
			r.Capabilities = tail.text()
		case tagDurability:
			r.Durability = Durability(tail.keyword(len(durabilityNames)))
		case tagSelector:
			r.Selector = tail.text()
		case tagDeadLetter:
			r.DeadLetter = tail.text()
		case tagEncode:
			r.Encode = Encoding(tail.keyword(len(encodingNames)))
		case tagMode:
			r.Mode = Mode(tail.keyword(len(modeNames)))
		default:
			return false
		}
		if tail.bad {
			return false
		}
	}
	return int(r.Pick) < len(pickNames) && int(r.Balance) < len(balanceNames)
}

// tagReader reads the values of the tagged columns of a record.
type tagReader struct {
	rest record
	bad  bool // a value was malformed
}

func (t *tagReader) number() int {
	n := t.wideNumber()
	t.bad = t.bad || n > math.MaxInt || n < math.MinInt
	return int(n)
}

func (t *tagReader) wideNumber() int64 {
	n, used := binary.Varint(t.rest)
	if used <= 0 {
		t.bad = true
		return 0
	}
	t.rest = t.rest[used:]
	return n
}

// keyword reads the index of one of count names.
func (t *tagReader) keyword(count int) int {
	n := t.number()
	t.bad = t.bad || uint(n) >= uint(count)
	return n
}

func (t *tagReader) text() string {
	n, used := binary.Uvarint(t.rest)
	if used <= 0 || n > uint64(len(t.rest)-used) {
		t.bad = true
		return ""
	}
	s := t.rest.text(used, int(n))
	t.rest = t.rest[used+int(n):]
	return s
}
