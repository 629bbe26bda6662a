package routetable

import "github.com/fingerpost/fingerpost/internal/route/predicate"

// When is a compiled predicate over the properties of a message. In its methods, property is a
// func(name string) (text string, ok bool):
//
//	Match(property) bool
//		evaluates the predicate.
//	Capture(dst []Capture, property) (captures []Capture, suffix string, hasSuffix bool)
//		appends what the placeholders of a predicate that holds have matched, and returns the
//		part of the path behind a PathPrefix. Of two captures with one name the later counts.
//	Cover(prefix string) []string
//		returns patterns that match prefix followed by every path for which the predicate can hold.
//	String() string
//		returns the source text.
//
// It serves the router itself.
type When = predicate.When

// Capture is what a placeholder of a predicate matched. Its fields are the strings Name and Value.
type Capture = predicate.Capture
