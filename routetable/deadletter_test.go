package routetable

import (
	"strings"
	"testing"
)

func TestABadDeadLetterNameIsRefused(t *testing.T) {
	for name, want := range map[string]string{
		"amqp://broker/dlq": "not a name", "$management": "reserved", "route:DLQ": "in front", "null": "not a name", "link:1": "not a name",
		"a\nb": "control", "\xff": "UTF-8", strings.Repeat("x", maxDeadLetter+1): "1 KiB",
	} {
		table := New()
		_, added := table.Add("orders", NullAddress, WithDeadLetter(name))
		for _, err := range []error{added, SetColumn(&Op{}, "dead-letter", name)} {
			if err == nil || !strings.Contains(err.Error(), want) || table.Snapshot().Len() != 0 {
				t.Errorf("%.20q: got %v, want %q", name, err, want)
			}
		}
	}
}

func TestLintSaysThatADeadLetterNameGetsNoCaptures(t *testing.T) {
	for name, want := range map[string]int{"dead/$1": 1, "dead/${1}": 1, "dead/us$": 0} {
		table := New()
		if _, err := table.Add("orders/*", NullAddress, WithDeadLetter(name)); err != nil {
			t.Fatal(err)
		}
		if got := table.Snapshot().Lint(); len(got) != want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
