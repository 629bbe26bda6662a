package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUpdateReplacesOnlyItsOwnTable(t *testing.T) {
	path := filepath.Join(t.TempDir(), "page.md")
	const after = "\nText.\n\n<!-- bench: b -->\n| kept |\n"
	if err := os.WriteFile(path, []byte("<!-- bench: a -->\n| old |\n| old |\n"+after), 0o600); err != nil {
		t.Fatal(err)
	}
	f := compare("$1", ns, []float64{900, 3000, 1500}, "relay", []float64{300, 1000, 1000}).against("free", []float64{0, 0, 0})
	if err := updatePage(path, "a", markdown([]figure{f})); err != nil {
		t.Fatal(err)
	}
	want := "<!-- bench: a -->\n" + markdown(nil) +
		"| $1 | 1.50 µs | 900 ns – 3.00 µs | relay | 1.00 µs | 3.00× |\n| | | | free | 0 ns |  |\n" + after
	if got, _ := os.ReadFile(path); string(got) != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if err := updatePage(path, "c", "text\n"); err != nil {
		t.Fatal(err)
	}
	if got, _ := os.ReadFile(path); string(got) != want {
		t.Errorf("a suite without a marker has changed the page to\n%s", got)
	}
}

func TestARunOfSomeWorkloadsKeepsTheRowsOfTheOthers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "page.md")
	head := block("a", markdown(nil))
	if err := os.WriteFile(path, []byte(head+"| x (2 copies lost) | old |\n| y | old |\n\nText.\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := updateRows(path, "a", markdown(nil)+"| x | new |\n| z | new |\n"); err != nil {
		t.Fatal(err)
	}
	want := head + "| x | new |\n| y | old |\n| z | new |\n\nText.\n"
	if got, _ := os.ReadFile(path); string(got) != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestEveryTableOfTheResultsHasASuite(t *testing.T) {
	page, err := os.ReadFile("RESULTS.md")
	if err != nil {
		t.Fatal(err)
	}
	known := strings.Count(string(page), block("machine", ""))
	for _, s := range suites {
		known += min(1, strings.Count(string(page), block(s.name, "")))
	}
	if markers := strings.Count(string(page), "<!-- bench: "); markers != known {
		t.Errorf("RESULTS.md has %d markers, of which %d are the first of a suite", markers, known)
	}
}
