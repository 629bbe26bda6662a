package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

func utf16LE(text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		b = append(b, byte(unit), byte(unit>>8))
	}
	return string(b)
}

func writeTemp(t *testing.T, name, text string) string {
	t.Helper()
	name = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestEditsKeepAFileAsItWasSaved(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, before, after string }{
		{"t", "Title\n-----\na → h\nb → NULL\n", "Title\n-----\na → h\nb → NULL\nc → g\n"},
		{"t", "Match: First\na\u00a0–>\u00a0h\n", "Match: First\na\u00a0–>\u00a0h\nc –>\u00a0g\n"},
		{"t", "# B\xfcro\na=>h\n", "# B\xfcro\na=>h\nc=>g\n"},
		{"t", "\ufeffa --> h\r\n\ufeffb --> h\r\n", "a --> h\r\nb --> h\r\nc --> g\r\n"},
		{"t", "Title\n-----\n", "Title\n-----\nc --> g\n"},
		{"t", utf16LE("ä --> h # é\r\n"), "ä --> h # é\r\nc --> g\r\n"},
		{"t.yaml", utf16LE("routes:\n- {pattern: a, address: h}\n"), "routes:\n- {pattern: a, address: h}\n- {pattern: c, address: g}\n"},
		{"t.yaml", "Match: first\nroutes:\n-\u00a0{pattern: a, address: h}\n", "Match: first\nroutes:\n- {pattern: a, address: h}\n- {pattern: c, address: g}\n"},
		{"t.yaml", "- {pattern: a, address: h, origin: operator}\n", "match: all\nroutes:\n  - {pattern: a, address: h}\n  - {pattern: c, address: g}\n"},
		{"t.json", "[]\n", "[\n  {\n    \"pattern\": \"c\",\n    \"address\": \"g\",\n    \"pick\": \"all\",\n    \"order\": 0,\n    \"fallback\": false,\n    \"optional\": false,\n    \"origin\": \"operator\"\n  }\n]\n"},
		{"t", "match: all\n“a” --> NULL\n", "match: all\n\"“a”\" --> \"NULL\"\nc     --> g\n"},
	} {
		name := writeTemp(t, c.name, c.before)
		said := runLine(t, []string{"--file", name, "add", "c", "g"}, nil)
		if after, _ := os.ReadFile(name); string(after) != c.after {
			t.Errorf("%q: %sgot  %q\nwant %q", c.before, said, after, c.after)
		}
	}
}

func TestApplyDecodesAsATableFileDoes(t *testing.T) {
	t.Parallel()
	table := writeTemp(t, "t", "a --> h\n")
	script := writeTemp(t, "ops", utf16LE("add\u00a0büro NULL\r\n\ufeffadd c h\r\n"))
	said := runLine(t, []string{"--file", table, "apply", script}, nil)
	if got, _ := os.ReadFile(table); string(got) != "a --> h\nbüro --> null\nc --> h\n" {
		t.Errorf("%sgot %q", said, got)
	}
}

func TestAListLoadsAsTheTableItWas(t *testing.T) {
	t.Parallel()
	table := writeTemp(t, "t", `match: first
"“a”" --> "NULL" ; note="“x”\ny"
"b\u00a0" --> "h:1,g:2" ; pick=any ; balance=weighted ; weight=2 ; timeout=1s ; retry=0
"c\u0085\x7f\u200b" --> null ; name=n
"x\n y\u00a0\n\u00a0z" --> topic:t
123 --> amqp://h/q ; capabilities=queue ; durability=configuration
`)
	for _, form := range []string{"json", "yaml"} {
		list, _, _ := routectl(t, "--file", table, "list", "-o", form)
		got, errs, _ := routectl(t, "--file", table, "diff", writeTemp(t, "list", list))
		if !strings.HasPrefix(got, "no difference\n") {
			t.Errorf("-o %s: %s", form, got+errs)
		}
	}
}
