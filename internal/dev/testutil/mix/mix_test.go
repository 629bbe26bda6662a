package mix_test

import (
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/mix"
)

func TestARouteAfterTheLastIsNew(t *testing.T) {
	m := mix.Mix{Rows: 1000}
	if a, b := m.Row(999).Address, m.Row(1000).Address; a == b {
		t.Errorf("got %s twice", a)
	}
	if !slices.Equal(m.Addresses(50, 7, mix.All), m.Addresses(50, 7, mix.All)) {
		t.Error("the same seed gives other addresses")
	}
}
