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
			if raw, ok, err := LookupAnnotation(section, string(key)); len(key) > 0 && !seen[string(key)] && err == nil && (!ok || !bytes.Equal(raw, value)) {
				t.Fatalf("%q is % x, and % x by lookup", key, value, raw)
			}
			seen[string(key)], again, n = true, append(again, entry...), n+1
		}
		v, _, err := ParseValue(section, nil)
		described, _ := v.(Described)
		want, isMap := described.Value.(Map)
		if err != nil || !isMap || len(want) == 0 {
			return
		}
		v, rest, err := ParseValue(EndSection(again, start, n), nil)
		if e.IsMalformed() || err != nil || len(rest) > 0 || len(v.(Described).Value.(Map)) != len(want) {
			t.Fatalf("%v became %v: %v", want, v, err)
		}
	})
}
