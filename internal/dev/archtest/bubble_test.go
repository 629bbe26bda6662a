package archtest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A direct call crashes only now and then under the race detector, so it would not be noticed.
func TestSimulatedClocksStartThroughBubble(t *testing.T) {
	const call = "synctest.Test" + "("
	for _, p := range packages(t) {
		for _, file := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
			text, err := os.ReadFile(filepath.Join(p.Dir, file))
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(string(text), call) {
				t.Errorf("%s/%s calls synctest.Test: call bubble.Test of internal/dev/testutil/bubble", p.path(), file)
			}
		}
	}
}
