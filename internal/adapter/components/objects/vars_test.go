package objects

import (
	"reflect"
	"testing"

	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
)

func TestVariablesReadBackAsWritten(t *testing.T) {
	for _, c := range []struct {
		written string
		value   rules.Value
		inRule  string
	}{
		{"01234", "01234", "01234"},
		{"1.10", "1.10", "1.10"},
		{"1234e56", "1234e56", "1234e56"},
		{"12345678901234567890", "12345678901234567890", "12345678901234567890"},
		{"2026-01-02", "2026-01-02", "2026-01-02"},
		{"0x1F", "0x1F", "0x1F"},
		{"1_000", "1_000", "1_000"},
		{".inf", ".inf", ".inf"},
		{"*zip", "007", "007"},
		{"[1.9, 1.10]", []string{"1.9", "1.10"}, `{^1\.9$|^1\.10$}`},
		{"[1, 20]", []float64{1, 20}, "{^1$|^20$}"},
		{"123456", 123456.0, "123456"},
		{"-1.5", -1.5, "-1.5"},
		{"!!float 1.10", 1.1, "1.1"},
		{"true", true, "true"},
	} {
		vars := "{zip: &zip 007, <<: {x: " + c.written + "}}"
		file, err := rules.ParseRuleFile([]byte("vars: " + vars))
		if err != nil {
			t.Fatalf("%s: %v", c.written, err)
		}
		o, err := Parse([]byte("platform: p\nenvironments: {e: {vars: " + vars + "}}"))
		if err != nil {
			t.Fatalf("%s: %v", c.written, err)
		}
		held, err := parseStored("environment/e", o.texts["environment/e"], "")
		if err != nil {
			t.Fatalf("%s: %v", c.written, err)
		}
		stored, err := rules.VarsOf(held.Environments["e"].Vars)
		if err != nil || !reflect.DeepEqual(file.Vars["x"], c.value) || !reflect.DeepEqual(stored, file.Vars) {
			t.Errorf("%s: got %#v, and as a stored object %#v, %v", c.written, file.Vars["x"], stored["x"], err)
		}
		template, _ := rules.ParseTemplate("{{.Vars.x}}")
		if got, err := template.Resolve(stored, nil); got != c.inRule {
			t.Errorf("%s: a rule has %s, %v", c.written, got, err)
		}
	}
}

func TestVariablesThatContainThemselvesAreRefused(t *testing.T) {
	for _, vars := range []string{"&a {x: *a}", "&a {<<: *a}", "&a {x: 1, <<: {x: *a}}"} {
		if _, err := rules.ParseRuleFile([]byte("vars: " + vars)); err == nil {
			t.Errorf("%s was read", vars)
		}
	}
}
