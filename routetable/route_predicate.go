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

// CompileWhen parses a predicate:
//
//	rule   = and { "||" and }
//	and    = not { "&&" not }
//	not    = "!" not | "(" rule ")" | call
//	call   = NAME "(" [ STRING { "," STRING } [ "," ] ] ")"
//	STRING = `raw` | "Go-quoted"
//
// Spaces and Go comments may stand between words. The names are case-sensitive:
//
//	All()            always holds
//	Property(k, v)   the property k has the text v; a v of the form {regex} must match the whole
//	                 text, and {} only requires that the property is present
//	Type(t)          the property type ends with t, in any letter case
//	Method(m, ...)   the property method is one of the arguments, in any letter case
//	Header(k, v)     one of the values (JoinValues) of HeaderProperty(k) matches v, as in Property
//	Query(k, v)      the same for QueryProperty(k)
//	Host(p)          the property host matches p, split at "."
//	Path(p)          the property path matches p, split at "/"
//	PathPrefix(p)    the first parts of the path match p
//
// Each part of p is a literal or a placeholder: {}, {name} or {name:regex}. The error is a
// *RefusedError.
//
// It serves the router itself.
func CompileWhen(text string) (*When, error) { return predicate.Compile(text) }

// CompileSelector parses a JMS message selector, such as "region = 'eu' AND amount > 1000". The
// language is defined by JMS 2.0, section 3.8.1; docs/reference/selectors.md describes it. A blank
// selector always holds. The error is a *RefusedError that gives the column.
//
// A selector asks its property function for TypedProperty(name). If the function answers false, the
// selector asks for the plain name and takes the text as a string.
//
// It serves the router itself.
func CompileSelector(text string) (*When, error) { return predicate.CompileBoth("", text) }

// TypedProperty returns the name under which a selector asks for a property or a JMS header with its
// type. A property function that knows types answers with the AMQP encoding of the value, or of null
// if there is none. It gives a uuid or a char as a string. PropertiesOf makes such a function.
//
// It serves the router itself.
func TypedProperty(name string) string { return predicate.TypedProperty(name) }

// PropertiesOf returns a property function for when predicates and selectors, which answers from a
// copy of values. A value is a string, a []byte, a bool, a number, a time.Time, a [16]byte (a uuid) or
// nil. A value of another type is present but equals nothing.
//
// A JMS header is looked up by its own name ("JMSType"), then by the name of its AMQP field
// ("subject"), and otherwise has its default. The function is safe for concurrent use.
//
// It serves the router itself.
func PropertiesOf(values map[string]any) func(name string) (string, bool) {
	return predicate.PropertiesOf(values)
}

// HeaderProperty returns the name of the property that holds the values of the HTTP header k.
//
// It serves the router itself.
func HeaderProperty(k string) string { return predicate.HeaderProperty(k) }

// QueryProperty returns the name of the property that holds the values of the query parameter k.
//
// It serves the router itself.
func QueryProperty(k string) string { return predicate.QueryProperty(k) }

// JoinValues returns the text of a property with several values. Line feeds separate the values;
// within a value a backslash is doubled and a line feed is written "\n". A property without values
// must be reported as absent.
//
// It serves the router itself.
func JoinValues(values []string) string { return predicate.JoinValues(values) }
