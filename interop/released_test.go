package interop

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// This test needs the built program. The other tests of the release are in internal/archtest/compat.
func TestReleasedFlagsOfTheRouterAreStillThere(t *testing.T) {
	t.Parallel()
	released, err := os.ReadFile("../testdata/surface-59a7cde/router.txt")
	if err != nil {
		t.Fatal(err)
	}
	help, err := exec.CommandContext(t.Context(), routerProgram, "--help").Output()
	if err != nil {
		t.Fatal(err)
	}
	_, flags, _ := strings.Cut(string(help), "\nFlags:\n")
	var got []string
	for line := range strings.Lines(flags) {
		for _, word := range strings.Fields(line) {
			if !strings.HasPrefix(word, "-") {
				break
			}
			got = append(got, strings.TrimSuffix(word, ","))
		}
	}
	for _, flag := range strings.Fields(string(released)) {
		if !slices.Contains(got, flag) {
			t.Errorf("the release has the flag %s, and this version does not", flag)
		}
	}
}
