package shellword

import (
	"os/exec"
	"strings"
	"testing"
)

var awkward = []string{
	"", "plain", "two words", "*", "/???", "~", "#x", "=ls", "{a,b}", "a;b", "a|b", "a&b", "<a", "!!", "$0", "$(echo x)", "`echo x`",
	"it's", `"a"`, `a\`, `\'; echo x #`, `'$(echo x)'`, "***@$HOME", "%s", "a\x1b[2Jb", "it's\n", "\\\x07\xff", "\u202eé",
}

func TestBashReadsAQuotedWordUnchanged(t *testing.T) {
	for name, quote := range map[string]func(string) string{"Quote": Quote, "QuoteDouble": QuoteDouble} {
		line := `printf '%s\0'`
		for _, word := range awkward {
			line += " " + quote(word)
		}
		out, err := exec.CommandContext(t.Context(), "bash", "-c", line).Output()
		if want := strings.Join(awkward, "\x00") + "\x00"; err != nil || string(out) != want {
			t.Errorf("%s: %s has printed %q, %v, want %q", name, line, out, err, want)
		}
		if !isPrintable(line) {
			t.Errorf("%s: %q has control characters", name, line)
		}
	}
}

func TestOnlyQuotedLinesCountAsJoined(t *testing.T) {
	if line := Join(awkward...); !IsJoined(line) {
		t.Errorf("%s does not count as joined", line)
	}
	for _, line := range []string{"", "a; b", "a $(b)", `a "$b"`, "a 'b", "a 'b'$(c)'d'", `a '\'' b`, `a $'\'' b`, "a '\n'", "a b*", "a b…"} {
		if IsJoined(line) {
			t.Errorf("%q counts as joined", line)
		}
	}
}
