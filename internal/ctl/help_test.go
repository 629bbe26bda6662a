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

func TestHelpBeginsWithTheCommands(t *testing.T) {
	t.Parallel()
	help, _, _ := routectl(t, "--help")
	if before, _, _ := strings.Cut(help, "\n  add "); strings.Count(before, "\n") >= 9 {
		t.Errorf("the first command is not within ten lines:\n%s", help)
	}
	groups := strings.Split(help, "\n\n")[2:]
	for i, names := range []string{"add replace delete clear load store", "survey move retire"} {
		for name := range strings.FieldsSeq(names) {
			if !strings.Contains(groups[i], "\n  "+name+" ") {
				t.Errorf("%s is not in this group:\n%s", name, groups[i])
			}
		}
	}
	wantParts(t, "the help", help, "backup | --url URL | Exit status: | Examples:")
	if out, _, status := routectl(t, "help"); status != exitDone || !strings.HasPrefix(out, strings.Split(help, "Flags:")[0]) {
		t.Errorf("routectl help: status %d:\n%s", status, out)
	}
	if out, errs, status := routectl(t); status != exitUsage || out != "" || errs != help+"routectl: no command given\n" {
		t.Errorf("routectl: status %d:\n%s%s", status, out, errs)
	}
}

func TestAnUnknownCommandGetsASuggestion(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"stauts":                       "status",
		"STATUS":                       "status",
		"routes":                       "list",
		"rm":                           "delete",
		"remove orders amqp://a":       "delete",
		"revert":                       "rollback or undo",
		"rolback 3":                    "rollback",
		"--url amqp://a stauts":        "status",
		"-o json rm orders --dry-run":  "delete",
		"help revert":                  "rollback or undo",
		"user rm alice --users u.yaml": "remove",
		"cluster stauts":               "status",
	} {
		out, errs, status := routectl(t, strings.Fields(line)...)
		if status != exitUsage || out != "" {
			t.Errorf("%s: status %d and the output %q, want %d and none", line, status, out, exitUsage)
		}
		if !strings.Contains(errs, "did you mean "+want+"?") || strings.Count(errs, "\n") != 1 {
			t.Errorf("%s: got %q, want one line that suggests %s", line, errs, want)
		}
	}
}
