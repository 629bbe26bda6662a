package routetable

import (
	"slices"
	"strings"
)

// Expect is one line of a table file's own test: the hops that an address must lead to.
type Expect struct {
	Address    string
	Hops       []string          // in any order; none is unrouted or discarded
	Target     string            // the link's target, empty for none
	Properties map[string]string // of the message; see ParseProperty for their types
	Line       int               // in the file
}

// ExpectFailure is an Expect that the table does not meet.
type ExpectFailure struct {
	Expect Expect
	Got    []string
	Msg    string
}

// CheckExpect explains every address and compares the hops as sets of canonical text. An empty list, null and "null" all mean discarded,
// and the empty list unrouted too; "null" for an address that no route matches is a failure.
func CheckExpect(s *Snapshot, expects []Expect) []ExpectFailure {
	var failures []ExpectFailure
	for _, e := range expects {
		properties, bad := e.typedProperties()
		got := s.Explain(e.Address, e.Target, PropertiesOf(properties)).Hops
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
		if msg == "" && !sameHops(got, want) {
			msg = "got " + hopList(got) + ", want " + hopList(want) + bad
		}
		if msg != "" {
			failures = append(failures, ExpectFailure{Expect: e, Got: got, Msg: arrowField(e.Address) + ": " + msg})
		}
	}
	return failures
}

// typedProperties returns the properties of the expected message, and a remark on those whose value
// is not of their type. Each is also there as a string under its whole key, as in release 0.1.0.
func (e *Expect) typedProperties() (properties map[string]any, bad string) {
	properties = map[string]any{}
	for _, key := range sortedKeys(e.Properties) {
		properties[key] = e.Properties[key]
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
		return len(got) == 0 || len(got) == 1 && got[0] == NullAddress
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
