package archtest

import (
	"flag"
	"os"
	"strings"
	"testing"
)

var updateDocs = flag.Bool("update-docs", false, "rewrite the generated files")

const prometheusRuleHeader = `# Generated from ../prometheus/alerts.yaml by "make docs". Do not edit.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: fingerpost
spec:
`

// Kustomize cannot include a file in a resource, so the PrometheusRule holds a copy of the alerts.
func TestPrometheusRuleHasTheAlerts(t *testing.T) {
	const alerts, rule = "deploy/prometheus/alerts.yaml", "deploy/kubernetes-monitoring/prometheusrule.yaml"
	want := prometheusRuleHeader
	for line := range strings.Lines(pagesAt(t, alerts)[alerts]) {
		if line == "\n" {
			want += line
		} else if !strings.HasPrefix(line, "#") {
			want += "  " + line
		}
	}
	if *updateDocs {
		if err := os.WriteFile("../../../"+rule, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if pagesAt(t, rule)[rule] != want {
		t.Errorf("%s differs from %s: run make docs", rule, alerts)
	}
}
