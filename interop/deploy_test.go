//go:build heavy

package interop

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// readDeployed decodes a file of deploy/, which is YAML or JSON.
func readDeployed(t *testing.T, name string, into any) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(deployDir, name))
	if err == nil {
		err = yaml.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

// pod is what the manifests give to one router.
type pod struct {
	name, config string
	env          []string // NAME=VALUE
}

// readPods returns the pods of deploy/kubernetes, with a scratch directory for their secret volumes.
func readPods(t *testing.T) []pod {
	t.Helper()
	secrets := t.TempDir()
	writeTexts(t, secrets, map[string]string{"tokens.yaml": "[{name: apps, token: a-long-secret}]", "password": "a-secret"})
	config := strings.NewReplacer("/etc/fingerpost-events", secrets, "/etc/fingerpost-nats", secrets).
		Replace(outputIn(t, deployDir, "cat", "kubernetes/router.yaml"))
	return podsOf(t, outputIn(t, deployDir, "cat", "kubernetes/statefulset.yaml"), config)
}

// podsOf does the part of Kubernetes: it names the pods, and fills in their environments.
func podsOf(t *testing.T, statefulSet, config string) (pods []pod) {
	t.Helper()
	type variable struct {
		Name, Value string
		From        map[string]map[string]string `yaml:"valueFrom"`
	}
	var set struct {
		Metadata struct{ Name string }
		Spec     struct {
			Replicas int
			Template struct {
				Spec struct{ Containers []struct{ Env []variable } }
			}
		}
	}
	if err := yaml.Unmarshal([]byte(statefulSet), &set); err != nil {
		t.Fatal(err)
	}
	for i := range set.Spec.Replicas {
		p := pod{name: fmt.Sprint(set.Metadata.Name, "-", i), config: config}
		var references []string
		for _, v := range set.Spec.Template.Spec.Containers[0].Env {
			if v.From["fieldRef"]["fieldPath"] == "metadata.name" {
				v.Value = p.name
			}
			v.Value = strings.NewReplacer(references...).Replace(v.Value)
			references = append(references, "$("+v.Name+")", v.Value)
			p.env = append(p.env, v.Name+"="+v.Value)
		}
		pods = append(pods, p)
	}
	if len(pods) < 3 {
		t.Fatalf("the StatefulSet has %d pods, want at least 3", len(pods))
	}
	return pods
}

func TestDeployedConfigurationsAreValid(t *testing.T) {
	t.Parallel()
	outputIn(t, deployDir, routerProgram, "--check", "--config", "docker/router.yaml")
	for _, p := range readPods(t) {
		outputIn(t, deployDir, "env", append(p.env, routerProgram, "--check", "--config", scratchFile(t, "router.yaml", p.config))...)
	}
	outputIn(t, deployDir, "promtool", "check", "config", "prometheus/prometheus.yaml")
	outputIn(t, deployDir, "promtool", "test", "rules", "prometheus/alerts_test.yaml")
}

// The documented "docker run" lets a client of the published port use the console's API. Without
// its arguments, the image tells that client what to do.
func TestDeployedImageHasAConsole(t *testing.T) {
	t.Parallel()
	_, named, _ := strings.Cut(block(t, "installing.md", "## Docker", "sh"), "--config /etc/fingerpost/")
	named, _, _ = strings.Cut(named, "\n")
	for file, want := range map[string]string{named: `"added"`, "router.yaml": "set anonymousRole"} {
		if !strings.Contains(outputIn(t, deployDir, "cat", "Dockerfile"), " deploy/docker/"+file) {
			t.Fatalf("the image lacks %q", file)
		}
		web := ports.Reserve(t)
		config := strings.NewReplacer("0.0.0.0:5672", "127.0.0.1:0", "0.0.0.0:8080", web, "/var/lib/fingerpost", t.TempDir()).
			Replace(outputIn(t, deployDir, "cat", "docker/"+file))
		config += "trustLoopback: false\n" // A client of a published port is not local.
		start(t, file, routerProgram, "--config", scratchFile(t, file, config)).line()
		answer := outputIn(t, ".", "curl", "-s", "http://"+web+"/api/v1/routes", "-H", "Origin: http://"+web, "--json", `{"pattern": "a", "address": "null"}`)
		if !strings.Contains(answer, want) {
			t.Errorf("with %s, an edit is answered %s; want %s", file, answer, want)
		}
	}
}

// startPods runs the pods as processes, with loopback ports in place of their addresses. The first
// also gets the keys in extra. It returns the routers and their HTTP addresses.
func startPods(t *testing.T, extra string) (routers []*router, web []string) {
	t.Helper()
	pods := readPods(t)
	address := map[string]string{}
	var names []string
	for _, p := range pods {
		for _, port := range []string{":5672", ":8080", ":6222", ":8338"} {
			address[p.name+port] = ports.Reserve(t)
			names = append(names, p.name+".fingerpost-members"+port, address[p.name+port])
		}
	}
	for _, p := range pods {
		own := []string{"/var/lib/fingerpost", t.TempDir()}
		for _, port := range []string{":5672", ":8080", ":6222", ":8338"} {
			own = append(own, "0.0.0.0"+port, address[p.name+port])
		}
		local := strings.NewReplacer(append(own, names...)...).Replace
		args := strings.Split(local(strings.Join(p.env, "\n")), "\n")
		config := local(p.config) + extra
		for _, m := range regexp.MustCompile(`([\w.-]+):\d+`).FindAllStringSubmatch(config+strings.Join(args, "\n"), -1) {
			if m[1] != "127.0.0.1" {
				t.Fatalf("%s is no address of a pod", m[0])
			}
		}
		args = append(args, routerProgram, "--config", scratchFile(t, "router.yaml", config))
		routers = append(routers, &router{process: start(t, p.name, "env", args...), addr: address[p.name+":5672"]})
		web, extra = append(web, address[p.name+":8080"]), ""
	}
	for _, r := range routers {
		r.line()
	}
	return routers, web
}

// prometheus is the address of a running Prometheus.
type prometheus string

// startPrometheus runs the configuration of deploy/ with other targets, and scrapes more often.
func startPrometheus(t *testing.T, targets []string) prometheus {
	t.Helper()
	alerts, err := filepath.Abs(filepath.Join(deployDir, "prometheus/alerts.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	config := strings.NewReplacer("127.0.0.1:8080", strings.Join(targets, `", "`), "15s", "2s", "alerts.yaml", alerts).
		Replace(outputIn(t, deployDir, "cat", "prometheus/prometheus.yaml"))
	address := ports.Reserve(t)
	start(t, "prometheus", "prometheus", "--config.file", scratchFile(t, "prometheus.yaml", config), "--storage.tsdb.path", t.TempDir(), "--web.listen-address", address)
	return prometheus(address)
}

// awaitSeries waits until a query has a result.
func (p prometheus) awaitSeries(t *testing.T, query string) {
	t.Helper()
	eventually(t, "a result of "+query, func() bool { return p.hasSeries(t, query) })
}

func (p prometheus) hasSeries(t *testing.T, query string) bool {
	t.Helper()
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.PostForm("http://"+string(p)+"/api/v1/query", url.Values{"query": {query}})
	if err != nil {
		return false
	}
	defer response.Body.Close()
	var answer struct {
		Error string
		Data  struct{ Result []any }
	}
	if json.NewDecoder(response.Body).Decode(&answer) == nil && answer.Error != "" {
		t.Fatalf("%s: %s", query, answer.Error)
	}
	return len(answer.Data.Result) > 0
}

// The pods form a cluster. Scraped by Prometheus, they have data for each query of the dashboard,
// and every series that an alert selects.
func TestDeployedClusterIsMonitored(t *testing.T) {
	t.Parallel()
	broker := startRouter(t, "broker", rows("sink", "null"))
	cert, key := certs.New(t).Issue(t, "router")
	routers, web := startPods(t, fmt.Sprintf("tables: [%q]\nsources: [{name: in, url: %q, to: sink}]\nhops: [{url: %q, cert: %q, key: %q}, {url: %q, failover: [%q]}]\n",
		scratchFile(t, "local.routes", rows("blackhole", "null")), broker.url()+"/queue",
		"amqps://"+ports.Reserve(t), scratchFile(t, "cert.pem", string(cert)), scratchFile(t, "key.pem", string(key)),
		broker.url(), "amqp://"+ports.Reserve(t)))
	p := startPrometheus(t, web)
	p.awaitSeries(t, `sum(fingerpost_cluster_state{state="ok"}) == 3 and min(fingerpost_cluster_members) == 3`)
	routers[1].ctl(t, "add", "sink", broker.url())
	eventually(t, "the route is used at another pod", func() bool {
		_, _, status := routers[2].tryCtl(t, "send", "sink", "hello")
		return status == 0
	})

	var dashboard struct {
		Panels []struct {
			Type, Title string
			Targets     []struct{ Expr string }
		}
	}
	readDeployed(t, "grafana/fingerpost.json", &dashboard)
	var queries []string
	for _, panel := range dashboard.Panels {
		if panel.Type != "row" && len(panel.Targets) == 0 {
			t.Errorf("the panel %q has no query", panel.Title)
		}
		for _, target := range panel.Targets {
			queries = append(queries, strings.NewReplacer("$job", "fingerpost", "$instance", ".*", "$__rate_interval", "5m").Replace(target.Expr))
		}
	}

	var alerts struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				Annotations struct{ Runbook string }
			}
		}
	}
	readDeployed(t, "prometheus/alerts.yaml", &alerts)
	for _, rule := range alerts.Groups[0].Rules {
		queries = append(queries, rule.Expr+" or vector(0)")
		page, anchor, _ := strings.Cut(rule.Annotations.Runbook, "#")
		if !strings.Contains(strings.ReplaceAll(strings.ToLower(outputIn(t, "..", "cat", page)), " ", "-"), "#-"+anchor+"\n") {
			t.Errorf("%s: there is no runbook %s", rule.Alert, rule.Annotations.Runbook)
		}
	}

	// A misspelt metric can hide in a query behind "or", so each selector must match on its own.
	// Only the current state of a source has a series.
	selectors := regexp.MustCompile(`fingerpost_source_state|\b(?:fingerpost_\w+|process_\w+|up)\b(?:\{[^}]*\})?`).FindAllString(strings.Join(queries, "\n"), -1)
	if len(queries) < 40 {
		t.Errorf("only %d queries were found", len(queries))
	}
	const silence = "fingerpost_peer_silent_seconds" // It has a series only while a peer is silent.
	const outlier = "fingerpost_route_outlier"       // Likewise, while a route fails.
	const failing = "fingerpost_route_failing"       // Likewise.
	const down = "fingerpost_route_down"             // Likewise, while a route misses messages.
	routers[0].ctl(t, "add", "pair", "null", "--pick", "first")
	routers[0].ctl(t, "add", "pair", "amqp://"+ports.Reserve(t), "--pick", "first")
	routers[0].ctl(t, "send", "pair", "makes the router check its standby")
	for _, query := range append(queries, selectors...) {
		if query != silence && query != outlier && query != failing && query != down {
			p.awaitSeries(t, query)
		}
	}
	broker.freeze()
	defer broker.thaw()
	p.awaitSeries(t, silence)
}
