package archtest

import (
	"flag"
	"os"
	"strings"
	"testing"
)

var updateDocs = flag.Bool("update-docs", false, "rewrite the generated files")

const generatedAlerts = "# Generated from deploy/prometheus/alerts.yaml by \"make docs\". Do not edit.\n"

const prometheusRuleHeader = `apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: fingerpost
spec:
`

// Kustomize cannot include a file in a resource, and a chart cannot read outside its folder. So each
// holds a copy of the alerts.
func TestPrometheusRuleHasTheAlerts(t *testing.T) {
	const alerts = "deploy/prometheus/alerts.yaml"
	for _, c := range []struct{ file, header, indent string }{
		{"deploy/kubernetes-monitoring/prometheusrule.yaml", prometheusRuleHeader, "  "},
		{"deploy/helm/fingerpost/files/alerts.yaml", "", ""},
	} {
		want := generatedAlerts + c.header
		for line := range strings.Lines(pagesAt(t, alerts)[alerts]) {
			if line == "\n" {
				want += line
			} else if !strings.HasPrefix(line, "#") {
				want += c.indent + line
			}
		}
		if *updateDocs {
			if err := os.WriteFile("../../../"+c.file, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if pagesAt(t, c.file)[c.file] != want {
			t.Errorf("%s differs from %s: run make docs", c.file, alerts)
		}
	}
}
