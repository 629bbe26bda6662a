package index

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"strings"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// outline describes the shape of a form: how many segments it has, and which of them are wildcards.
// It begins with a fixed number of leading segments. If the form has a wildcard that matches
// slashes, a gap of one or more segments follows, and then a fixed number of trailing segments.
type outline struct {
	before  uint8  // the number of leading segments
	after   uint8  // the number of trailing segments; 0 unless deep
	deep    bool   // a gap follows the leading segments; otherwise the address ends there
	least   uint8  // the fewest segments that an address can have; exact unless deep
	wild    uint16 // bit i is set if leading segment i has a wildcard
	wildEnd uint8  // bit i is set if segment i from the end has a wildcard
	salt    uint64 // a hash of the other fields
}

// Bounds of the segments that are looked at.
const (
	maxLevels = 16 // segments counted from the start
	maxTail   = 8  // segments counted from the end
)

func newOutline(before, after int, deep bool, wild uint16, wildEnd uint8) outline {
	o := outline{before: uint8(before), after: uint8(after), deep: deep, least: uint8(before), wild: wild, wildEnd: wildEnd}
	salt := uint64(before)<<40 | uint64(after)<<48 | uint64(wildEnd)<<16 | uint64(wild)
	if deep {
		o.least += uint8(after) + 1
		salt |= 1 << 63
	}
	o.salt = mix(gramSeed, salt)
	return o
}

// segments holds the segments of a form, from which its outline and its key are computed. Any
// literal text in a segment with a wildcard is ignored here, and left to the matcher.
type segments struct {
	// The struct holds no pointer to itself, so that it can stay on the stack.
	fromStart    [maxLevels]pathPart
	toEnd        [maxTail]pathPart
	starts, ends int  // the used lengths of fromStart and toEnd
	long         bool // the form has more leading segments than an outline can describe
	deep         bool
	// the form has literals after its first slash-matching wildcard that the key omits
	more     bool
	literals int // the number of non-empty segments without a wildcard

	inDeep bool     // the current segment has a wildcard that matches slashes
	under  pathPart // the segment that is being read
}

func (p *segments) before() []pathPart { return p.fromStart[:p.starts] }
func (p *segments) after() []pathPart  { return p.toEnd[:p.ends] }

// pathPart is one segment of a form. It is either literal text or has a wildcard.
type pathPart struct {
	text string
	wild bool
}

// read splits a form into segments. A form with too many segments counts as having no literals.
func (p *segments) read(f *pattern.Form) {
	f.Walk(p.literal, p.wildcard)
	p.step()
	for _, list := range [...][]pathPart{p.before(), p.after()} {
		for i := range list {
			if !list[i].wild && list[i].text != "" {
				p.literals++
			}
		}
	}
	if p.long {
		p.literals = 0
	}
}

func (p *segments) literal(lit string) {
	for {
		i := strings.IndexByte(lit, '/')
		if i < 0 {
			break
		}
		p.under.text += lit[:i]
		p.step()
		lit = lit[i+1:]
	}
	p.under.text += lit
}

func (p *segments) wildcard(deep bool) {
	p.under.wild = true
	if !deep {
		return
	}
	if p.deep { // The gap reaches from the first slash-matching wildcard to the last.
		p.more = p.more || p.ends > 0 || len(p.under.text) > 1
		p.ends = 0
	}
	p.deep = true
	p.inDeep = true
	p.under.text = ""
}

// step ends a segment.
func (p *segments) step() {
	switch {
	case p.inDeep: // The segment is part of the gap.
		p.more = p.more || len(p.under.text) > 1
	case !p.deep && p.starts == maxLevels:
		p.long = true
	case !p.deep:
		p.fromStart[p.starts] = p.under
		p.starts++
	case p.ends == maxTail:
		p.more = true
		copy(p.toEnd[:], p.toEnd[1:])
		p.toEnd[maxTail-1] = p.under
	default:
		p.toEnd[p.ends] = p.under
		p.ends++
	}
	p.inDeep = false
	p.under = pathPart{}
}

// outline returns the outline and the key.
func (p *segments) outline() (o outline, key uint64) {
	var sum uint64
	var wild uint16
	var wildEnd uint8
	for i, one := range p.before() {
		if one.wild {
			wild |= 1 << i
		} else {
			sum += fromStart(hashSegment(one.text), i)
		}
	}
	for i := range p.ends {
		if one := p.toEnd[p.ends-1-i]; one.wild {
			wildEnd |= 1 << i
		} else {
			sum += fromEnd(hashSegment(one.text), i)
		}
	}
	o = newOutline(p.starts, p.ends, p.deep, wild, wildEnd)
	return o, fold(sum ^ o.salt)
}

// fromStart and fromEnd combine the hash of a segment with its position i.
func fromStart(h uint64, i int) uint64 { return bits.RotateLeft64(h, 4*i) }
func fromEnd(h uint64, i int) uint64   { return bits.RotateLeft64(h, 4*i+2) }

// hashSegment hashes a segment, which is usually a few bytes, by one multiplication of its two
// ends, as wyhash does.
func hashSegment(s string) uint64 {
	var a, b uint64
	n := len(s)
	p := unsafe.Slice(unsafe.StringData(s), n)
	switch le := binary.LittleEndian; {
	case n > 16:
		a = maphash.String(seed, s)
	case n >= 8:
		a = le.Uint64(p)
		b = le.Uint64(p[n-8:])
	case n >= 4:
		a = uint64(le.Uint32(p))
		b = uint64(le.Uint32(p[n-4:]))
	case n > 0:
		a = uint64(p[0])<<16 | uint64(p[n/2])<<8 | uint64(p[n-1])
	}
	hi, lo := bits.Mul64(a^segmentSeed, b^gramSeed^uint64(n)*0x9e3779b97f4a7c15)
	return hi ^ lo
}

var segmentSeed = maphash.String(seed, "segment")

// parts are the hashes of an address's segments.
type parts struct {
	count int                   // the number of segments
	hash  [maxLevels]uint64     // the hashes of the leading segments
	start [maxLevels + 1]uint64 // start[i] is the combined hash of the first i segments
	tail  [maxTail]uint64       // the hashes from the end; set only if count > maxLevels
}

// findPaths adds the keys that the segments of addr have in each outline.
func (x *Index) findPaths(p *Probes, addr string) {
	var a parts
	a.read(addr)
	filter := x.paths.bits
	for i := range x.outlines {
		o := &x.outlines[i]
		if n := int(o.least); a.count < n || (a.count > n && !o.deep) {
			continue
		}
		sum := a.start[o.before]
		for w := o.wild; w != 0; w &= w - 1 {
			at := bits.TrailingZeros16(w)
			sum -= fromStart(a.hash[at&(maxLevels-1)], at)
		}
		if o.after > 0 {
			sum += a.end(o)
		}
		if h := fold(sum ^ o.salt); hasBits(filter, h) {
			p.add(x, h)
		}
	}
}

// read reads the segments.
func (a *parts) read(addr string) {
	sum := uint64(0)
	rest := addr
	for n := range maxLevels {
		end := strings.IndexByte(rest, '/')
		if end < 0 {
			a.count = n + 1
			end = len(rest)
		}
		h := hashSegment(rest[:end])
		sum += fromStart(h, n)
		a.hash[n] = h
		a.start[n+1] = sum
		if a.count > 0 {
			return
		}
		rest = rest[end+1:]
	}
	a.count = maxLevels + 1 + strings.Count(rest, "/")
	rest = addr
	for i := range a.tail {
		at := strings.LastIndexByte(rest, '/')
		a.tail[i] = hashSegment(rest[at+1:])
		rest = rest[:at]
	}
}

// end returns the combined hash of the trailing segments that are literal in the outline.
func (a *parts) end(o *outline) (sum uint64) {
	for i := range int(o.after) {
		switch {
		case o.wildEnd>>i&1 != 0:
		case a.count <= maxLevels:
			sum += fromEnd(a.hash[a.count-1-i], i)
		default:
			sum += fromEnd(a.tail[i], i)
		}
	}
	return sum
}
