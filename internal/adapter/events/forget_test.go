package events_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// startWithState starts a router on a state directory, and a component that shares the type T.
func startWithState(t *testing.T, state string) (*node, *websocket.Conn) {
	n := startNodeOf(t, dataplane.Options{}, events.Options{TakersFile: filepath.Join(state, "routers")}).withOutbox(filepath.Join(state, "outbox"))
	return n, n.component(`{"op":"hello","name":"A"}`, shareT)
}

func (n *node) restart(state string, sender *websocket.Conn) (*node, *websocket.Conn) {
	sender.End(websocket.Normal, "")
	n.events.Close()
	n.forwarder.Stop(n.grace)
	return startWithState(n.t, state)
}

func (n *node) wantAwaited(want ...admin.AwaitedRouter) {
	n.t.Helper()
	if got := n.events.Awaited(); !slices.Equal(got, want) {
		n.t.Fatalf("the awaited routers are %+v, want %+v", got, want)
	}
}

func (n *node) wantForget(name string, want int, wantErr error) {
	n.t.Helper()
	if got, err := n.events.Forget(name); got != want || !errors.Is(err, wantErr) {
		n.t.Fatalf("forget %s: got %d and %v, want %d and %v", name, got, err, want, wantErr)
	}
}

func farWith(waiting int) admin.AwaitedRouter {
	return admin.AwaitedRouter{Name: "far", Class: "event-router", Hop: "event-conn:@far", Waiting: waiting}
}

func TestStoredEventsOutliveALongOutageAndRestarts(t *testing.T) {
	state, u := t.TempDir(), tube.Lay(t)
	far, accept := startTaker(t, "far")
	near, sender := startWithState(t, state)
	near.dialBy(u, far)
	near.wantAwaited()
	near.cut(u)
	near.wantAwaited(farWith(0))
	for i := range 2 {
		say(sender, eventOfT)
		near.wantAnswer(sender, "accepted")
		for day := range 400 {
			near.events.SweepTakersAt(time.Now().AddDate(0, 0, day))
		}
		near, sender = near.restart(state, sender)
		near.wantAwaited(farWith(i + 1))
	}
	near.dialBy(u, far)
	accept()
	accept()
	near.until("the outbox is empty", func() bool { return near.forwarder.Counters()["outbox"] == 0 })
	near.wantAwaited()
}

func TestForgettingATakerAnswersItsSendersAndLastsUntilItReturns(t *testing.T) {
	near, u := startNodeOf(t, dataplane.Options{}, events.Options{Window: 20 * time.Millisecond}), tube.Lay(t)
	far, _ := startTaker(t, "far")
	sender := near.component(`{"op":"hello","name":"A"}`, shareT)
	near.dialBy(u, far)
	near.wantForget("far", 0, admin.ErrReachable)
	near.wantForget("other", 0, admin.ErrNotAwaited)
	near.cut(u)
	say(sender, eventOfT)
	say(sender, eventOfU)
	near.wantAnswer(sender, "accepted", `"ref":2`)
	near.wantForget("far", 1, nil)
	near.wantAnswer(sender, "rejected", `"ref":1`)
	say(sender, eventOfT)
	near.wantAnswer(sender, "accepted")
	near.wantAwaited()
	if log := near.log.String(); !strings.Contains(log, "routectl peers forget") || !strings.Contains(log, `discarded" router=far events=1`) {
		t.Errorf("the log is %s", log)
	}

	near.until("the window is over", func() bool { return near.events.Stats().Kept == 0 })
	u = tube.Lay(t)
	near.dialBy(u, far)
	near.cut(u)
	near.wantAwaited(farWith(0))
}

func TestAForgottenTakerStaysForgottenAfterARestart(t *testing.T) {
	state, u := t.TempDir(), tube.Lay(t)
	far, _ := startTaker(t, "far")
	near, sender := startWithState(t, state)
	near.dialBy(u, far)
	near.cut(u)
	say(sender, eventOfT)
	near.wantAnswer(sender, "accepted")
	near.wantForget("far", 1, nil)
	if text, err := os.ReadFile(filepath.Join(state, "routers")); err != nil || strings.Contains(string(text), "far") {
		t.Errorf("the file has %s, %v", text, err)
	}
	near, _ = near.restart(state, sender)
	near.wantAwaited()
	if held := near.forwarder.Counters()["outbox"]; held != 0 {
		t.Errorf("the outbox still has %d", held)
	}
}

func TestStoredEventsThatAReachableTakerNoLongerTakesCanBeDiscarded(t *testing.T) {
	u := tube.Lay(t)
	far, _ := startTaker(t, "far")
	near := startNodeOf(t, dataplane.Options{}, events.Options{Window: 20 * time.Millisecond}).withOutbox(t.TempDir())
	sender := near.component(`{"op":"hello","name":"A"}`, shareT)
	near.dialBy(u, far)
	near.cut(u)
	say(sender, eventOfT)
	near.wantAnswer(sender, "accepted")
	near.until("the window is over", func() bool { return near.events.Stats().Kept == 0 })

	far = startNodeOf(t, dataplane.Options{}, events.Options{Name: "far"})
	far.component(`{"op":"hello","name":"B"}`, shareT, subscribeToT)
	near.dialBy(tube.Lay(t), far)
	refusing := farWith(1)
	refusing.IsRefusing = true
	near.until("it is listed", func() bool { return slices.Contains(near.events.Awaited(), refusing) })
	near.wantForget("far", 1, nil)
	near.wantAwaited()
}
