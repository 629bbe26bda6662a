package compat

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/app"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

var record = flag.Bool("record", false, "write the lists of lastRelease; run it once, in that release's source")

// listed returns the lines of a list that was recorded from the release.
func (r release) listed(t *testing.T, name string) []string {
	t.Helper()
	text, err := os.ReadFile(r.surface(name))
	must(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// recordList writes a list of the last release, if -record is given.
func recordList(t *testing.T, name string, lines []string) {
	t.Helper()
	if *record {
		lines = slices.Compact(slices.Sorted(slices.Values(lines)))
		must(t, os.WriteFile(lastRelease.surface(name), []byte(strings.Join(lines, "\n")+"\n"), 0o644))
	}
}

// missing returns the lines of the release's list that are not among got.
func (r release) missing(t *testing.T, name string, got []string) []string {
	t.Helper()
	return slices.DeleteFunc(r.listed(t, name), func(line string) bool { return slices.Contains(got, line) })
}

// expectListed fails for each line of the last release's list that is not among got.
func expectListed(t *testing.T, name string, got []string) {
	t.Helper()
	recordList(t, name, got)
	for _, want := range lastRelease.missing(t, name, got) {
		t.Errorf("%s: release %s has %q, and this version does not", name, lastRelease, want)
	}
}

var (
	helpFlag    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)`)
	helpCommand = regexp.MustCompile(`(?m)^  (\S+)`)
)

func TestReleasedCommandsAndFlagsAreStillThere(t *testing.T) {
	t.Parallel()
	var got []string
	var walk func(path []string)
	walk = func(path []string) {
		status, help, stderr := routectl(t, slices.Concat(path, []string{"--help"})...)
		if status != 0 {
			t.Fatalf("%v: %s", path, stderr)
		}
		name := strings.Join(slices.Concat([]string{"routectl"}, path), " ")
		for _, m := range helpFlag.FindAllStringSubmatch(help, -1) {
			got = append(got, name+" "+m[2], strings.TrimSpace(name+" "+m[1]))
		}
		// The commands, in one list or in groups, stand between the usage and the flags.
		_, commands, _ := strings.Cut(help, " [command]\n")
		commands, _, _ = strings.Cut(commands, "Flags:\n")
		for _, m := range helpCommand.FindAllStringSubmatch(commands, -1) {
			if m[1] != "routectl" { // That is an example.
				walk(slices.Concat(path, m[1:]))
			}
		}
	}
	walk(nil)
	expectListed(t, "routectl.txt", got)
}

func TestReleasedConfigurationKeysAreStillThere(t *testing.T) {
	t.Parallel()
	expectListed(t, "configuration.txt", keysOf(reflect.TypeFor[app.Config](), ""))
}

// keysOf lists the paths of all YAML keys below a type.
func keysOf(t reflect.Type, prefix string) (keys []string) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return keysOf(t.Elem(), prefix)
	case reflect.Struct:
		for f := range t.Fields() {
			switch name, options, _ := strings.Cut(f.Tag.Get("yaml"), ","); {
			case options == "inline":
				keys = append(keys, keysOf(f.Type, prefix)...)
			case name != "" && name != "-":
				keys = append(append(keys, prefix+name), keysOf(f.Type, prefix+name+".")...)
			}
		}
	}
	return keys
}

// fetch sends a request without a body to the router's HTTP listener. The caller closes the body of
// the response, which may be a stream without an end.
func (r *router) fetch(method, path string) *http.Response {
	r.t.Helper()
	request, err := http.NewRequestWithContext(r.t.Context(), method, r.urls["http"]+path, nil)
	must(r.t, err)
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	must(r.t, err)
	return response
}

func (r *router) metrics() string {
	r.t.Helper()
	response := r.fetch("GET", "/metrics")
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	must(r.t, err)
	return string(page)
}

// The Rembus gateway answers every path that nothing else has, so a route is recognised by the
// status and the media type of its answer.
func TestReleasedHTTPRoutesAreStillThere(t *testing.T) {
	t.Parallel()
	r := startRouter(t, v0_1_0.copyStored(t))
	var got []string
	for _, line := range lastRelease.listed(t, "http.txt") {
		words := strings.Fields(line)
		response := r.fetch(words[0], words[1])
		response.Body.Close()
		media, _, _ := strings.Cut(response.Header.Get("Content-Type"), ";")
		got = append(got, strings.TrimSpace(fmt.Sprintln(words[0], words[1], response.StatusCode, media)))
	}
	expectListed(t, "http.txt", got)
}

var (
	metricType   = regexp.MustCompile(`(?m)^# TYPE (fingerpost_\w+ \w+)$`)
	metricSeries = regexp.MustCompile(`(?m)^(fingerpost_\w+)\{(.*)\}`)
	metricLabel  = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)
)

// metricNames lists the metrics of a page with their types, and with each of their labels.
func metricNames(page string) (names []string) {
	for _, m := range metricType.FindAllStringSubmatch(page, -1) {
		names = append(names, m[1])
	}
	for _, m := range metricSeries.FindAllStringSubmatch(page, -1) {
		for _, label := range metricLabel.FindAllStringSubmatch(m[2], -1) {
			names = append(names, m[1]+"{"+label[1]+"}")
		}
	}
	return names
}

// awaitMetrics waits until the router has every metric of the last release's list. A member learns
// the state of its cluster some time after it has joined.
func (r *router) awaitMetrics(list string) {
	r.t.Helper()
	var missing []string
	hasAll := func() bool {
		got := metricNames(r.metrics())
		recordList(r.t, list, got)
		missing = lastRelease.missing(r.t, list, got)
		return len(missing) == 0
	}
	if !poll.Until(time.Minute, 100*time.Millisecond, hasAll) {
		r.t.Fatalf("%s: release %s has %q, and this version does not", list, lastRelease, missing)
	}
}

const hopConfig = `
name: a
state: state
cluster: {name: alone}
listeners: [{url: "amqp://127.0.0.1:0"}, {url: "amqps://127.0.0.1:0", tls: {cert: tls.crt, key: tls.key}}]
http: {listen: "127.0.0.1:0"}
`

func TestReleasedMetricsAreStillThere(t *testing.T) {
	t.Parallel()
	// Some series appear only after a table file was loaded, after traffic, with a source, with a
	// certificate, or in a cluster.
	dir := v0_1_0.copyStored(t)
	must(t, os.WriteFile(filepath.Join(dir, "tables", "followed.routes"), []byte("changed --> null"), 0o600))
	r := startRouter(t, dir)
	routectl(t, "relay", "request", "echo", "--no-body", "--url", r.urls["http"], "--domain", "acme", "--token", "fixture-token")
	dir = t.TempDir()
	unpack(t, v0_1_1.stored("single.tar.gz"), dir)
	cert, key := certs.New(t).Issue(t, "hop")
	must(t, os.WriteFile(filepath.Join(dir, "tls.crt"), cert, 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "tls.key"), key, 0o600))
	hop := startConfigured(t, dir, hopConfig)
	r.query("add", "onward", hop.urls["amqp"])
	r.query("send", "onward", "x")

	expectListed(t, "metrics.txt", metricNames(r.metrics()+hop.metrics()))
}
