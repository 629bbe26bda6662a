package interop

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// releaseCommits maps the version of each release to its commit.
var releaseCommits = map[string]string{
	"0.1.0":  "59a7cde",
	"0.1.1":  "bf1e2c25",
	"0.2.0":  "0ed0c8d6",
	"0.3.0":  "c6260695",
	"0.4.0":  "40a9f9e8",
	"0.5.0":  "8c6f0b75",
	"0.6.0":  "039e2a5d",
	"0.7.0":  "34e0306e",
	"0.8.0":  "4c935acc",
	"0.9.0":  "6093405f",
	"0.10.0": "607ad260",
	"0.11.0": "6c91db41",
	"0.12.0": "024dc104",
	"0.13.0": "172a1ef4",
}

// lastRelease is the release with which this version may share a cluster.
const lastRelease = "0.13.0"

// This test needs the built program. The other tests of the releases are in internal/dev/archtest/compat.
func TestReleasedFlagsOfTheRouterAreStillThere(t *testing.T) {
	t.Parallel()
	help, err := exec.CommandContext(t.Context(), routerProgram, "--help").Output()
	if err != nil {
		t.Fatal(err)
	}
	_, flags, _ := strings.Cut(string(help), "\nFlags:\n")
	var got []string
	for line := range strings.Lines(flags) {
		for word := range strings.FieldsSeq(line) {
			if !strings.HasPrefix(word, "-") {
				break
			}
			name, _, _ := strings.Cut(strings.TrimSuffix(word, ","), "[") // as in --check[=true|false]
			got = append(got, name)
		}
	}
	released, err := os.ReadFile("../testdata/compat/surface-" + lastRelease + "/router.txt")
	if err != nil {
		t.Fatal(err)
	}
	for flag := range strings.FieldsSeq(string(released)) {
		if !slices.Contains(got, flag) {
			t.Errorf("release %s has the flag %s, and this version does not", lastRelease, flag)
		}
	}
}
