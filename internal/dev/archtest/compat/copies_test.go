package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// copiedReleases each stored one series of edits in three ways: in a single router, in its backup,
// and in a cluster.
var copiedReleases = []release{v0_1_1, v0_2_0, v0_3_0, v0_4_0, v0_5_0, v0_7_0, v0_11_0, v0_12_0, v0_13_0}

// content returns what a router has of those edits, in the form of the files in expected/.
func (r *router) content() map[string]any {
	r.t.Helper()
	hops, _ := r.query("hops").([]any)
	isDrained := func(name string) bool {
		return slices.ContainsFunc(hops, func(hop any) bool { return field(hop, "name") == name && field(hop, "state") == "drained" })
	}
	return map[string]any{
		"list":    r.query("list", "--origin", "operator"),
		"history": r.query("history"),
		"sources": r.query("source", "list"),
		"drained": isDrained("amqp://127.0.0.1:1"),
		"paused":  isDrained("route:crew"), // since 0.12.0
	}
}

// await repeats a command until it succeeds. A cluster refuses edits while NATS elects a leader.
func (r *router) await(args ...string) {
	r.t.Helper()
	var status int
	var stdout, stderr string
	succeeds := func() bool {
		status, stdout, stderr = routectl(r.t, append(args, "--url", r.urls["amqp"])...)
		return status == 0
	}
	if !poll.Until(2*time.Minute, 100*time.Millisecond, succeeds) {
		r.t.Fatalf("routectl %s never succeeded:\n%s%s", strings.Join(args, " "), stdout, stderr)
	}
}

// expectUndo rolls back to before the route "gone" was deleted, which needs the stored history.
func (r *router) expectUndo() {
	r.t.Helper()
	r.await("rollback", "5")
	if got := arrows(r.query("list", "--origin", "operator")); len(got) != 5 || got[4] != "gone --> null" {
		r.t.Errorf("the rollback gave %q", got)
	}
}

func TestReleasedSingleRouterOpens(t *testing.T) {
	t.Parallel()
	for _, release := range copiedReleases {
		t.Run(string(release)+"/state", func(t *testing.T) {
			dir := t.TempDir()
			unpack(t, release.stored("single.tar.gz"), dir)
			release.expectSingleRouter(t, dir)
		})
		t.Run(string(release)+"/backup", func(t *testing.T) {
			dir := t.TempDir()
			status, _, stderr := routectl(t, "restore", release.stored("single.backup"), "--state", filepath.Join(dir, "state"))
			if status != 0 {
				t.Fatal(stderr)
			}
			release.expectSingleRouter(t, dir)
		})
	}
}

// expectSingleRouter starts a router twice on the state in dir. The second start reads whatever
// the first one wrote or migrated.
func (r release) expectSingleRouter(t *testing.T, dir string) {
	for _, start := range []string{"first start", "second start"} {
		t.Run(start, func(t *testing.T) {
			router := startConfigured(t, dir, `{state: state, listeners: [{url: "amqp://127.0.0.1:0"}]}`)
			r.expect(t, "single.json", router.content())
			if start == "second start" {
				router.expectUndo()
			}
		})
	}
}

const memberConfig = `
name: %s
state: %q
listeners: [{url: "amqp://127.0.0.1:0"}]
http: {listen: "127.0.0.1:0"}
cluster: {name: east}
nats: {url: embedded, cluster: %q, routes: ["nats://%s"], user: u, passwordFile: password}
`

// startCluster runs the three members that the release stored. It returns once every member
// follows the stored log, and all have the same table.
func (r release) startCluster(t *testing.T) (members []*router) {
	t.Helper()
	states := t.TempDir()
	unpack(t, r.stored("cluster.tar.gz"), states)
	addresses := []string{ports.Reserve(t), ports.Reserve(t), ports.Reserve(t)}
	for i, name := range []string{"a", "b", "c"} {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, "password"), []byte("fixture-password"), 0o600))
		config := fmt.Sprintf(memberConfig, name, filepath.Join(states, name), addresses[i], strings.Join(addresses, `", "nats://`))
		members = append(members, startConfigured(t, dir, config))
	}
	members[0].await("cluster", "status")
	return members
}

func TestReleasedClusterOpens(t *testing.T) {
	t.Parallel()
	for _, release := range clusterReleases {
		t.Run(string(release), func(t *testing.T) {
			t.Parallel()
			members := release.startCluster(t)
			for _, r := range members {
				release.expect(t, "cluster.json", r.content())
			}
			if release == lastRelease { // Some metrics are those of the sources, which the rollback deletes.
				members[0].awaitMetrics("cluster-metrics.txt")
			}
			members[1].expectUndo()
		})
	}
}
