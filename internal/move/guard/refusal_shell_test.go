package guard

import (
	"os/exec"
	"strings"
	"testing"
)

func TestShellWordsHaveNoControlCharacters(t *testing.T) {
	for _, word := range []string{"a\x1b[2Jb", "it's\n", "\\\x07\xff", "\u202eé"} {
		line := ShellWords("printf", "%s", word)
		out, err := exec.Command("bash", "-c", line).Output()
		if err != nil || string(out) != word || strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r > '~' }) {
			t.Errorf("%q has printed %q, %v", line, out, err)
		}
	}
}
