package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/testutil/ports"
)

// The second release stored the same edits in three ways: in a single router, in its backup, and in a cluster.

// content returns what a router has of those edits, in the form of the files in expected/.
func (r *router) content() map[string]any {
	r.t.Helper()
	hops, _ := r.query("hops").([]any)
	return map[string]any{
		"list":    r.query("list", "--origin", "operator"),
		"history": r.query("history"),
		"sources": r.query("source", "list"),
		"drained": slices.ContainsFunc(hops, func(hop any) bool { return field(hop, "state") == "drained" }),
	}
}

// await repeats a command until it succeeds. A cluster refuses edits while NATS elects a leader.
func (r *router) await(args ...string) {
	r.t.Helper()
	for end, tick := time.Now().Add(2*time.Minute), time.Tick(100*time.Millisecond); ; <-tick {
		status, stdout, stderr := routectl(r.t, append(args, "--url", r.urls["amqp"])...)
		if status == 0 {
			return
		}
		if time.Now().After(end) {
			r.t.Fatalf("routectl %s never succeeded:\n%s%s", strings.Join(args, " "), stdout, stderr)
		}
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
	for name, fill := range map[string]func(t *testing.T, dir string){
		"state": func(t *testing.T, dir string) { unpack(t, second.stored("single.tar.gz"), dir) },
		"backup": func(t *testing.T, dir string) {
			if status, _, stderr := routectl(t, "restore", second.stored("single.backup"), "--state", filepath.Join(dir, "state")); status != 0 {
				t.Fatal(stderr)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			fill(t, dir)
			// The second start reads whatever the first one wrote or migrated.
			for _, start := range []string{"first start", "second start"} {
				t.Run(start, func(t *testing.T) {
					r := startConfigured(t, dir, `{state: state, listeners: [{url: "amqp://127.0.0.1:0"}]}`)
					second.expect(t, "single.json", r.content())
					if start == "second start" {
						r.expectUndo()
					}
				})
			}
		})
	}
}

const memberConfig = `
name: %s
state: %q
listeners: [{url: "amqp://127.0.0.1:0"}]
cluster: {name: east}
nats: {url: embedded, cluster: %q, routes: ["nats://%s"], user: u, passwordFile: password}
`

func TestReleasedClusterOpens(t *testing.T) {
	t.Parallel()
	states := t.TempDir()
	unpack(t, second.stored("cluster.tar.gz"), states)
	addresses := []string{ports.Reserve(t), ports.Reserve(t), ports.Reserve(t)}
	var members []*router
	for i, name := range []string{"a", "b", "c"} {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, "password"), []byte("fixture-password"), 0o600))
		config := fmt.Sprintf(memberConfig, name, filepath.Join(states, name), addresses[i], strings.Join(addresses, `", "nats://`))
		members = append(members, startConfigured(t, dir, config))
	}
	// The status is 0 once every member follows the stored log, and all have the same table.
	members[0].await("cluster", "status")
	for _, r := range members {
		second.expect(t, "cluster.json", r.content())
	}
	members[1].expectUndo()
}
