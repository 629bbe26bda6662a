package routetable

import (
	"cmp"
	"strings"
	"testing"
)

func TestOnlyAMaskInPlaceOfTheUserinfoCounts(t *testing.T) {
	for address, want := range map[string]bool{
		"amqp://***@h/q": true, "***@h:1": true, "amqps://***@$1": true,
		"amqp://u:pw@h": false, "amqp://u:***@h": false, "amqp://h/***@q": false, "route:***@q": false, "null": false,
	} {
		if got := IsMasked(address); got != want {
			t.Errorf("IsMasked(%q) = %v", address, got)
		}
	}
}

func TestAMaskedRouteIsFoundInPlainAndPackedFiles(t *testing.T) {
	const table = "a --> amqp://u:pw@h\nb --> null\n"
	for _, packed := range []bool{false, true} {
		for text, want := range map[string]bool{table: false, table + "c --> amqp://***@h\nd --> null\n": true} {
			f, err := parseFile("t", strings.Clone(text), packed)
			if err != nil {
				t.Fatal(err)
			}
			if r := f.FirstWithBadLogin(); want != (r != nil) || want && r.Pattern != "c" {
				t.Errorf("packed %v, %q: got %v", packed, text, r)
			}
		}
	}
}

func TestOnlyThePasswordsOfURLsAreMasked(t *testing.T) {
	for text, want := range map[string]string{
		"amqp://ann:pw@b/q":             "amqp://***@b/q",
		"amqps://:p@ss@b:5671/q@r":      "amqps://***@b:5671/q@r",
		"amqp://ann:p/w@b/*":            "amqp://***@b/*",
		"amqp://ann:1234@b":             "amqp://***@b",
		`{"a":"x://u:p\"w@h","b":"@c"}`: `{"a":"x://***@h","b":"@c"}`,
		`{"a":"amqp://h:1","b":"u@h"}`:  "",
		"amqp://ann@b/q":                "",
		"amqp://%:%@%/*":                "",
		"amqp://b:5672/ann@example.com": "",
		"amqp://[::1]:5672/a@b":         "",
		"topic:a@b":                     "",
	} {
		if got := MaskSecrets(text); got != cmp.Or(want, text) || HasPassword(text) != (want != "") {
			t.Errorf("%s: got %s, and HasPassword %t", text, got, HasPassword(text))
		}
	}
}
