package routetable

// warnSpaces appends a warning for each name of a route that has spaces at its ends. It is not a part
// of warnRoute, since for a file it is one of the [File.Notices], which a router logs.
func warnSpaces(dst []Warning, r *Route) []Warning {
	for _, field := range [...]struct{ name, text string }{
		{"the pattern", r.Pattern}, {"the address", r.Address}, {"dead-letter", r.DeadLetter},
	} {
		if trimBlanks(field.text) != field.text {
			dst = append(dst, warning(r, field.name+" begins or ends with a space, which counts as a part of it: remove the space"))
		}
	}
	return dst
}
