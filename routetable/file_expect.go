package routetable

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
)

// Expect is a test in a table file. It lists the hops that an address must lead to.
type Expect struct {
	// Address is the message's to.
	Address string
	// Hops lists the expected hops in any order. An empty list expects the message to be unrouted
	// or discarded. A name in the list, such as route:workers, must be reached, and is not looked up.
	Hops []string
	// Target is the target of the message's link. It is empty for an anonymous link.
	Target string
	// Properties holds the message's properties. See [ParseProperty] for their types.
	Properties map[string]string
	// Line is the number of the line in the file, counted from 1.
	Line int
}

// ExpectFailure is an Expect that the table does not meet.
type ExpectFailure struct {
	// Expect is the test that failed.
	Expect Expect
	// Got lists the hops that the address leads to.
	Got []string
	// Msg describes the failure.
	Msg string
}

// CheckExpect runs the tests against s and returns the failures. It compares hops as sets of
// canonical texts. Expecting null or "null" means that the message is discarded, so it fails for an
// address that no route matches. An empty list accepts both a discarded and an unrouted message.
//
// It serves the router itself.
func CheckExpect(s *Snapshot, expects []Expect) []ExpectFailure {
	return CheckExpectWith(expects, func(e *Expect, want []string) []string {
		return s.Explain(e.Address, e.Target, e.Property()).hopsUpTo(want)
	})
}

// CheckExpectWith is [CheckExpect] for the hops that reach returns. want has the canonical texts of the
// expected hops.
//
// It serves the router itself.
func CheckExpectWith(expects []Expect, reach func(e *Expect, want []string) []string) []ExpectFailure {
	var failures []ExpectFailure
	for _, e := range expects {
		_, bad := e.typedProperties()
		want := make([]string, 0, len(e.Hops))
		msg := ""
		for _, text := range e.Hops {
			h, err := ParseHop(text)
			if err != nil {
				msg = "the expected hop " + MaskUserinfo(text) + ": " + err.Error()
				break
			}
			want = append(want, h.Text)
		}
		got := reach(&e, want)
		if msg == "" && !sameHops(got, want) {
			msg = "got " + hopList(got) + ", want " + hopList(want) + bad
		}
		if msg != "" {
			failures = append(failures, ExpectFailure{Expect: e, Got: got, Msg: arrowField(e.Address) + ": " + msg})
		}
	}
	return failures
}

// hopsUpTo is like x.Hops, but each of the given names that the search reaches counts as a hop.
func (x *Explanation) hopsUpTo(names []string) []string {
	var reached []string
	choose := x.chooseUpTo(names, func(m Match) { reached = append(reached, m.Hop.Text) })
	hops := x.table.hops([]string{}, x.groups, choose, x.property)
	if len(reached) > 0 {
		hops = slices.DeleteFunc(hops, address.IsNull)
	}
	return append(hops, set(reached)...)
}

// Property returns the properties of the test's message, as [Snapshot.LookupInto] takes them.
//
// It serves the router itself.
func (e *Expect) Property() func(string) (string, bool) {
	properties, _ := e.typedProperties()
	return withTo(predicate.PropertiesOf(properties), e.Address)
}

// typedProperties returns the properties of the test's message, and a remark about each property
// whose value does not have its declared type.
func (e *Expect) typedProperties() (properties map[string]any, bad string) {
	properties = map[string]any{}
	for _, key := range slices.Sorted(maps.Keys(e.Properties)) {
		if name, value, err := ParseProperty(key, e.Properties[key]); err != nil {
			bad += "; property " + arrowField(key) + ": " + err.Error()
		} else {
			properties[name] = value
		}
	}
	return properties, bad
}

func sameHops(got, want []string) bool {
	if len(want) == 0 {
		return len(got) == 0 || (len(got) == 1 && got[0] == NullAddress)
	}
	return slices.Equal(set(got), set(want))
}

func set(texts []string) []string {
	s := slices.Clone(texts)
	slices.Sort(s)
	return slices.Compact(s)
}

func hopList(hops []string) string {
	if len(hops) == 0 {
		return "none"
	}
	return strings.Join(hops, ", ")
}

// Test returns the file's expect tests that fail. They are checked against the routes of the file or,
// if onto is not nil, against the configured routes of onto with the file merged into them. Learned
// routes never count, nor do lines that are marked as learned, so the result does not depend on who is
// attached. Neither f nor onto changes.
//
// It serves the router itself.
func (f *File) Test(onto *Snapshot) ([]ExpectFailure, error) {
	if len(f.Expect) == 0 {
		return nil, nil
	}
	t := New()
	load := t.Snapshot().ConfiguredPart(f, OriginOperator).Op(LoadMerge)
	load.chunks = nil // Only the real load may take over the file's memory.
	if onto != nil {
		base := Op{Verb: VerbLoad, records: []record{}, Match: onto.match, SetMatch: true}
		known := newFinder(onto)
		for rec := range onto.records {
			// A member of a cluster may have a route twice: from its own file, and from the shared table.
			isRepeated := onto.follows && !Shared(rec.origin()) && known.findRecord(rec.pattern(), rec.address(), rec.keyHash(), OriginOperator) != nil
			if Configured(rec.origin()) && !isRepeated {
				base.records = append(base.records, rec)
			}
		}
		if _, err := t.Apply(base); err != nil {
			return nil, err
		}
	}
	if _, err := t.Apply(load); err != nil {
		return nil, err
	}
	return CheckExpect(t.Snapshot(), f.Expect), nil
}

// String describes the failure in one line, for people to read.
func (x ExpectFailure) String() string {
	s := "expect test failed: " + shown(x.Msg)
	if x.Expect.Line > 0 {
		s = fmt.Sprintf("line %d: %s", x.Expect.Line, s)
	}
	return s
}

// WriteExpect writes each expect test on a line of its own, in the arrow form. It can follow [File.WriteRows].
//
// It serves the router itself.
func (f *File) WriteExpect(w io.Writer) error {
	b := bufio.NewWriter(w)
	for i := range f.Expect {
		b.WriteString(arrowExpectText(&f.Expect[i]) + "\n")
	}
	return b.Flush()
}

// ParseProperty parses a message property that a person wrote as KEY=TEXT. The key may end in a
// type suffix, and name is then the key without that suffix. The suffixes are ":int" or ":long" for
// an int64, ":float" or ":double" for a float64, ":bool" or ":boolean" for a bool, and ":string".
// Any other key is returned whole, with text as a string value. It returns an error if text is not
// a value of the type.
//
// It serves the router itself.
func ParseProperty(key, text string) (name string, value any, err error) {
	at := strings.LastIndexByte(key, ':')
	if at <= 0 {
		return key, text, nil
	}
	var want string
	switch key[at+1:] {
	case "string":
		value = text
	case "int", "long":
		value, err = strconv.ParseInt(text, 10, 64)
		want = "a whole number of at most 64 bits, such as 1500"
	case "float", "double":
		var f float64
		if f, err = strconv.ParseFloat(text, 64); math.IsNaN(f) || math.IsInf(f, 0) {
			err = strconv.ErrRange
		}
		value = f
		want = "a finite number, such as 2.5"
	case "bool", "boolean":
		value, err = strconv.ParseBool(strings.ToLower(text))
		want = "true or false"
	default:
		return key, text, nil
	}
	if err != nil {
		return "", nil, fmt.Errorf("%.64q is not %s", text, want)
	}
	return key[:at], value, nil
}

// withTo returns a property function in which a selector's JMSDestination defaults to address.
func withTo(property func(string) (string, bool), address string) func(string) (string, bool) {
	if property == nil || address == "" {
		return property
	}
	own := predicate.PropertiesOf(map[string]any{"to": address})
	return func(name string) (string, bool) {
		value, ok := property(name)
		if name == wire.TypedPrefix+"JMSDestination" && value == wire.EncodedNull {
			return own(name)
		}
		return value, ok
	}
}
