//go:build heavy

package interop

import (
	"path/filepath"
	"strings"
	"testing"
)

// scaleToZero is the recipe that needs a broker.
const scaleToZero = "## Workers that scale to zero"

// guides are the pages whose sh blocks run as they are written, in order and in one shell.
var guides = []struct {
	page   string
	until  string         // a heading from which on the blocks are not run
	before map[int]string // what the page assumes, by the index of the block that needs it
	want   []string       // what background programs must print
	times  map[string]int // lines that they must print exactly so often
}{
	{page: "getting-started.md", want: []string{"hello, A"},
		before: map[int]string{0: "export HOME=$PWD FINGERPOST_LISTEN=$ROUTECTL_URL FINGERPOST_HTTP=off\n"}},
	{page: "fronting-a-broker.md", until: "## A cluster", want: []string{"through the home"}, before: map[int]string{
		0: "router --listen amqp://127.0.0.1:5682 &\n", // A second router stands in for the broker.
		1: "routectl --url amqp://127.0.0.1:5672 recv orders --count 0 &\nsleep 1\n" +
			"routectl --url amqp://127.0.0.1:5682 send orders 'through the home'\n",
	}},
	{page: "recipes.md", until: scaleToZero, want: []string{"renamed", "hello", "to the second hop", "saved"},
		times: map[string]int{"sharded": 1, "sticky": 1, "sampled": 22, "audited": 2, "for Acme": 1, "for Globex": 1}},
	{page: workQueuesGuide, until: keepJobs, times: map[string]int{"resize": 4}},
	{page: "security.md", until: "## Tokens"},
	{page: "three-routers.md", until: "## A secured member", want: []string{"hello"}},
	{page: "several-sites.md",
		times: map[string]int{"for west": 1, "for east": 1, "for everybody": 2, "through the firewall": 1, "after the load": 2}},
	{page: "joining-a-hub.md",
		times: map[string]int{"for west": 1, "for east": 1, "for the service and the queue": 2},
		before: map[int]string{ // A fourth router stands in for the broker.
			5: "router --listen amqp://127.0.0.1:5672 &\nuntil routectl --url amqp://127.0.0.1:5672 status; do sleep 0.2; done\n" +
				"routectl --url amqp://127.0.0.1:5672 recv ledger --count 0 &\n",
		}},
	{page: "operating.md", until: "## Traces"},
	{page: "monitoring.md"},
	{page: "troubleshooting.md", before: map[int]string{
		0: "echo '{http: {profiles: true}, limits: {deliveryTimeout: 1s}}' >router.yaml\n" +
			"router --config router.yaml --listen $ROUTECTL_URL --http 127.0.0.1:8080 &\nsleep 1\n" +
			"routectl add orders amqp://127.0.0.1:7001\n! routectl send order x\n! routectl send orders x\n" +
			"until routectl status | grep 'connection refused'; do sleep 0.1; done\n",
		2: "until routectl send orders x; do sleep 0.1; done &\nsender=$!\n",
		3: "routectl delete-pattern orders\nroutectl add orders null\nwait $sender\n" +
			"while routectl send orders x; do sleep 0.1; done &\n",
	}},
	{page: "http-api.md", before: map[int]string{
		0: "router --listen $ROUTECTL_URL --http 127.0.0.1:8080 &\nsleep 1\n",
	}},
}

func TestManualGuides(t *testing.T) {
	t.Parallel()
	for _, guide := range guides {
		t.Run(guide.page, func(t *testing.T) {
			t.Parallel()
			var script string
			for i, commands := range shellBlocks(t, guide.page, guide.until) {
				script += guide.before[i] + commands
			}
			out := newStage(t).follow(script)
			for line, want := range guide.times {
				if got := strings.Count(out, line+"\n"); got != want {
					t.Errorf("%q was printed %d times, want %d", line, got, want)
				}
			}
			for _, want := range guide.want {
				if !strings.Contains(out, want) {
					t.Errorf("nothing has printed %q", want)
				}
			}
		})
	}
}

func TestTheRembusLinesOfTheReadme(t *testing.T) {
	t.Parallel()
	s, blocks := newStage(t), scripts(t, "../README.md", "## Other systems, the same table")
	s.addExample("rembus", ".venv", filepath.Dir(filepath.Dir(rembusPython(t))))
	router, component, _ := strings.Cut(strings.TrimSpace(blocks[0]), "\n")
	s.follow("export PATH=$PWD/examples/rembus/.venv/bin:$PATH REMBUS_DIR=$PWD/rembus PYTHONUNBUFFERED=1\n" +
		router + " &\nsleep 1\n" + component + " >printed &\n" +
		"until routectl list | grep rpc:add; do sleep 0.2; done\n" + blocks[1] +
		"until grep -x \"b'hello'\" printed; do sleep 0.2; done\n")
	if pinned := strings.TrimSpace(readManual(t, "../examples/rembus/requirements.txt")); !strings.Contains(readManual(t, "../README.md"), pinned) {
		t.Errorf("the README does not install %s", pinned)
	}
}

func TestManualCanaryWithoutABroker(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.free["5672"] = portOf(startExample(t, s.dir).addr)
	s.follow(block(t, "rolling-out.md", "## Try it without a broker", "sh"))
}
