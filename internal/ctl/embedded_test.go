package ctl

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestCommandsWorkAgainstAnEmbeddedNode(t *testing.T) {
	t.Parallel()
	table := routetable.New()
	node, err := dataplane.NewNode(table, dataplane.Options{Name: "inside"})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Stop(t.Context())
	addr, err := node.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := table.Add("COLOSSUS", "null"); err != nil {
		t.Fatal(err)
	}
	for _, step := range [][2]string{
		{"list", "COLOSSUS"},
		{"add GUARDIAN null", ""},
		{"history", "GUARDIAN"},
		{"explain GUARDIAN", "chosen"},
		{"status", "inside"},
		{"connections", "127.0.0.1"},
		{"links", "$management"},
		{"hops", ""},
		{"peers", ""},
		{"unrouted", ""},
	} {
		out, errs, status := routectl(t, append(strings.Fields(step[0]), "--url", "amqp://"+addr.String())...)
		if status != 0 || !strings.Contains(out, step[1]) {
			t.Errorf("routectl %s: status %d, want %q in:\n%s%s", step[0], status, step[1], out, errs)
		}
	}
	_, errs, _ := routectl(t, "component", "delete", "environment", "x", "--url", "amqp://"+addr.String())
	wantParts(t, "a node without components", errs, "the component broker is not enabled")
	if len(table.Lookup("GUARDIAN")) != 1 {
		t.Error("the route that routectl added is not in the caller's table")
	}
}
