package refpage

import (
	"flag"
	"os"
	"testing"
)

var update = flag.Bool("update-docs", false, "write the generated pages under docs/")

// Check fails the test unless the file holds the page. With -update-docs it writes the file first.
func Check(t *testing.T, file, page string) {
	t.Helper()
	page = "<!-- Generated from the code by \"make docs\". Do not edit. -->\n" + page
	if *update {
		if err := os.WriteFile(file, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(file); err != nil || string(have) != page {
		t.Errorf(`%s is missing or out of date: run "make docs" and commit the result`, file)
	}
}
