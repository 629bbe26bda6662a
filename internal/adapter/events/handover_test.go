package events_test

import (
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// startTaker starts a router that leads the events of type T to a broker. It returns what accepts the next one there.
func startTaker(t *testing.T, name string) (n *node, accept func()) {
	n = startNodeOf(t, dataplane.Options{}, events.Options{Name: name})
	accept = n.routeToBroker()
	n.component(`{"op":"hello","name":"B"}`, shareT)
	return n, accept
}

// dialBy links two routers through a tube, and waits until the events of type T cross.
func (n *node) dialBy(u *tube.Tube, far *node) {
	web := httptest.NewServer(far.events.LinkHandler())
	n.t.Cleanup(web.Close)
	u.Lead(strings.TrimPrefix(web.URL, "http://"))
	u.Shut(false)
	n.events.Dial(events.Link{URL: "ws://" + u.Address() + "/router/link"})
	n.until("the link has a route", func() bool { return len(n.table.Snapshot().OfOrigin("event:@"+far.forwarder.ID())) > 0 })
}

func (n *node) cut(u *tube.Tube) {
	u.Shut(true)
	n.until("the link is down", func() bool { return len(n.events.Links()) == 0 })
}

func (n *node) wantAnswer(c *websocket.Conn, parts ...string) {
	n.t.Helper()
	answer := n.read(c)
	for _, part := range parts {
		if !strings.Contains(answer, part) {
			n.t.Fatalf("the answer is %s, want %s", answer, part)
		}
	}
}

const (
	eventOfT = `{"op":"event","id":"1","type":"T","ref":1}`
	eventOfU = `{"op":"event","id":"2","type":"U","ref":2}`
)

func TestTheAnswerToAnEventWaitsForAnUnreachableTaker(t *testing.T) {
	for _, returns := range []string{"as it was", "restarted", "restarted behind a hub"} {
		t.Run(returns, func(t *testing.T) {
			near, u := startNodeOf(t, dataplane.Options{}, events.Options{Window: 20 * time.Millisecond}), tube.Lay(t)
			far, accept := startTaker(t, "")
			sender := near.component(`{"op":"hello","name":"A"}`, shareT)
			near.dialBy(u, far)
			near.cut(u)
			say(sender, eventOfT)
			say(sender, eventOfU)
			near.wantAnswer(sender, "accepted", `"ref":2`)
			near.until("the window is over", func() bool { return near.events.Stats().Kept == 0 })

			if returns != "as it was" {
				far, accept = startTaker(t, "")
			}
			if returns == "restarted behind a hub" {
				hub := startNode(t)
				hub.linkTo(far)
				far = hub
			}
			near.dialBy(tube.Lay(t), far)
			accept()
			near.wantAnswer(sender, "accepted", `"ref":1`)
			if held := near.forwarder.Counters()["outbox"]; held != 0 {
				t.Errorf("the outbox still has %d", held)
			}
		})
	}
}

// The fixture has one taker, named far, and one event that waits for it.
func TestVersion1OfTakersAndTheirEventsOpens(t *testing.T) {
	state := t.TempDir()
	if err := os.CopyFS(state, os.DirFS("testdata/takers-v1")); err != nil {
		t.Fatal(err)
	}
	near := startNodeOf(t, dataplane.Options{}, events.Options{TakersFile: filepath.Join(state, "event-routers")}).withOutbox(filepath.Join(state, "outbox"))
	near.component(`{"op":"hello","name":"A"}`, shareT)
	far, accept := startTaker(t, "far")
	near.dialBy(tube.Lay(t), far)
	accept()
	near.until("the outbox is empty", func() bool { return near.forwarder.Counters()["outbox"] == 0 })
}

func TestATakerThatNeverReturnsStopsNoOtherEvents(t *testing.T) {
	state, u := t.TempDir(), tube.Lay(t)
	near := startNodeOf(t, smallOutbox, events.Options{}).withOutbox(state)
	far, _ := startTaker(t, "far")
	sender := near.component(`{"op":"hello","name":"A"}`, shareT)
	near.dialBy(u, far)
	near.cut(u)
	say(sender, largeEvent)
	near.wantAnswer(sender, "accepted")
	say(sender, eventOfT)
	near.wantAnswer(sender, "try_again")
	say(sender, eventOfU)
	near.wantAnswer(sender, "accepted")
}

func TestTheFileOfTakersIsReadOnlyInAKnownFormat(t *testing.T) {
	const router = `"routers":[{"hop":"event-conn:@far","key":"far","addresses":{"event:req/T":1}}]}`
	for text, isKnown := range map[string]bool{`{"version":1,` + router: true, `{"version":2,` + router: false, "{": false} {
		file, core := filepath.Join(t.TempDir(), "routers"), admin.New(routetable.New(), admin.Options{})
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		n, r := dataplane.New(core, dataplane.Options{}), events.New(core, events.Options{TakersFile: file})
		if err := r.Attach(n); (err == nil) != isKnown {
			t.Errorf("%s: %v", text, err)
		}
		r.Close()
		n.Stop(t.Context())
	}
}
