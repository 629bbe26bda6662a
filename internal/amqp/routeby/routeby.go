package routeby

const (
	// To tries the message's own address first.
	To = "to"
	// Target tries the link's target first.
	Target = "target"
)

// IsValid reports whether a listener may have the value. The empty value is the default.
func IsValid(value string) bool { return value == "" || value == To || value == Target }
