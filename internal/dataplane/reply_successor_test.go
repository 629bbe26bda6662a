package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/memnet"
)

// startSampleSite runs a node with a copy of the sample's state. It leads NAME to an address.
func startSampleSite(t *testing.T, address string) *router {
	t.Helper()
	return startInState(t, copyOfState(t, sampleState), dataplane.Options{ID: sampleNode}, "NAME --> "+address)
}

func TestASiteHasItsRepliesAtOnceAfterAPowerLoss(t *testing.T) {
	if rerunSimulated(t, TestASiteHasItsRepliesAtOnceAfterAPowerLoss) {
		return
	}
	hub := start(t, dataplane.Options{})
	service(hub, "")
	line, err := hub.node.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	lost := startSampleSite(t, line.String())
	newRequester(lost).ask("before")

	defer networkOf(t).(*memnet.Network).Cut(line.String())()
	lost.stopAtOnce()
	q := newRequester(startSampleSite(t, hub.hop))
	q.ask("at once")
	pass(10 * time.Second)
	q.ask("later")
	if rows := rowsOf(hub, "$reply/"); len(rows) != 2 {
		t.Errorf("got the routes %q, want those of the dead and the new connection", rows)
	}
	if got := hub.node.SameIDs(); len(got) > 0 {
		t.Errorf("got the problems %+v", got)
	}
}

func TestACloneIsReportedAndLeavesTheOriginalItsReplies(t *testing.T) {
	if rerunSimulated(t, TestACloneIsReportedAndLeavesTheOriginalItsReplies) {
		return
	}
	hub := start(t, dataplane.Options{}, "OTHER --> null")
	service(hub, "")
	second, err := hub.node.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	original := startSampleSite(t, hub.hop)
	atOriginal := newRequester(original)
	behind := newRequester(start(t, dataplane.Options{}, "NAME --> "+original.hop))
	clone := startSampleSite(t, hub.hop)
	atOriginal.ask("alone")
	behind.ask("alone")

	// Each of the two makes two connections, and the clone makes the first new one.
	for i, step := range []struct {
		site    *router
		address string
	}{{clone, hub.hop}, {original, second.String()}, {clone, second.String()}} {
		step.site.edited(step.site.table.Replace("OTHER", step.address))
		step.site.send("OTHER").mustSend(text("OTHER", "x"), "accepted")
		pass(time.Millisecond)
		if got := hub.node.SameIDs(); len(got) != 1 || got[0].Name != sampleNode || got[0].State != "same-id" {
			t.Errorf("step %d: got the problems %+v", i, got)
		}
		// A late reply is for a request from before the clone's connection. It is pre-settled, so it has only one try.
		for _, q := range []*requester{atOriginal, behind} {
			hub.send("").put(text(q.replies.Address(), "late"), true)
			q.r.take(q.replies)
			q.ask("beside the clone")
		}
		newRequester(clone).ask("beside the original")
	}

	original.node.Stop(within(t))
	pass(time.Millisecond)
	newRequester(clone).ask("the clone alone")
	if got := hub.node.SameIDs(); len(got) > 0 {
		t.Errorf("got the problems %+v", got)
	}
}
