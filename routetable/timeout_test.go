package routetable

import (
	"testing"
	"time"
)

func TestATimeoutMayBeGivenInDays(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{"1d": 24 * time.Hour, "1.5d2h": 38 * time.Hour, "d": 0, "-1d": 0, "1day": 0, "999999d": 0} {
		if got, err := parseTimeout(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%s: got %v, %v, want %v", text, got, err, want)
		}
	}
}
