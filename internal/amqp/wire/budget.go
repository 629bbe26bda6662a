package wire

// Budget is how many more values may be decoded. A value of one byte takes at least 16 in memory, so
// the size of a message says little about its cost.
type Budget struct {
	Values int // at any depth, with the keys of maps
	Maps   int
}

// IsExceeded reports whether more was asked for than the budget allowed.
func (b *Budget) IsExceeded() bool { return b.Values < 0 || b.Maps < 0 }

// take counts a value with the format code c, and reports whether it is within the budget. A nil
// budget has no limit.
func (b *Budget) take(c byte) bool {
	if b == nil {
		return true
	}
	b.Values--
	if c == fmtMap8 || c == fmtMap32 {
		b.Maps--
	}
	return !b.IsExceeded()
}
