package dataplane_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// longCut outlasts the wait for a broken line.
const longCut = 15 * time.Second

// lineTroubles are the ways in which a line fails: in silence, or so that both ends notice.
var lineTroubles = map[string]func(*joinedSite) (restore func()){"cut": (*joinedSite).cutLine, "broken": (*joinedSite).breakLine}

func (h *manualClient) wantGap() {
	h.t.Helper()
	if !h.isToldOfGap() {
		h.t.Errorf("the subscriber is not told of a gap; its end: %q", h.ending())
	}
}

func TestAShortBreakCostsNothing(t *testing.T) {
	for trouble, fail := range lineTroubles {
		for _, name := range []string{"NEWS", "topic:news"} {
			for _, lasts := range []time.Duration{2 * time.Second, 8 * time.Second} {
				runSimulated(t, fmt.Sprint(trouble, " ", name, " ", lasts), func(t *testing.T) {
					hub := start(t, dataplane.Options{})
					west := hub.addSite("west", 0)
					own, atHub := west.accepting(name), hub.accepting(name)
					worker := west.recv("JOBS", asQueue).accepts()
					fromHub, anonymous, fromWest, jobs := hub.send(name), hub.send(""), west.send(name), hub.send("JOBS")
					restore := fail(west)
					pass(lasts - time.Second)
					a := fromHub.put(text("", "a"), false)
					b := anonymous.put(text(name, "b"), false)
					c := fromWest.put(text("", "c"), false)
					job := jobs.put(text("", "job"), false)
					anonymous.put(text(name, "d"), true)
					pass(time.Second)
					restore()
					fromHub.wantAccepted(a)
					anonymous.wantAccepted(b)
					fromWest.wantAccepted(c)
					jobs.wantAccepted(job)
					pass(longCut)
					own.wantEachOnce(4)
					atHub.wantEachOnce(4)
					worker.wantTexts("job")
					if own.ending() != "" || atHub.ending() != "" {
						t.Errorf("a subscriber was closed: %q, %q", own.ending(), atHub.ending())
					}
				})
			}
		}
	}
}

func TestAfterALongBreakSubscribersAreToldOfTheirGaps(t *testing.T) {
	for trouble, fail := range lineTroubles {
		runSimulated(t, trouble, func(t *testing.T) {
			hub := start(t, dataplane.Options{}, "OLD --> route:NEW")
			west, east := hub.addSite("west", 0), hub.addSite("east", 0)
			west.accepting("OLD")
			missesHub, missesWest, missesAlias := west.accepting("A"), east.accepting("B"), hub.accepting("NEW")
			missesPasser, topic := west.accepting("C"), west.accepting("topic:t")
			keepsAll, sole, worker := hub.accepting("A"), west.accepting("SOLE"), west.recv("A", asQueue).accepts()
			ownB := west.accepting("B")

			restore := fail(west)
			began := time.Now()
			west.send("B").mustSend(text("", "alone"), "accepted")
			if waited := time.Since(began); waited < 8*time.Second || waited > 11*time.Second {
				t.Errorf("the site has waited %v", waited)
			}
			ownB.wantTexts("alone")
			west.send("OLD").mustSend(text("", "alone"), "accepted")
			west.send("SOLE").mustSend(text("", "alone"), "accepted")
			pass(time.Minute) // The hub awaits the worker.
			hub.send("A").mustSend(text("", "without west"), "accepted")
			hub.accepting("C").close()
			restore()
			pass(longCut)

			for _, h := range []*manualClient{missesHub, missesWest, missesAlias, missesPasser, topic} {
				h.wantGap()
			}
			keepsAll.wantTexts("without west")
			sole.wantTexts("alone")
			hub.send("A").mustSend(text("", "again"), "accepted")
			worker.wantTexts("again")
		})
	}
}

func TestASubscriberThatAttachesDuringAShortBreakIsToldOfAGap(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0)
		own := west.accepting("N")
		restore := west.breakLine()
		late := hub.accepting("N")
		west.send("N").mustSend(text("", "x"), "accepted")
		restore()
		pass(5 * time.Second)
		late.wantGap()
		own.wantTexts("x")
	})
}

func TestASiteThatStopsInOrderIsNotAwaited(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := hub.addSite("west", 0)
		west.accepting("N")
		atHub := hub.accepting("N")
		west.stop(time.Second)
		pass(time.Millisecond)
		s := hub.send("N")
		s.wantAcceptedAtOnce(s.putNumbers(1, false)...)
		atHub.wantTexts("0")
		if sites := hub.node.Sites(); len(sites) != 0 {
			t.Errorf("the hub still has %+v", sites)
		}
	})
}

func TestASiteMayStartBeforeItsHub(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		west := start(t, dataplane.Options{})
		restore := networkOf(t).(interface{ Cut(string) func() }).Cut(hub.hop)
		west.beginJoin(hub.url, "topic:**")
		own := west.accepting("topic:t")
		pass(longCut)
		restore()
		west.awaitJoined()
		pass(tick)
		hub.send("topic:t").mustSend(text("", "x"), "accepted")
		own.wantTexts("x")
	})
}

// restartableHub is a hub with a state directory, which listens at the same ports after each start.
type restartableHub struct {
	*router
	dir string
}

func (h *restartableHub) start(t *testing.T, sites ...*joinedSite) {
	table, err := routetable.Open(h.dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	h.router = startAtTable(t, table, dataplane.Options{ID: "00000000000000aa"})
	r := h.router
	t.Cleanup(func() { r.stop(time.Second) })
	for _, s := range sites {
		h.listenFor(s)
	}
}

func (h *restartableHub) listenFor(s *joinedSite) {
	if _, err := h.node.Listen(s.hubPort); err != nil {
		h.t.Fatal(err)
	}
}

func (h *restartableHub) record() string { return filepath.Join(h.dir, "value.site-subscriptions") }

func TestAHubThatRestartsInOrderAwaitsItsSites(t *testing.T) {
	simulated(t, func(t *testing.T) {
		hub := &restartableHub{dir: t.TempDir()}
		hub.start(t)
		west, east := hub.addSite("west", 0), hub.addSite("east", 0)
		atWest, atEast, worker := west.accepting("N"), east.accepting("N"), east.recv("N", asQueue).accepts()
		s := west.send("")
		hub.stop(time.Second)
		sent := s.put(text("N", "x"), false)
		pass(2 * time.Second)
		hub.start(t, west)
		pass(3 * time.Second)
		hub.listenFor(east)
		s.wantAccepted(sent)
		pass(longCut)
		for _, h := range []*manualClient{atWest, atEast, worker} {
			h.wantTexts("x")
		}
		if record, err := os.ReadFile(hub.record()); err != nil || len(record) > 0 {
			t.Errorf("the record is not erased: %q, %v", record, err)
		}
	})
}

func TestAHubWithoutARecordOfItsSitesAssumesGaps(t *testing.T) {
	for name, record := range map[string]string{
		"none":            "",
		"cut short":       `{"version":1,"sites":[{"na`,
		"a later version": `{"version":2,"sites":[]}`,
		"a bad selector":  `{"version":1,"sites":[{"name":"west","interests":[{"pattern":"N","selector":"("}]}]}`,
	} {
		runSimulated(t, name, func(t *testing.T) {
			hub := &restartableHub{dir: t.TempDir()}
			hub.start(t)
			west, east := hub.addSite("west", 0), hub.addSite("east", 0)
			atWest, atEast, sole := west.accepting("N"), east.accepting("N"), west.accepting("SOLE")
			hub.stop(time.Second)
			if err := os.WriteFile(hub.record(), []byte(record), 0o600); err != nil {
				t.Fatal(err)
			}
			hub.start(t, west, east)
			hub.send("").mustSend(text("N", "x"), "rejected amqp:not-found")
			pass(5 * time.Second)
			atWest.wantGap()
			atEast.wantGap()
			sole.wantTexts()
		})
	}
}

func TestTheStoredSubscriptionsOfVersion1Open(t *testing.T) {
	simulated(t, func(t *testing.T) {
		hub := &restartableHub{dir: t.TempDir()}
		if err := os.CopyFS(hub.dir, os.DirFS("../../testdata/compat/site-subscriptions-v1")); err != nil {
			t.Fatal(err)
		}
		hub.start(t)
		want := "[JOBS||any|false NEWS|region = 'uk'|all|false orders/*||all|false]"
		if got := fmt.Sprint(hub.routesOf("link:")); got != want {
			t.Errorf("the hub's routes are %s", got)
		}
		if sites := hub.node.Sites(); len(sites) != 2 || sites[0].Name != "east" || !sites[0].IsAwaited {
			t.Errorf("the hub's sites are %+v", sites)
		}
		pass(longCut)
		if got := hub.routesOf("link:"); len(got) > 0 {
			t.Errorf("the hub still has %s", got)
		}
	})
}

func TestTheMembersOfAHubAwaitAndTellEachOthersSites(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := startCluster(t, 2, dataplane.Options{})
		west, east := c[0].addSite("west", farAway), c[1].addSite("east", 0)
		atWest := west.accepting("N")
		atEast, atMember := east.accepting("N"), c[1].accepting("N")
		west.send("N").mustSend(text("", "a"), "accepted")

		restore := west.breakLine()
		pass(time.Second)
		s := c[1].send("N")
		sent := s.put(text("", "b"), false)
		pass(time.Second)
		restore()
		s.wantAccepted(sent)
		for _, h := range []*manualClient{atWest, atEast, atMember} {
			h.wantTexts("a", "b")
		}

		restore = west.breakLine()
		west.send("N").mustSend(text("", "alone"), "accepted")
		pass(time.Second)
		restore()
		pass(longCut)
		for _, h := range []*manualClient{atWest, atEast, atMember} {
			h.wantGap()
		}
	})
}

func TestTheMembersOfASiteMeetAtTheHub(t *testing.T) {
	withHub(t, func(t *testing.T, hub *router) {
		c := startCluster(t, 2, dataplane.Options{})
		c[0].join(hub, "N")
		c[1].join(hub, "N")
		first, second := c[0].accepting("N"), c[1].accepting("N")
		unlisted := c[1].accepting("OWN")
		c[0].send("N").mustSend(text("", "x"), "accepted")
		c[0].send("OWN").mustSend(text("", "y"), "accepted")
		first.wantTexts("x")
		second.wantTexts("x")
		unlisted.wantTexts("y")
	})
}
