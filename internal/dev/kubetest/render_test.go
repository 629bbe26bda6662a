//go:build heavy

package kubetest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/app"
)

const (
	repository = "../../.."
	chartDir   = repository + "/deploy/helm/fingerpost"
	valuesDir  = repository + "/deploy/helm/testdata/"
	firstChart = "4c935acc" // the commit of 0.8.0
)

func helmProgram() string {
	return filepath.Join(cmp.Or(os.Getenv("DEPLOY_TOOLS"), repository+"/.tools/deploy-tools"), "bin", "helm")
}

// output runs a program that must succeed, and returns its standard output.
func output(t *testing.T, program string, arguments ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, arguments...)
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &complaints)
	}
	return string(out)
}

func writeFile(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func parseYAML[T any](t *testing.T, text string) (value T) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &value); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return value
}

// at returns the value at a path of keys such as spec.selector, or nil.
func at(value any, path string) any {
	for key := range strings.SplitSeq(path, ".") {
		fields, _ := value.(map[string]any)
		value = fields[key]
	}
	return value
}

// render returns the resources of the release "fingerpost" by their kind and name, such as Service/fingerpost.
func render(t *testing.T, chart string, flags ...string) map[string]any {
	t.Helper()
	text := output(t, helmProgram(), append([]string{"template", "fingerpost", chart}, flags...)...)
	resources := map[string]any{}
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var resource any
		if err := decoder.Decode(&resource); errors.Is(err, io.EOF) {
			return resources
		} else if err != nil {
			t.Fatal(err)
		}
		if resource != nil {
			resources[fmt.Sprint(at(resource, "kind"), "/", at(resource, "metadata.name"))] = resource
		}
	}
}

// renderPod returns the spec of the routers' pods for the value config.
func renderPod(t *testing.T, config string) any {
	t.Helper()
	resources := render(t, chartDir, "-f", writeFile(t, t.TempDir(), "values.yaml", "config: "+config))
	return at(resources["StatefulSet/fingerpost"], "spec.template.spec")
}

func TestThePodsGraceFollowsTheConfiguration(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{"60s", "0"}, {"0", "1m"}, {"0s", "0s"}, {"1m30s", "2h"}, {"1.5m", ".5h"}, {"1d12h", "0.25d"}, {"+90s", "100.s"}, {"010m", "0ms"},
		{"90500ms", "1ns"}, {"70000000us", "70000000µs"}, {"70000000μs", "70000000000ns"}, {"30s1m30s", "2562h"},
	} {
		spread := time.Duration(parseYAML[app.Duration](t, c[0]))
		grace := cmp.Or(time.Duration(parseYAML[app.Duration](t, c[1])), 10*time.Second)
		want := max(45*time.Second, spread+grace+25*time.Second)
		pod := renderPod(t, fmt.Sprintf("{shutdownSpread: %s, shutdownGrace: %s}", c[0], c[1]))
		got := time.Duration(at(pod, "terminationGracePeriodSeconds").(int)) * time.Second
		if got < want || got >= want+time.Second {
			t.Errorf("%q: got %v, want %v", c, got, want)
		}
	}
}

func TestTheSpoolsVolumeFollowsTheConfiguration(t *testing.T) {
	t.Parallel()
	const gibibyte = 1 << 30
	for _, size := range []string{
		"0", "16MiB", "20GiB", "20Gi", "20gib", "20 GB", "100G", "100gb", "7.5GiB", "1TiB", "0.5T", "20480Mi", "90000M",
		"90000000k", "90000000KiB", "21474836481", `"21474836480"`, "21474836480B", "21474836480 B",
	} {
		want := max(4*gibibyte, parseYAML[app.Size](t, size)) + gibibyte
		volumes := at(renderPod(t, "{limits: {spool: "+size+"}}"), "volumes").([]any)
		if got := at(volumes[len(volumes)-1], "emptyDir.sizeLimit"); got != fmt.Sprintf("%dGi", (want+gibibyte-1)/gibibyte) {
			t.Errorf("%s: got %s, want %d bytes rounded up", size, got, want)
		}
	}
}

func TestAMemoryLimitThatOutgrowsThePodGetsAWarning(t *testing.T) {
	t.Parallel()
	for values, wantsWarning := range map[string]bool{
		"members=3":                                             false,
		"config.limits.memory=750MiB":                           false,
		"config.limits.memory=751Mi":                            true,
		"config.limits.memory=1G":                               true,
		"config.limits.memory=4294967296":                       true,
		"config.limits.memory=4GiB,resources.limits.memory=6Gi": false,
	} {
		out := output(t, helmProgram(), "install", "east", chartDir, "--dry-run=client", "--set", values)
		manifests, notes, _ := strings.Cut(out, "\nNOTES:")
		for _, text := range []string{manifests, notes} {
			if strings.Contains(text, "WARNING: config.limits.memory") != wantsWarning {
				t.Errorf("with %s, want a warning: %v, in\n%s", values, wantsWarning, text)
			}
		}
	}
}

func TestPodsCanBePlaced(t *testing.T) {
	t.Parallel()
	values := parseYAML[any](t, output(t, "cat", valuesDir+"placed.yaml"))
	resources := render(t, chartDir, "-f", valuesDir+"placed.yaml")
	for name, ownAnnotation := range map[string]string{"StatefulSet/fingerpost": "router.yaml", "Deployment/fingerpost-relay": "checksum/config"} {
		pod := at(resources[name], "spec.template")
		for _, key := range []string{"nodeSelector", "tolerations"} {
			if got := at(pod, "spec."+key); !reflect.DeepEqual(got, at(values, key)) {
				t.Errorf("%s has the %s %v", name, key, got)
			}
		}
		annotations := at(pod, "metadata.annotations").(map[string]any)
		for key, want := range at(values, "podAnnotations").(map[string]any) {
			if annotations[key] != want || annotations[ownAnnotation] == nil {
				t.Errorf("%s has the annotations %q, want also %s and %s", name, annotations, key, ownAnnotation)
			}
		}
	}
	routers := resources["StatefulSet/fingerpost"]
	want := at(values, "topologySpreadConstraints").([]any)
	want[0].(map[string]any)["labelSelector"] = at(routers, "spec.selector")
	if got := at(routers, "spec.template.spec.topologySpreadConstraints"); !reflect.DeepEqual(got, want) {
		t.Errorf("got the constraints %v, want %v", got, want)
	}
}

func TestTheChartCanBeAnOptionalDependency(t *testing.T) {
	t.Parallel()
	chart, err := filepath.Abs(chartDir)
	if err != nil {
		t.Fatal(err)
	}
	parent := t.TempDir()
	writeFile(t, parent, "Chart.yaml", fmt.Sprintf(`{apiVersion: v2, name: shop, version: 1.0.0,
  dependencies: [{name: fingerpost, version: "*", repository: "file://%s", condition: fingerpost.enabled}]}`, chart))
	writeFile(t, parent, "values.yaml", "{global: {team: shop}, fingerpost: {monitoring: {enabled: true}}}")
	output(t, helmProgram(), "dependency", "update", "--skip-refresh", parent)

	if got := render(t, parent, "--set", "fingerpost.enabled=false"); len(got) != 0 {
		t.Errorf("the disabled chart has %d resources", len(got))
	}
	got := render(t, parent, "--set", "fingerpost.enabled=true")
	for name, want := range render(t, chartDir, "--set", "monitoring.enabled=true") {
		if got[name] == nil || !reflect.DeepEqual(at(got[name], "spec"), at(want, "spec")) {
			t.Errorf("as a dependency, %s is %v, want %v", name, got[name], want)
		}
	}
}

func TestTheChartMakesASite(t *testing.T) {
	t.Parallel()
	resources := render(t, chartDir, "-f", valuesDir+"site.yaml")
	pod := at(resources["StatefulSet/fingerpost"], "spec.template")
	text := at(pod, "metadata.annotations").(map[string]any)["router.yaml"].(string)
	config := parseYAML[app.Config](t, text)
	const hub = "amqps://hub.example:5671"
	if want := (app.Join{URL: hub, Names: []string{"NEWS", "orders/*", "topic:prices"}}); !reflect.DeepEqual(config.Join, want) {
		t.Errorf("got the join %v, want %v", config.Join, want)
	}
	wantHops := []app.Hop{
		{URL: "amqps://broker.example:5671", Login: "client"},
		{
			URL: hub, User: "east", PasswordFile: "/etc/fingerpost-join/password", CA: "/etc/fingerpost-join/ca.crt",
			Failover: []string{"amqps://hub2.example:5671"},
		},
	}
	if !reflect.DeepEqual(config.Hops, wantHops) {
		t.Errorf("got the hops %+v, want %+v", config.Hops, wantHops)
	}
	if spec := fmt.Sprint(at(pod, "spec")); !strings.Contains(spec, "/etc/fingerpost-join") || !strings.Contains(spec, "secretName:hub") {
		t.Errorf("the pod does not mount the hub's secret: %s", spec)
	}
	if all := fmt.Sprint(resources); strings.Contains(all, "8338") || strings.Contains(all, "port:rembus") {
		t.Errorf("Rembus is off, and its port remains: %s", all)
	}
}

// An upgrade fails if it changes a selector or a volume's claim, and a changed pod restarts.
func TestTheFirstChartsValuesStillUpgrade(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	output(t, "bash", "-ec", `git -C "$0" archive "$1":deploy/helm | tar -x -C "$2"`, repository, firstChart, dir)
	// With --reuse-values, the new chart gets the old chart's defaults in place of its own.
	output(t, "bash", "-ec", `cp -R "$0" "$1/reusing"; cp "$1/fingerpost/values.yaml" "$1/reusing"`, chartDir, dir)
	sameTag := writeFile(t, dir, "tag.yaml", "image: {tag: same}")
	for _, values := range []string{
		"{}",
		output(t, "cat", chartDir+"/../testdata/home.yaml"), // The first chart did not ask before it sent passwords in clear.
		output(t, "cat", dir+"/testdata/relay.yaml"),
		output(t, "cat", dir+"/testdata/secure.yaml"),
		`image: {repository: "localhost:5000/f", tag: "1@sha256:0123"}`,
		`image: {repository: "r.example/f:1@sha256", tag: "0123"}`,
		`config: {shutdownGrace: "${GRACE}", shutdownSpread: null, limits: {spool: "${SPOOL}", memory: "${GOMEMLIMIT}"}}`,
		`config: {limits: null}`,
	} {
		flags := []string{"-f", sameTag, "-f", writeFile(t, dir, "values.yaml", values)}
		before := render(t, dir+"/fingerpost", flags...)
		for _, chart := range []string{chartDir, dir + "/reusing"} {
			after := render(t, chart, flags...)
			for name, old := range before {
				if name != "PrometheusRule/fingerpost" && !reflect.DeepEqual(at(after[name], "spec"), at(old, "spec")) {
					t.Errorf("with %s, %s changes from\n%v to\n%v", values, name, at(old, "spec"), at(after[name], "spec"))
				}
			}
		}
	}
}

func TestEveryResourceHasHelmsLabels(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	output(t, helmProgram(), "package", chartDir, "--version", "1.2.3+4.dirty", "--destination", dir)
	for name, resource := range render(t, dir+"/fingerpost-1.2.3+4.dirty.tgz", "-f", valuesDir+"relay.yaml") {
		labels, _ := at(resource, "metadata.labels").(map[string]any)
		if labels["app.kubernetes.io/managed-by"] != "Helm" || labels["helm.sh/chart"] != "fingerpost-1.2.3_4.dirty" {
			t.Errorf("%s has the labels %v", name, labels)
		}
	}
}
