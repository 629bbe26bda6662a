package jsonscan

import (
	"bytes"
	"encoding/json"
	"maps"
	"strings"
	"testing"
	"unicode/utf8"
)

const jsonDepth = 10_000 // the nesting limit of encoding/json

var seeds = []string{
	``, ` `, `null`, `tru`, `true false`, `0`, `-0.5e+3`, `01`, `1.`, `.5`, `-`, `1e`, `1E-`,
	`""`, `"abcdefghi\"jklmnop"`, `"\u00e9\b\f\n\r\t\/\\"`, `"\x"`, `"\u12g4"`, `"\u12"`, `"\`, "\"abcdefghijk\x1f\"",
	`"\ud83d\ude00"`, `"\ud800x"`, `"\ude00\ud83d\ude00"`, `"\ud800\n"`, "\"\xff\"", `"żółw żółw"`,
	`[]`, `[ ]`, `[`, `[,]`, `[1,]`, `[1 2]`, `[[]1]`, `[[],[]]`, `[[}]`, `[{]]`, `[{"a":[{}]},7]`, `[{"a"}]`, `[{1:2}]`,
	`{}`, `{} {}`, `{,}`, `{"a":1,}`, `{"a" 1}`, `{"a":}`, `{"a":1 "b":2}`, `{"a":1,"a":2}`, `{"a":{"b":1,}}`,
	"\n{ \"\\u0061\" :\t[ 1 , { \"b\" : null } ] ,\r\"c\":\"d\" } ", `{"` + strings.Repeat(`\n`, 40) + `":1}`,
	strings.Repeat(`[{"a":`, 70) + "1" + strings.Repeat("},2]", 70),
}

// check compares what the package accepts and decodes with encoding/json.
func check(t *testing.T, b []byte) {
	start := SkipSpace(b, 0)
	end := SkipValue(b, start, jsonDepth)
	valid := end >= 0 && SkipSpace(b, end) == len(b)
	if valid != json.Valid(b) {
		t.Fatalf("valid is %v, unlike encoding/json: %q", valid, b)
	}

	members := map[string]json.RawMessage{}
	o := ObjectAt(b, 0, jsonDepth-1)
	for name, value, ok := o.Next(); ok; name, value, ok = o.Next() {
		members[string(name)] = value
	}
	switch isObject := end >= 0 && b[start] == '{'; {
	case isObject && o.End() != end:
		t.Fatalf("the object ends at %d, want %d, where the value does: %q", o.End(), end, b)
	case !isObject && o.End() >= 0:
		t.Fatalf("an object ends at %d, want none in %q", o.End(), b)
	}
	if !valid || !utf8.Valid(b) { // encoding/json replaces bad UTF-8
		return
	}
	switch b[start] {
	case '{':
		var want map[string]json.RawMessage
		err := json.Unmarshal(b, &want)
		if err != nil || !maps.EqualFunc(members, want, func(a, b json.RawMessage) bool { return bytes.Equal(a, b) }) {
			t.Fatalf("got members %q, want %q (%v)", members, want, err)
		}
	case '"':
		var want string
		err := json.Unmarshal(b, &want)
		got, exact := Unescape(nil, b[start+1:end-1])
		if err != nil || string(got) != want {
			t.Fatalf("Unescape(%q) = %q, want %q (%v)", b, got, want, err)
		}
		if !exact && !strings.ContainsRune(want, utf8.RuneError) {
			t.Fatalf("Unescape(%q) is inexact, want it exact since no character is replaced", b)
		}
		if text, ok := Text(b[start:end]); ok != exact || ok && string(text) != want {
			t.Fatalf("Text gives %q, %v, want %q, %v", text, ok, want, exact)
		}
	}
}

func FuzzAgainstEncodingJSON(f *testing.F) {
	for _, text := range seeds {
		f.Add([]byte(text))
	}
	f.Fuzz(check)
}

func TestTheDepthLimitIsExact(t *testing.T) {
	for _, n := range []int{1, 63, 64, 65, 128, 129, jsonDepth} {
		for _, b := range []string{
			strings.Repeat("[", n) + strings.Repeat("]", n),
			strings.Repeat(`{"a":`, n) + "1" + strings.Repeat("}", n),
		} {
			if fits, over := SkipValue([]byte(b), 0, n), SkipValue([]byte(b), 0, n-1); fits != len(b) || over != -1 {
				t.Errorf("%d levels of %c: got %d and %d, want %d and -1", n, b[0], fits, over, len(b))
			}
		}
	}
}

func TestHalfASurrogatePairIsNoText(t *testing.T) {
	for value, want := range map[string]bool{`"\ud83d\ude00"`: true, `"\ufffd"`: true, `"\ud83d"`: false, `"\ude00\ud83d"`: false, `7`: false} {
		if _, ok := Text([]byte(value)); ok != want {
			t.Errorf("%s: ok is %v", value, ok)
		}
	}
}

func TestScanningAllocatesNothing(t *testing.T) {
	b := []byte(`{"\u006fp":"head","data":{"hello":["w\u00f6rld\n",{"a":1.5}]},"done":true}`)
	allocs := testing.AllocsPerRun(100, func() {
		o := ObjectAt(b, 0, jsonDepth)
		for _, value, ok := o.Next(); ok; _, value, ok = o.Next() {
			Text(value)
		}
		if o.End() != len(b) {
			t.Fatal("the object was not read")
		}
	})
	if allocs != 0 {
		t.Errorf("%v allocations", allocs)
	}
}
