package forwarder_test

import (
	"bytes"
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/ctl"
	"github.com/fingerpost/fingerpost/routetable"
)

// startNode starts an embedded node, and returns a function that runs routectl there.
func startNode(t *testing.T) func(argv ...string) string {
	node, err := forwarder.NewNode(routetable.New(), forwarder.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Stop(context.Background()) })
	addr, err := node.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	url := "amqp://" + addr.String()
	return func(argv ...string) string {
		var out bytes.Buffer
		env := ctl.Env{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}
		ctl.Run(t.Context(), append([]string{"--url", url}, argv...), env)
		return out.String()
	}
}

func TestStatusListsTheProblemsOfAnEmbeddedNode(t *testing.T) {
	routectl := startNode(t)
	if got := routectl("status"); !strings.Contains(got, "no problems") {
		t.Errorf("an idle node: got\n%s", got)
	}
	routectl("add", "orders", "route:nobody")
	routectl("send", "orders", "m", "--timeout", "100ms")
	if got := routectl("status"); !strings.Contains(got, "warning: unrouted orders") {
		t.Errorf("after a message without a receiver: got\n%s", got)
	}
}

func TestABackupOfAnEmbeddedNodeRestoresItsTable(t *testing.T) {
	routectl := startNode(t)
	file, state := filepath.Join(t.TempDir(), "backup"), t.TempDir()
	routectl("add", "orders", "null")
	said := routectl("backup", file) + routectl("restore", file, "--state", state)
	table, err := routetable.Open(state, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	if len(table.Lookup("orders")) != 1 {
		t.Errorf("the restored table lacks the route, after\n%s", said)
	}
}

func TestAnEmbeddedNodeDoesNotLinkNATS(t *testing.T) {
	out, err := exec.Command("go", "list", "-pgo=off", "-deps", ".").Output()
	if err != nil || bytes.Contains(out, []byte("nats-io")) {
		t.Errorf("got the error %v, and the packages\n%s", err, out)
	}
}
