package ctl

import (
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/problemlines"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/tube"
	"github.com/fingerpost/fingerpost/internal/diagnosis"
)

// startWatched starts a router that lists its problems.
func startWatched(t *testing.T, name string) *site {
	s := startSite(t, dataplane.Options{Name: name})
	diagnosis.Register(s.Core(), s.Node)
	return s
}

// startJoined starts a site of the hub at url.
func startJoined(t *testing.T, name, url string, names ...string) *site {
	t.Helper()
	s := startWatched(t, name)
	if err := s.Join(url, names...); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "the hub's answer", func() bool {
		hub, _ := s.Hub()
		return hub.IsJoined || hub.Refusal != ""
	})
	return s
}

// lineTo returns a line to the router that a test can cut, and its URL.
func (s *site) lineTo() (*tube.Tube, string) {
	line := tube.Lay(s.t)
	line.Lead(strings.TrimPrefix(s.url, "amqp://"))
	return line, "amqp://" + line.Address()
}

// awaitOutput waits until a command prints some parts, as for wantParts, and returns its output.
func (s *site) awaitOutput(parts string, argv ...string) (out string) {
	s.t.Helper()
	isDone := false
	defer func() {
		if !isDone {
			wantParts(s.t, strings.Join(argv, " "), out, parts)
		}
	}()
	poll.Eventually(s.t, "the output of "+argv[0], func() bool {
		out, _, _ = routectl(s.t, append([]string{"--url", s.url}, argv...)...)
		for part := range strings.SplitSeq(parts, " | ") {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), part) {
				return false
			}
		}
		return true
	})
	isDone = true
	return out
}

// awaitProblem waits until status has exactly one problem's line, with some parts.
func (s *site) awaitProblem(parts string) {
	s.t.Helper()
	out := s.awaitOutput(parts, "status")
	problemlines.CheckStatus(s.t, out)
	if count := strings.Count("\n"+out, "\nerror: ") + strings.Count("\n"+out, "\nwarning: "); count != 1 {
		s.t.Errorf("status has %d problems, want 1:\n%s", count, out)
	}
}

func asWorker() amqp.ReceiverOptions {
	return amqp.ReceiverOptions{SourceCapabilities: []string{"queue"}}
}

func TestTheViewsOfAHealthyJoin(t *testing.T) {
	t.Parallel()
	hub := startWatched(t, "hub")
	names := []string{"NEWS", "JOBS", "MIX", "OWN", "BACK", "ONLY", "orders/*"}
	east := startJoined(t, "east", hub.url, names...)
	west := startJoined(t, "west", hub.url, names...)
	for _, s := range []*site{east, west} {
		s.receive("NEWS")
		s.attach("JOBS", asWorker())
		s.attach("MIX", asWorker())
	}
	hub.receive("MIX")
	east.receive("ONLY")
	east.attach("BACK", asWorker())
	east.attach("orders/eu*", amqp.ReceiverOptions{SourceCapabilities: []string{"fingerpost:pattern"}})
	east.attach("N*", amqp.ReceiverOptions{SourceCapabilities: []string{"fingerpost:pattern"}})
	east.attach("orders/1", amqp.ReceiverOptions{Filters: []amqp.LinkFilter{amqp.NewSelectorFilter("a = 1")}})
	west.receive("orders/1")
	east.load("* --> null ; fallback", "orders/us* --> route:gone ; fallback", "OWN --> null", "BACK --> "+hub.url)

	hub.awaitOutput("copy site east | copy site west", "list")
	east.awaitOutput("orders/* "+hub.url+" all,fallback join:default fallback | NEWS "+hub.url+" all join copy", "list")
	for pattern, parts := range map[string]string{
		"NEWS":       "via hub",
		"MIX":        "via hub",
		"BACK":       "via hub | join:default 0%",
		"orders/eu*": "via hub",
		"orders/1":   "a = 1 via hub",
		"orders/us*": "operator 0%",
		"OWN":        "join:default 0% | operator copy",
		"JOBS":       "any join 50%",
		"ONLY":       " copy",
		"N*":         " copy",
		"*":          "operator fallback",
	} {
		east.awaitOutput(parts, "list", "--pattern", pattern)
	}
	out := east.awaitOutput("via hub | hops: "+hub.url+" not used | no entry of join.names covers | goes to the hub first", "explain", "NEWS")
	if strings.Count(out, " fallback\n") != 1 {
		t.Errorf("only the hub's fallback should have a role:\n%s", out)
	}
	out = wantWay(t, exitDone, "receivers at the site east | receivers at the site west", "--url", east.url, "NEWS")
	if strings.Contains(out, "not followed") || strings.Contains(out, "leads back") {
		t.Errorf("the way does not end at the sites:\n%s", out)
	}
	for _, s := range []*site{hub, east, west} {
		s.wantSent(exitDone, "NEWS")
		s.awaitOutput("no problems", "status")
	}
	if out, _, _ := routectl(t, "--url", west.url, "lint"); strings.Contains(out, "never used") {
		t.Errorf("lint warns of the join's routes:\n%s", out)
	}
}

func TestTheViewsOfABrokenLine(t *testing.T) {
	t.Parallel()
	hub := startWatched(t, "hub")
	line, url := hub.lineTo()
	west := startJoined(t, "west", url, "NEWS", "ONLY")
	hub.receive("NEWS")
	west.receive("NEWS")
	west.receive("ONLY")
	west.awaitOutput("via hub", "list")

	line.Shut(true)
	hub.awaitOutput("down site west, lost", "list")
	hub.awaitOutput("its site is lost | waits for the subscribers at the site west (no connection), and goes to link:", "explain", "NEWS")
	hub.awaitOutput("waits for the subscribers at the site west (no connection), and fails after", "explain", "ONLY")
	wantWay(t, exitNo, "(down: its site is lost): receivers at the site west", "--url", hub.url, "NEWS")
	hub.awaitProblem("warning: site west (lost)")
	west.awaitOutput("waits for "+url+" (no connection), and goes to link:", "explain", "NEWS")
	west.awaitProblem("error: hop " + url + " (down) | it is this site's hub")

	line.Shut(false)
	hub.awaitOutput("no problems", "status")
	west.awaitOutput("no problems", "status")
}

func TestPeersListsALostSiteUntilItIsForgotten(t *testing.T) {
	t.Parallel()
	hub := startWatched(t, "hub")
	line, url := hub.lineTo()
	west := startJoined(t, "west", url, "A", "B")
	west.receive("A")
	west.receive("B")
	west.attach("B", asWorker())
	hub.awaitOutput("NAMES SINCE | west site connected 127.0.0.1: | 0 2 20", "peers")
	west.awaitOutput("hub hub "+url+" connected", "peers")
	if _, errs, status := routectl(t, "--url", hub.url, "peers", "forget", "west"); status != exitNo || !strings.Contains(errs, "reachable") {
		t.Errorf("forget of a connected site: exit status %d: %s", status, errs)
	}

	line.Shut(true)
	hub.awaitOutput("west site lost", "peers")
	west.awaitOutput(url+" hub "+url, "peers")
	hub.awaitProblem("site west (lost) | routectl peers forget west")
	hub.awaitOutput("forgotten", "peers", "forget", "west")
	hub.awaitOutput("no problems", "status")
	hub.awaitOutput("no route matches", "explain", "A")

	line.Shut(false)
	hub.awaitOutput("west site connected", "peers")
}

func TestASiteThatStopsInOrderIsNoProblem(t *testing.T) {
	t.Parallel()
	hub := startWatched(t, "hub")
	west := startJoined(t, "west", hub.url, "NEWS")
	west.receive("NEWS")
	west.Stop(t.Context())
	poll.Eventually(t, "the site's leaving", func() bool { return len(hub.Sites()) == 0 })
	hub.awaitOutput("no problems", "status")
}

func TestStatusNamesTheRefusalsOfAJoin(t *testing.T) {
	t.Parallel()
	t.Run("the hub is a site", func(t *testing.T) {
		t.Parallel()
		east := startJoined(t, "east", startWatched(t, "hub").url, "NEWS")
		leaf := startJoined(t, "leaf", east.url, "NEWS")
		leaf.awaitProblem("error: hub " + east.url + " (refused) | the router east is itself a site")
		east.awaitProblem("warning: site leaf (refused) | the router east is itself a site")
	})
	for why, route := range map[string]string{
		"would get each message twice": "NEWS --> SITE",
		"passes the receivers":         "NEWS --> SITE ; mode=link",
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			hub := startWatched(t, "hub")
			west := startJoined(t, "west", hub.url, "NEWS")
			west.receive("meet")
			hub.meet(west.url)
			hub.load(strings.Replace(route, "SITE", west.url, 1))
			for range 3 { // Repeated refusals are still one problem.
				if _, errs, status := routectl(t, "--url", west.url, "recv", "NEWS", "--timeout", "10s"); !strings.Contains(errs, why) {
					t.Fatalf("recv: exit status %d: %s", status, errs)
				}
				west.awaitProblem("warning: receiver NEWS (refused) | " + why)
				hub.awaitProblem("warning: receiver NEWS (refused) | at the site west | " + why)
			}
		})
	}
	t.Run("no-local", func(t *testing.T) {
		t.Parallel()
		west := startJoined(t, "west", startWatched(t, "hub").url, "NEWS")
		noLocal := amqp.NewLinkFilter("no-local", 0x0000468C00000003, []any{})
		if _, err := west.session().NewReceiver(t.Context(), "NEWS", &amqp.ReceiverOptions{Filters: []amqp.LinkFilter{noLocal}}); err == nil {
			t.Fatal("the receiver was attached")
		}
		west.awaitProblem("warning: receiver NEWS (refused) | no-local cannot work")
	})
}

func TestASitesNameStaysText(t *testing.T) {
	t.Parallel()
	hub := startWatched(t, "hub")
	line, url := hub.lineTo()
	startJoined(t, "we\x1b[2J\nerror: st", url, "NEWS").receive("NEWS")
	check := func(parts string, argv ...string) {
		t.Helper()
		if out := hub.awaitOutput(parts, argv...); strings.Contains(out, "\x1b") || strings.Contains(out, "\nerror: st") {
			t.Errorf("%v prints the name as it is: %q", argv, out)
		}
	}
	check("site we", "list")
	check("at the site we", "explain", "NEWS", "--follow")
	line.Shut(true)
	check("(lost)", "status")
	check("at the site we", "explain", "NEWS")
}
