package components

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

func TestWhatIsReleasedIsTold(t *testing.T) {
	x := startBroker(t, Options{})
	want := func(state string) {
		t.Helper()
		got := ""
		for _, o := range x.broker.Objects() {
			if o.Name == "release/prod/hello" {
				got += o.Origin + " " + o.State
			}
		}
		if got != state {
			t.Errorf("got %q, want %q", got, state)
		}
	}
	want("file hello-main, not connected: hello/backend@bbbbbbb hello/frontend@aaaaaaa")
	x.hello(proto.D4)
	x.awaitRoutes("hello/frontend@aaaaaaa", 1)
	x.awaitRoutes("hello/backend@bbbbbbb", 1)
	want("file hello-main")
	x.edit(strings.Replace(second, "bbbbbbbbbbbb", "cccccccccccc", 1))
	if got := x.wantRefused("releases: {prod: {hello: {appDeployment: hello-next, version: v9}}}"); !strings.Contains(got, `has version "v2", not "v9"`) {
		t.Errorf("another version: got %s", got)
	}
	done := x.edit("releases: {prod: {hello: {appDeployment: hello-next, version: v2}}}")
	if len(done.Warnings) != 1 || !strings.HasPrefix(done.Warnings[0].Message, "hello/backend@ccccccc is not connected") {
		t.Errorf("got the warnings %v", done.Warnings)
	}
	want("operator hello-next, not connected: hello/backend@ccccccc")
}

func TestRequestsShowInRoutesAndAmongTheUnrouted(t *testing.T) {
	x := startBroker(t, Options{})
	x.get("/prod/hello")
	x.get("/qa/hello?kf-ve=qa&kf-dep=hello-main")
	x.get("/no/%ff?secret=1")
	matched := uint64(0)
	for r := range x.core.Table().Snapshot().Routes() {
		matched += x.broker.node.RowCounters(r).Matched
	}
	if matched != 2 {
		t.Errorf("rows have matched %d requests, want 2", matched)
	}
	if got := x.broker.node.Unrouted()[0].Address; got != "web://no/\uFFFD" {
		t.Errorf("the last unrouted is %q", got)
	}
}

func TestNATSIsAmongTheCounters(t *testing.T) {
	list := together(t, 2, Options{})
	x := list[1]
	x.until("it is connected", func() bool { return x.broker.Counters()["natsConnected"] == 1 })
	list[0].broker.options.NATS.Close()
	x.until("it is not", func() bool { return x.broker.Counters()["natsConnected"] == 0 })
}
