package routetable

import (
	"encoding/binary"
	"os"
	"strings"
	"testing"
	"unicode/utf16"
)

func parse(t *testing.T, text string) *File {
	t.Helper()
	f, err := ParseFile("t", []byte(text))
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return f
}

// routesText is the match mode and the routes of a file, in one spelling.
func routesText(f *File) string {
	var b strings.Builder
	f.WriteRows(&b)
	return b.String()
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

func readText(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile("../testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

const twoRoutes = "orders --> 127.0.0.1:7001\naudit --> null\n"

func TestSavedFilesGiveTheCleanTable(t *testing.T) {
	t.Parallel()
	saved := func(name string) string { return readText(t, "saved-files/"+name) }
	cases := []struct{ text, want string }{
		{saved("null-capitals.routes"), twoRoutes},
		{saved("no-break-spaces.routes"), twoRoutes},
		{saved("two-files-joined.routes"), twoRoutes},
		{saved("utf-16.yaml"), twoRoutes},
		{saved("title-and-dashes.routes"), twoRoutes},
		{saved("word-processor-arrows.routes"), twoRoutes},
		{saved("capital-match.routes"), "match: first\n" + twoRoutes},
		{saved("messenger-sender.routes"), "COLOSSUS --> 1.2.3.4:6666\nGUARDIAN --> 1.2.3.4:6666\nHAL9000 --> 1.2.3.4:6666\nSKYNET --> 1.2.3.4:6666\n"},
		{saved("messenger-router.routes"), "COLOSSUS --> 5.6.7.8:1234\nCOLOSSUS --> 5.6.7.9:1234\nGUARDIAN --> 5.6.7.23:3456\nHAL9000 --> null\nSKYNET --> 5.6.7.99:6969\n"},
		{inUTF16(binary.BigEndian, "🦊 --> null\r\n"), "🦊 --> null\n"},
		{inUTF16(binary.LittleEndian, "orders --> 127.0.0.1:7001\n") + inUTF16(binary.LittleEndian, "audit --> null"), twoRoutes},
		{"# old Mac\rorders --> 127.0.0.1:7001\raudit --> null\r", twoRoutes},
		{"# B\xfcro\n" + twoRoutes, twoRoutes},
		{"Routes: production\n===\norders --> 127.0.0.1:7001\n---\n\nThose of 1.2.3.4:6666\n———\naudit --> nUll\n", twoRoutes},
		{"Routes\n------\nroutes:\n- {pattern: a, address: h}\n", "a --> h\n"},
		{"MATCH : First\u00a0# why\n" + twoRoutes, "match: first\n" + twoRoutes},
		{"Match: first\nroutes:\n- {pattern: a, address: \"NULL\"}\n", "match: first\na --> null\n"},
		{"match: all\norders --> 127.0.0.1:7001\naudit -->  NULL\n", "match: all\n" + twoRoutes},
		{"match: all\na --> NULL ; selector=x\n", "match: all\na --> null ; selector=x\n"}, // which had no selectors
		{"routes:\n\u00a0\u00a0-\u00a0pattern:\u00a0a\u00a0\n\u00a0 \u00a0 address:\u202fh\u00a0# c\n  - {pattern: \"b\u00a0c\",\u00a0address: h\u00a0}\n", "a --> h\n\"b\\u00a0c\" --> h\n"},
		{`[{"pattern": "a-->b", "address": "null", "origin": "file:x", "matched": 3}, {"pattern": "q", "address": "link:7", "origin": "link:7"}]`, "\"a-->b\" --> null\n"},
		{"a->b --> h\nc=>d -> h\ne->\"h\"\n", "a->b --> h\nc=>d --> h\ne --> h\n"},
		{"it’s --> amqp://u:p,w@h/a,b\n❤️ --> topic:a,b\n", "it’s --> amqp://u:p,w@h/a,b\n❤️ --> topic:a,b\n"},
		{"```\n" + twoRoutes + "```\n", twoRoutes},
		{"```yaml\nroutes:\n- {pattern: a, address: h, pick: ANY, optional: TRUE, note: null}\n```\n", "a --> h ; pick=any ; optional\n"},
		{`{"routes": [{"pattern": "\ud83e\udd8a", "address": "h", "note": "\\ud83e\\udd8a"}]}`, `🦊 --> h ; note="\\ud83e\\udd8a"` + "\n"},
		{"pattern , address\na       , h\n", "a --> h\n"},
		{"a ---> h\n", "a --> h\n"},
		{`"“a”" --> "NULL"`, "\"“a”\" --> \"NULL\"\n"},
	}
	for _, a := range []string{"->", "=>", "==>", "→", "⇒", "–>", "—>", "−>", "-–>", "\uf0e0"} {
		cases = append(cases, struct{ text, want string }{"orders " + a + " 127.0.0.1:7001\naudit" + a + "null\nexpect: audit " + a + " NULL\n", twoRoutes})
	}
	for _, c := range cases {
		if f := parse(t, c.text); routesText(f) != c.want || len(f.Notices()) > 0 {
			t.Errorf("%q: got\n%s%v\nwant\n%s", c.text, routesText(f), f.Notices(), c.want)
		}
	}
}

func TestFilesWarnOfWhatReadsOtherwiseThanItLooks(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`" a" --> h`:                             "the pattern begins or ends with a space",
		`- {pattern: a, address: "amqp://h/q "}`: "the address begins or ends with a space",
		"pattern,address\n a ,h\n":               "is read without it",
		"a--->h\n":                               "a part of the pattern",
		"a --> h ; pick=any ; balance=weighted ; weight=0\n": "counts as 1",
	} {
		if got := parse(t, text).Notices(); len(got) != 1 || !strings.Contains(got[0].What, want) {
			t.Errorf("%q: got %v, want %q", text, got, want)
		}
	}
}

func TestAmbiguousFilesAreRefused(t *testing.T) {
	t.Parallel()
	saved := func(name string) string { return readText(t, "saved-files/"+name) }
	for _, c := range []struct{ text, line, cause string }{
		{saved("curly-quotes.yaml"), "2", "curly quotes"},
		{saved("windows-1252.routes"), "1", "not UTF-8: found the byte 0xFC"},
		{saved("two-addresses.routes"), "1", "each address needs its own route"},
		{"name;target\na;h\n", "1", "CSV, but no header names pattern and address: a table is lines of"},
		{"a\th\n", "1", "CSV"},
		{"\"a\",\"h\",\"note: x\"\n", "1", "CSV"},
		{"a --> h\n\"b\xfc\" --> h\n", "2", "not UTF-8"},
		{"a \x96> h\n", "1", "not UTF-8"},
		{"routes:\n- {pattern: b\xfc, address: h}\n", "2", "not UTF-8"},
		{"a\x00 \x00-\x00", "1", "UTF-16 without a byte order mark"},
		{"\xff\xfe\x00\x00a\x00\x00\x00", "1", "UTF-32"},
		{inUTF16(binary.LittleEndian, "a --> h\nb --> h") + "x", "2", "U+FFFD"},
		{"“a b” --> h\n", "1", "curly quotes"},
		{"a --> ‘h’\n", "1", "curly quotes"},
		{"a --> h ; note=“two words”\n", "1", "curly quotes"},
		{"routes:\n- {pattern: a, address: h, note: “a, b”}\n", "2", "curly quotes"},
		{"a\u200b --> h\n", "1", "invisible character U+200B"},
		{"\u200b\na --> h\n", "1", "U+200B"},
		{"a --> h\ufeffb\n", "1", "U+FEFF"},
		{"a\u00a0b --> h\n", "1", `\u00a0`},
		{"routes:\n- pattern: a\u00a0b\n  address: h\n", "2", "U+00A0"},
		{"a --> h1, h2\n", "1", "its own route"},
		{"a --> h1 h2\n", "1", "its own route"},
		{"a --> h:1;h:2\n", "1", "its own route"},
		{"a --> amqp://h/q,amqp://g/q\n", "1", "its own route"},
		{"a --> route:b,route:c\n", "1", "its own route"},
		{"match: all\nroutes:\n- {pattern: a, address: \"h:1, g:2\"}\n", "3", "its own route"},
		{"routes:\n- {pattern: a, address: [h, g]}\n", "2", "its own route"},
		{"a->b->c\n", "1", "one arrow"},
		{"a --> eu–west\n", "1", "hyphen"},
		{"Match: fist\na --> h\n", "1", "match mode"},
		{"orders 127.0.0.1:7001\n-----\na --> h\n", "1", "expected -->"},
		{"a --> h\nb -- null\n-----\n", "2", `found "--"`},
		{"a --> h\nb – broker\n-----\n", "2", "-->"},
		{"COLOSSUS 5.6.7.8\n-----\na --> h\n", "1", "expected -->"},
		{"match = first\n-----\na --> h\n", "1", "-->"},
		{"pattern --> address\n-----\na --> h\n", "1", "if it is a title"},
		{"Title\n\na --> h\n", "1", "expected -->"},
		{`[{"pattern": "b\ufffdro", "address": "h", "origin": "operator"}]`, "1", "routectl store"},
	} {
		_, err := ParseFile("t", []byte(c.text))
		if err == nil || !strings.HasPrefix(err.Error(), "t: line "+c.line+",") || !strings.Contains(err.Error(), c.cause) {
			t.Errorf("%q: got %v, want line %s and %q", c.text, err, c.line, c.cause)
		}
	}
}

func TestOddFieldsOfTheReleaseOpen(t *testing.T) {
	t.Parallel()
	const dir = "compat/release-0.1.0/odd-fields/"
	state := t.TempDir()
	if err := os.CopyFS(state, os.DirFS("../testdata/"+dir+"state")); err != nil {
		t.Fatal(err)
	}
	table, err := Open(state, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	want := routesText(table.Snapshot().File(false))
	for _, route := range []string{`"“eu/*”" -->`, `"b\xfcro" -->`, `two --> "127.0.0.1:7001,127.0.0.1:7002"`, `audit --> "NULL"`, "audit --> null"} {
		if !strings.Contains(want, "\n"+route) || table.Snapshot().Len() != 20 {
			t.Fatalf("the state lacks %s, or another row:\n%s", route, want)
		}
	}
	for name, notices := range map[string]int{"stored.routes": 11, "stored-all.routes": 11, "stored.yaml": 5} {
		text := readText(t, dir+name)
		f := parse(t, text)
		if got := routesText(f); got != want || len(f.Notices()) != notices {
			t.Errorf("%s: got\n%s%v\nwant %d notices and\n%s", name, got, f.Notices(), notices, want)
		}
		if _, err := ParseFile(name, []byte(strings.Replace(text, " null", "  null", 1))); err == nil {
			t.Errorf("%s is taken for a stored file after an edit", name)
		}
		again := table.Snapshot().File(false)
		again.Keep(f)
		for _, write := range []func(*strings.Builder) error{
			func(b *strings.Builder) error { return again.WriteArrow(b) },
			func(b *strings.Builder) error { return again.WriteYAML(b) },
		} {
			var b strings.Builder
			write(&b)
			if back := parse(t, b.String()); routesText(back) != want || back.verbatim {
				t.Errorf("%s, stored again, is\n%s", name, b.String())
			}
		}
	}
}

func TestAFileCutShortBehindItsKeyIsEmpty(t *testing.T) {
	for text, want := range map[string]bool{"routes:\n": true, "match: all\n": true, "routes: []\n": false, "match: all\nroutes: []\n": false} {
		if f, err := ParseFile("t", []byte(text)); err != nil || f.Empty() != want {
			t.Errorf("%q: want empty %v; error %v", text, want, err)
		}
	}
}
