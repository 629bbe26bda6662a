package ctl

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestEveryHelpSectionBelongsToACommand(t *testing.T) {
	t.Parallel()
	root := Command()
	for line := range strings.SplitSeq(helpText, "\n") {
		if utf8.RuneCountInString(line) > 100 {
			t.Errorf("help.txt: longer than 100 columns: %s", line)
		}
		if path, ok := strings.CutPrefix(line, "== "); ok {
			c, _, _ := root.Find(strings.Fields(path)[1:])
			if c.CommandPath() != path || c.Long == "" {
				t.Errorf("help.txt: %q is not the help of a command", path)
			}
		}
	}
}

func TestExamplesOfTheHelpAreValidCommandLines(t *testing.T) {
	t.Parallel()
	for _, section := range strings.Split(helpText, "\nExamples:\n")[1:] {
		examples, _, _ := strings.Cut(section, "\n\n")
		for line := range strings.Lines(examples) {
			_, command, _ := strings.Cut(line, "routectl ")
			words, _, err := splitLine(strings.TrimSpace(command))
			if err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			c, rest, err := Command().Find(words)
			if err == nil {
				err = c.ParseFlags(rest)
			}
			if err == nil {
				err = c.ValidateArgs(c.Flags().Args())
			}
			if err != nil {
				t.Errorf("%s: %v", strings.TrimSpace(line), err)
			}
		}
	}
}
