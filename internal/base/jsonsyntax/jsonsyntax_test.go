package jsonsyntax

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestExplainNamesTheLineAndTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"{\n\"a\": 1,\n}":           "line 2: invalid JSON: a trailing comma before }",
		"{\"a\": [\r\n1,\r\n\r\n]}": "line 2: invalid JSON: a trailing comma before ]",
		"{\n// mine\n}":             "line 2: invalid JSON: a comment",
		"{\n\n“a”: 1}":              "line 3: invalid JSON: single or curly quotes",
		"{\u00a0}":                  "line 1: invalid JSON: a no-break space",
		"{\"a\": 1\n\"b\": 2}":      "line 2: invalid JSON: look for a missing comma",
		"{\"a\":\n1\n\n":            "line 2: invalid JSON: the text ends too early",
		"":                          "line 1: invalid JSON: the text ends too early",
	} {
		if err := Explain([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func FuzzExplain(f *testing.F) {
	f.Add([]byte(`{"a": [1, 2]}`))
	f.Add([]byte(`{"a": [1, 2,]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if err := Explain(text); (err == nil) != json.Valid(text) {
			t.Errorf("%q: got %v", text, err)
		}
	})
}
