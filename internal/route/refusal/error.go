package refusal

// Error says what is wrong with the input, where, and what to do about it.
type Error struct {
	What  string // what is wrong
	Where string // the field, or the line and column; may be empty
	Hint  string // what to do; may be empty
}

func (e *Error) Error() string {
	s := e.What
	if e.Where != "" {
		s = e.Where + ": " + s
	}
	if e.Hint != "" {
		s += " (" + e.Hint + ")"
	}
	return s
}
