package predicate

import (
	"errors"
	"net/textproto"
	"strings"
)

// test is one compiled call, such as Path("/a"), or one comparison of a selector.
type test struct {
	kind       testKind
	matchesAny bool // {}: any value

	// negated is set under an odd number of negations. There an unknown result counts as holding, so
	// that the negation does not. This reduces three-valued logic to two-way steps.
	negated bool

	key       string     // the property that it reads
	condition *condition // set for the tests of a selector

	path  pathPattern
	value string
	list  []string // the arguments of Method
	re    *wholeRegexp
}

type testKind uint8

const (
	testAll testKind = iota
	testProperty
	testValues // one of the values of a property
	testType
	testMethod
	testPath

	// The tests of a selector follow.
	testIn // also used for a property that equals a literal
	testLike
	testNull
	testCompare
)

// testsByName gives each test's number of arguments (-1 is any) and its constructor. On an error,
// at is the index of the bad argument, or -1.
var testsByName = map[string]struct {
	arguments int
	make      func(t *test, args []string) (at int, err error)
}{
	"All":      {0, func(t *test, _ []string) (int, error) { return 0, nil }},
	"Property": {2, func(t *test, a []string) (int, error) { return t.compare(testProperty, a[0], a[0], a[1]) }},
	"Header": {2, func(t *test, a []string) (int, error) {
		return t.compare(testValues, a[0], HeaderProperty(a[0]), a[1])
	}},
	"Query": {2, func(t *test, a []string) (int, error) {
		return t.compare(testValues, a[0], QueryProperty(a[0]), a[1])
	}},
	"Type": {1, func(t *test, a []string) (int, error) {
		t.kind = testType
		t.key = "type"
		t.value = a[0]
		return 0, nil
	}},
	"Method": {-1, func(t *test, a []string) (int, error) {
		t.kind = testMethod
		t.key = "method"
		t.list = a
		return 0, nil
	}},
	"Host":       {1, func(t *test, a []string) (int, error) { return t.parsePath("host", a[0], '.', false) }},
	"Path":       {1, func(t *test, a []string) (int, error) { return t.parsePath("path", a[0], '/', false) }},
	"PathPrefix": {1, func(t *test, a []string) (int, error) { return t.parsePath("path", a[0], '/', true) }},
}

const testNames = "All, Property, Type, Method, Header, Query, Host, Path, PathPrefix"

// HeaderProperty returns the name of the property that Header(k, …) reads.
func HeaderProperty(k string) string { return "header:" + textproto.CanonicalMIMEHeaderKey(k) }

// QueryProperty returns the name of the property that Query(k, …) reads.
func QueryProperty(k string) string { return "query:" + k }

// JoinValues returns the text of a property with several values. Line feeds separate the values;
// within a value a backslash is doubled and a line feed is written "\n". A property without values
// must be reported as absent.
func JoinValues(values []string) string {
	if len(values) == 1 && strings.IndexByte(values[0], '\n') < 0 && strings.IndexByte(values[0], '\\') < 0 {
		return values[0]
	}
	var b strings.Builder
	for i, v := range values {
		if i > 0 {
			b.WriteByte('\n')
		}
		valueEscape.WriteString(&b, v)
	}
	return b.String()
}

var (
	valueEscape   = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	valueUnescape = strings.NewReplacer(`\\`, `\`, `\n`, "\n")
)

// unescapeValue returns one of the values that JoinValues has joined.
func unescapeValue(v string) string {
	if strings.IndexByte(v, '\\') < 0 {
		return v
	}
	return valueUnescape.Replace(v)
}

// compare makes t a comparison of a property with a value or a {regex}.
func (t *test) compare(kind testKind, name, key, value string) (at int, err error) {
	if name == "" {
		return -1, errors.New("the property has no name")
	}
	t.kind = kind
	t.key = key
	t.value = value
	if !strings.HasPrefix(value, "{") || !strings.HasSuffix(value, "}") || len(value) < 2 {
		return 0, nil
	}
	body := value[1 : len(value)-1]
	t.matchesAny = body == ""
	t.re, err = parseRegexp(body)
	return 1, err
}

func (t *test) parsePath(key, text string, separator byte, prefix bool) (at int, err error) {
	t.kind = testPath
	t.key = key
	t.value = text
	return 0, t.path.parse(text, separator, prefix)
}

// captures reports whether the test produces captures when it holds.
func (t *test) captures() bool {
	return t.kind == testPath && (t.path.prefix || t.path.named)
}

// eval reports whether the test holds.
func (t *test) eval(property func(string) (string, bool)) bool {
	if t.condition != nil {
		result := t.truth(property)
		return result == isTrue || (result == isUnknown && t.negated)
	}
	if t.kind == testAll {
		return true
	}
	v, ok := property(t.key)
	switch t.kind {
	case testPath:
		return t.path.match(v, ok)
	case testType:
		return ok && (v == t.value || (len(v) >= len(t.value) && strings.EqualFold(v[len(v)-len(t.value):], t.value)))
	case testMethod:
		for _, m := range t.list {
			if ok && strings.EqualFold(v, m) {
				return true
			}
		}
		return false
	case testValues:
		return ok && t.matchAnyValue(v)
	}
	return ok && t.matchValue(v)
}

func (t *test) matchValue(v string) bool {
	switch {
	case t.matchesAny:
		return true
	case t.re != nil:
		return t.re.MatchString(v)
	}
	return v == t.value
}

// matchAnyValue reports whether one of the joined values in text matches.
func (t *test) matchAnyValue(text string) bool {
	for {
		v, rest, more := strings.Cut(text, "\n")
		if t.matchValue(unescapeValue(v)) {
			return true
		}
		if !more {
			return false
		}
		text = rest
	}
}
