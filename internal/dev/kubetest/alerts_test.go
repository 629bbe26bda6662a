//go:build heavy

package kubetest

import (
	"regexp"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"
)

// renderRules returns the rule file of the release "fingerpost" in a namespace.
func renderRules(t *testing.T, namespace string) any {
	t.Helper()
	resources := render(t, chartDir, "--namespace", namespace, "--set", "monitoring.enabled=true")
	return at(resources["PrometheusRule/fingerpost"], "spec")
}

func formatYAML(t *testing.T, value any) string {
	t.Helper()
	text, err := yaml.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Whatever word is left of an expression without these parts is a selector that lacks the scope.
var (
	scopedSelector = regexp.MustCompile(`[\w:]*\{job="fingerpost", namespace="prod"[^}]*\}`)
	otherSyntax    = regexp.MustCompile(`\w+ +(by|without) *\([^)]*\)|\b(by|without|on|ignoring|group_left|group_right) *\([^)]*\)|` +
		`\w+\(|\b(and|or|unless|bool|offset|\d\w*)\b`)
)

func TestEverySelectorOfTheRulesNamesItsRelease(t *testing.T) {
	t.Parallel()
	for _, group := range at(renderRules(t, "prod"), "groups").([]any) {
		for _, rule := range at(group, "rules").([]any) {
			expression := at(rule, "expr").(string)
			rest := otherSyntax.ReplaceAllString(scopedSelector.ReplaceAllString(expression, " "), " ")
			if !scopedSelector.MatchString(expression) || regexp.MustCompile(`[\w{]`).MatchString(rest) {
				t.Errorf("%q lacks the job or the namespace in %s", strings.TrimSpace(rest), expression)
			}
		}
	}
}

// The alerts' own tests run with two more releases that have the same faults: one in another namespace,
// and one with another name. In one more test, only those two are left.
func TestAlertsWatchOnlyTheirRelease(t *testing.T) {
	t.Parallel()
	const job = `job="fingerpost"`
	others := []string{job + `, namespace="staging"`, `job="east-fingerpost", namespace="prod"`}
	text := output(t, "cat", repository+"/deploy/prometheus/alerts_test.yaml")
	text = strings.ReplaceAll(text, "values: 0x", "values: 0+0x") // To YAML, 0x30 is a number.
	file := parseYAML[map[string]any](t, text)
	for _, test := range file["tests"].([]any) {
		var inputs []any
		given, _ := at(test, "input_series").([]any)
		for _, input := range given {
			for _, scope := range append(others, job+`, namespace="prod"`) {
				series := strings.Replace(at(input, "series").(string), job, "", 1)
				series = regexp.MustCompile(`\{(, )?`).ReplaceAllString(series, "{"+scope+", ")
				inputs = append(inputs, map[string]any{"series": series, "values": at(input, "values")})
			}
		}
		test.(map[string]any)["input_series"] = inputs
		for _, check := range at(test, "alert_rule_test").([]any) {
			alerts, _ := at(check, "exp_alerts").([]any)
			for _, alert := range alerts {
				labels := at(alert, "exp_labels").(map[string]any)
				labels["job"] = "fingerpost"
				labels["namespace"] = "prod"
			}
		}
	}
	file["tests"] = append(file["tests"].([]any), parseYAML[any](t, `
interval: 1m
input_series:
  - {series: 'up{`+others[0]+`}', values: 1x30}
  - {series: 'up{`+others[1]+`}', values: 1x30}
alert_rule_test:
  - alertname: FingerpostAbsent
    eval_time: 25m
    exp_alerts:
      - exp_labels: {job: fingerpost, namespace: prod, severity: critical}
        exp_annotations:
          summary: Prometheus knows no router in the job fingerpost.
          runbook: docs/guides/troubleshooting.md#prometheus-finds-no-router`))

	dir := t.TempDir()
	writeFile(t, dir, "alerts.yaml", formatYAML(t, renderRules(t, "prod")))
	output(t, "promtool", "test", "rules", writeFile(t, dir, "test.yaml", formatYAML(t, file)))
}
