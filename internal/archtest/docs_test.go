package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Links of the pages lead to files that are there, and to headings that these have.
func TestLinksOfTheDocsLeadSomewhere(t *testing.T) {
	top, _ := filepath.Glob("../../*.md")
	below, _ := filepath.Glob("../../*/*.md")
	link := regexp.MustCompile(`\]\(([\w./-]+)(?:#([\w-]+))?\)`)
	links := 0
	for _, page := range append(top, below...) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			links++
			file, heading := filepath.Join(filepath.Dir(page), m[1]), m[2]
			if _, err := os.Stat(file); err != nil {
				t.Errorf("%s: %v", page, err)
			} else if there, _ := os.ReadFile(file); heading != "" && !strings.Contains(strings.ReplaceAll(strings.ToLower(string(there)), " ", "-"), "#-"+heading+"\n") {
				t.Errorf("%s: %s has no heading %s", page, m[1], heading)
			}
		}
	}
	if links < 20 {
		t.Errorf("only %d links were found", links)
	}
}
