package pick

import "strings"

// Tried is a set of members that have refused a message. It is an immutable value, and the zero
// Tried is empty.
type Tried struct {
	low  uint64 // a bit for each of the first lowMembers members
	high string // a bit for each further member; a string, so that copies of the set can share it
}

const lowMembers = 64

// IsEmpty reports whether no member is in the set.
func (t Tried) IsEmpty() bool { return t == Tried{} }

// Has reports whether member i is in the set.
func (t Tried) Has(i int) bool {
	if i < lowMembers {
		return t.low&(1<<uint(i)) != 0
	}
	bit := uint(i - lowMembers)
	return bit/8 < uint(len(t.high)) && t.high[bit/8]&(1<<(bit%8)) != 0
}

// With returns the set with member i added. It allocates only for members from 64 on.
func (t Tried) With(i int32) Tried {
	if i < lowMembers {
		t.low |= 1 << uint(i)
		return t
	}
	bit := int(i - lowMembers)
	high := make([]byte, max(len(t.high), bit/8+1))
	copy(high, t.high)
	high[bit/8] |= 1 << (bit % 8)
	t.high = string(high)
	return t
}

// Without returns the set with member i removed. It allocates only for members from 64 on.
func (t Tried) Without(i int32) Tried {
	switch {
	case i < lowMembers:
		t.low &^= 1 << uint(i)
	case t.Has(int(i)):
		bit := int(i - lowMembers)
		high := []byte(t.high)
		high[bit/8] &^= 1 << (bit % 8)
		t.high = strings.TrimRight(string(high), "\x00") // Equal sets must compare as equal.
	}
	return t
}
