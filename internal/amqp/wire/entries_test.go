package wire

import (
	"bytes"
	"testing"
)

// Of a section that ParseValue takes, Entries finds what LookupAnnotation does, and the entries make the same map again.
func FuzzEntries(f *testing.F) {
	for _, size := range []int{1, 240, 300} {
		section, _ := (&Message{MessageAnnotations: Map{
			{Key: Symbol("a"), Value: string(make([]byte, size))}, {Key: uint64(1), Value: List{"x"}}, {Key: Symbol("b"), Value: List{"y"}}, {Key: "c", Value: true},
		}}).Append(nil)
		f.Add(section)
	}
	f.Fuzz(func(t *testing.T, section []byte) {
		var e Entries
		e.Reset(section)
		again, start := BeginSection(nil, CodeMessageAnnotations)
		n, seen := 0, map[string]bool{}
		for e.Next() {
			entry, key, value := e.Entry(), e.Key(), e.Value()
			raw, ok, err := LookupAnnotation(section, string(key))
			isFirst := len(key) > 0 && !seen[string(key)]
			if isFirst && err == nil {
				if !ok || !bytes.Equal(raw, value) {
					t.Fatalf("the lookup of %q gives % x (found: %v), want % x", key, raw, ok, value)
				}
			}
			seen[string(key)], again, n = true, append(again, entry...), n+1
		}
		v, _, err := ParseValue(section)
		described, _ := v.(Described)
		want, isMap := described.Value.(Map)
		if err != nil || !isMap || len(want) == 0 {
			return
		}
		v, rest, err := ParseValue(EndSection(again, start, n))
		if e.IsMalformed() {
			t.Fatalf("the entries of %v count as malformed, want them read", want)
		}
		if err != nil || len(rest) > 0 || len(v.(Described).Value.(Map)) != len(want) {
			t.Fatalf("%v is rebuilt as %v with %d bytes left, %v; want as many entries and nothing left", want, v, len(rest), err)
		}
	})
}
