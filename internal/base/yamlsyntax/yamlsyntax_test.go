package yamlsyntax

import (
	"errors"
	"strings"
	"testing"
)

func TestTheCharacterToBlameIsNamed(t *testing.T) {
	const star = "YAML takes an unquoted *"
	const fence = "YAML does not allow a backtick here: delete the lines of a Markdown fence"
	for text, want := range map[string]string{
		"```yaml\na: b\n```\n":                  "line 1: column 1: " + fence,
		"# `a`\r\n  ```\r\n  a: b\r\n  ```\r\n": "line 2: column 3: " + fence,
		"a: Path(`/`)\n```\n":                   "line 2: column 1: " + fence,
		"a: *":                                  "line 1: column 4: " + star,
		"a: [\"*\", b/*, *]":                    "line 1: column 15: " + star,
		"# a: *\na:\n  - *.eu\n  - *.us\n":      "line 3: column 5: " + star,
		"ü: {b: *-dead}":                        "line 1: column 8: " + star,
		"a:\n  **":                              "line 2: column 3: " + star,
		"a: %/b":                                "line 1: column 4: YAML does not allow an unquoted %",
		"#\tb\na:\n\t- *\n":                     "line 3: column 1: YAML does not allow a tab",
		"a:\n  - b: c\n\td: e\n":                "line 3: column 1: YAML does not allow a tab",
		"a:\u00a0b\nc: d\n":                     "line 1: column 3: " + NoBreakSpace,
		"a: “b: c”":                             "line 1: column 4: YAML does not take curly quotes",

		"%YAML 1.1\n---\na: \"it’s\"\t# b: *\nc: [": "yaml: line 4: did not find",
	} {
		if _, err := Decode([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestAnErrorThatIsNotOfSyntaxStays(t *testing.T) {
	err := errors.New("unknown key")
	if got := Explain([]byte("a: &x b\nc:\t*x\n"), err); got != err {
		t.Errorf("got %v, want %v", got, err)
	}
}
