package predicate

import (
	"errors"
	"slices"
	"strings"
	"unicode/utf8"
)

// likePattern is the pattern of LIKE, split at each %. The first part must match at the start of a text
// and the last at its end. Each part between them takes its leftmost match, which is never wrong, so
// matching does not backtrack.
type likePattern struct {
	first, last []rune
	middle      []likePart
	open        bool // the pattern has a %
}

// likePart is a part between two %. A part without _ is searched for as text. A part with _ is
// searched for by the shift-and algorithm, in which bit i says that the first i+1 characters of the
// part match.
type likePart struct {
	text string

	length  int
	letters []rune   // the distinct characters, sorted; anyCharacter is first
	masks   []uint64 // one mask for each of letters: the positions that it matches
}

const (
	// anyCharacter represents _.
	anyCharacter rune = -1
	// noEscape is the escape character of a pattern that has none.
	noEscape rune = -1
	// maxLikePart bounds the work for each character of the text, and the size of masks.
	maxLikePart = 1024
)

var (
	errLastEscape = errors.New("the pattern ends with its escape character")
	errLongPart   = errors.New("the pattern has more than 1024 characters with a _ between two %")
)

func compileLike(text string, escape rune) (*likePattern, error) {
	parts := [][]rune{nil}
	escaped := false
	for _, c := range text {
		switch {
		case escaped:
			escaped = false
		case c == escape:
			escaped = true
			continue
		case c == '%':
			parts = append(parts, nil)
			continue
		case c == '_':
			c = anyCharacter
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], c)
	}
	if escaped {
		return nil, errLastEscape
	}
	p := &likePattern{first: parts[0], open: len(parts) > 1}
	if !p.open {
		return p, nil
	}
	p.last = parts[len(parts)-1]
	for _, part := range parts[1 : len(parts)-1] {
		switch {
		case len(part) == 0:
		case !slices.Contains(part, anyCharacter):
			p.middle = append(p.middle, likePart{text: string(part)})
		case len(part) > maxLikePart:
			return nil, errLongPart
		default:
			p.middle = append(p.middle, newWildPart(part))
		}
	}
	return p, nil
}

func newWildPart(part []rune) likePart {
	p := likePart{length: len(part), letters: slices.Compact(slices.Sorted(slices.Values(part)))}
	p.masks = make([]uint64, len(p.letters)*p.words())
	for i, c := range part {
		p.mask(c)[i/64] |= 1 << (i % 64)
	}
	for i := p.words(); i < len(p.masks); i++ {
		p.masks[i] |= p.masks[i%p.words()] // Every character matches where _ does.
	}
	return p
}

func (p *likePart) words() int { return (p.length + 63) / 64 }

// mask returns the positions that the character c matches.
func (p *likePart) mask(c rune) []uint64 {
	row, found := slices.BinarySearch(p.letters, c)
	if !found {
		row = 0
	}
	return p.masks[row*p.words():][:p.words()]
}

// after returns the text that follows the leftmost match of p.
func (p *likePart) after(text string) (rest string, found bool) {
	if p.length == 0 {
		_, rest, found = strings.Cut(text, p.text)
		return rest, found
	}
	var state [maxLikePart / 64]uint64
	for last := p.length - 1; text != ""; {
		c, size := utf8.DecodeRuneInString(text)
		text = text[size:]
		carry := uint64(1)
		for i, mask := range p.mask(c) {
			state[i], carry = (state[i]<<1|carry)&mask, state[i]>>63
		}
		if state[last/64]>>(last%64)&1 != 0 {
			return text, true
		}
	}
	return "", false
}

func (p *likePattern) match(text string) bool {
	for _, want := range p.first {
		c, size := utf8.DecodeRuneInString(text)
		if size == 0 || (c != want && want != anyCharacter) {
			return false
		}
		text = text[size:]
	}
	for _, want := range slices.Backward(p.last) {
		c, size := utf8.DecodeLastRuneInString(text)
		if size == 0 || (c != want && want != anyCharacter) {
			return false
		}
		text = text[:len(text)-size]
	}
	for i := range p.middle {
		var found bool
		text, found = p.middle[i].after(text)
		if !found {
			return false
		}
	}
	return p.open || text == ""
}
