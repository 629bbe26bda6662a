package dedup

import (
	"slices"
	"strings"
	"testing"
)

func TestAListKeepsTheFirstOfEachKeyInOrder(t *testing.T) {
	if got := By([]string{"b", "A", "B", "a", "c"}, strings.ToLower); !slices.Equal(got, []string{"b", "A", "c"}) {
		t.Errorf("got %q", got)
	}
}
