package problem

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

func TestEveryProblemTypeIsListed(t *testing.T) {
	source, err := os.ReadFile("problem.go")
	if err != nil {
		t.Fatal(err)
	}
	var declared []string
	for _, constant := range regexp.MustCompile(`\tType\w+ += "(.+?)"`).FindAllSubmatch(source, -1) {
		declared = append(declared, string(constant[1]))
	}
	if listed := Types(); !slices.Equal(listed, declared) {
		t.Errorf("Types has %q, and the constants are %q", listed, declared)
	}
}
