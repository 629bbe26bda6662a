//go:build heavy

package interop

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// exampleScripts are the folders of examples/.
var exampleScripts = []struct {
	name      string
	want      []string // parts of the script's output, in order, with one space between words
	installed string   // the directory that the script fills, and its page uses
	page      func(*testing.T, *stage)
}{
	{name: "colossus", installed: "bin", page: missTheRouter, want: []string{
		"east link:", "COLOSSUS route:east", "COLOSSUS route:west", "east: hello, sent to COLOSSUS", "west: hello, sent to COLOSSUS",
		"HAL9000 sorry accepted", "east: before, sent to GUARDIAN", "west: after, sent to GUARDIAN", "west: again, sent to GUARDIAN",
	}},
	{name: "messengers", want: []string{
		"east: hello, sent to COLOSSUS", "west: hello, sent to COLOSSUS", "HAL9000 sorry accepted", "east: before, sent to GUARDIAN",
		"west: after, sent to GUARDIAN", "'fork second' accepted", "west: again, sent to GUARDIAN", "released by the peer",
	}},
	{name: "rembus", installed: ".venv", page: followRembusPage, want: []string{
		"1 + 2 = 3", "subscriber: hello 42", "subscriber: b'by AMQP'", "topic:news peer:sub", "rpc:add peer:sub", "rpc:add peer:leaf",
	}},
	{name: "edri", installed: ".venv", page: followEDRIPage, want: []string{
		`"cents": 300`, "event:req/Quote event-conn:stock", "accepted", `"cents":600`,
	}},
	{name: "thuum", want: []string{ // TestManualRelay follows its page.
		"first: serve:ok active", "second: serve:ok standby", "relay:acme/shout relay-conn:", "HELLO WORLD", "second: role active", "STILL HERE",
	}},
	{name: "kubefox", installed: "bin", page: followKubeFoxPage, want: []string{
		"Hello Universe!", "Hello World!", "web:", "/prod/next/page Hello Universe!",
	}},
}

// The scripts run one after the other, so that only the first compiles the router.
func TestExampleScripts(t *testing.T) {
	t.Parallel()
	for _, example := range exampleScripts {
		t.Run(example.name, func(t *testing.T) {
			dir, err := filepath.Abs(filepath.Join("..", "examples", example.name))
			if err != nil {
				t.Fatal(err)
			}
			scratch := t.TempDir()
			// Without bytecode, each start of a Rembus program would compile pandas again.
			out := outputIn(t, scratch, "env", "PYTHONDONTWRITEBYTECODE=", "TMPDIR="+scratch,
				"PYTHON="+findEDRI(t).python, filepath.Join(dir, "run"))
			rest := strings.Join(strings.Fields(out), " ")
			for _, want := range example.want {
				var found bool
				if _, rest, found = strings.Cut(rest, want); !found {
					t.Fatalf("%q is missing, or out of order:\n%s", want, out)
				}
			}
			if left, _ := filepath.Glob(filepath.Join(scratch, "tmp.*")); len(left) > 0 {
				t.Errorf("the script has left %s", left)
			}
			if example.page != nil {
				s := newStage(t)
				s.addExample(example.name, example.installed, filepath.Join(dir, example.installed))
				example.page(t, s)
			}
		})
	}
}

// missTheRouter gives both programs of the COLOSSUS example a port on which nothing listens.
func missTheRouter(t *testing.T, s *stage) {
	bin := filepath.Join(s.dir, "examples", "colossus", "bin")
	url := "amqp://" + ports.Reserve(t)
	for _, p := range []*process{
		start(t, "receiver", filepath.Join(bin, "receiver"), url, "east"),
		start(t, "sender", filepath.Join(bin, "sender"), url, "COLOSSUS", "hello"),
	} {
		eventually(t, "the "+p.name+" says why it waits", func() bool { return strings.Contains(p.log.String(), "connection refused") })
	}
}

func followRembusPage(t *testing.T, s *stage) {
	s.follow("export REMBUS_DIR=$PWD/rembus\n" + strings.Join(scripts(t, "mesh.md", "## Connect two routers"), ""))
}

func followEDRIPage(t *testing.T, s *stage) {
	host, port, _ := net.SplitHostPort(ports.Reserve(t))
	s.free["8080"] = port
	out := s.follow("export EDRI_HOST=" + host + " EDRI_PORT=" + port + "\n" + strings.Join(scripts(t, "edri.md", "## Run EDRI applications")[:2], ""))
	wantParts(t, out, "event-conn:", `"cents": 300`)
}

func followKubeFoxPage(t *testing.T, s *stage) {
	s.follow(strings.Join(scripts(t, "components.md", "## Serve a request and release a new version"), ""))
}
