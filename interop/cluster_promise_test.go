//go:build heavy

package interop

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// These tests check the promise of a cluster: a receiver of copies gets every accepted message, or is told
// of the gap. No test races a timer: cluster.forgetAfter is either too long to pass, or is waited for.
const (
	forgetLate = "1h"
	forgetSoon = "1s"
)

// silence makes members silent to each other.
type silence struct {
	name string

	// begin returns the pairs in which the first member no longer hears the second.
	begin func(r *faultRun, s, other *site) (pairs [][2]*site, end func())
}

var silences = []silence{
	{"a partition", func(r *faultRun, s, _ *site) (pairs [][2]*site, end func()) {
		r.network.isolate(s.name)
		for _, o := range r.without(s) {
			pairs = append(pairs, [2]*site{o, s}, [2]*site{s, o})
		}
		return pairs, r.network.heal
	}},
	{"a partial partition", func(r *faultRun, s, other *site) ([][2]*site, func()) {
		r.network.separate(s.name, other.name)
		return [][2]*site{{s, other}, {other, s}}, r.network.heal
	}},
	{"a pause", func(r *faultRun, s, _ *site) (pairs [][2]*site, end func()) {
		for _, o := range r.without(s) {
			pairs = append(pairs, [2]*site{o, s})
		}
		return pairs, r.pause(s)
	}},
}

// Members give up their connections to a silent one, and keep its routes. Nobody misses an accepted
// message, and nobody is told of a gap.
func TestReceiversMissNothingWhileAMemberIsSilent(t *testing.T) {
	t.Parallel()
	r := startPromiseRun(t, forgetLate)
	for _, x := range silences {
		pairs, end := r.beginSilence(x)
		for _, p := range pairs {
			r.await(p[0].name+" gives up its connection to "+p[1].name, func() (bool, any) { return p[0].lacksConnection(p[1]) })
		}
		since := time.Now()
		r.await("senders go on trying", func() (bool, any) {
			n := r.copies.count(func(m *copyMessage) bool { return m.sent.After(since) })
			return n >= 60, n
		})
		for _, p := range pairs {
			if n := p[0].routesTo(p[1]); n != len(copyAddresses) {
				t.Errorf("%s has %d routes to the silent %s", p[0].name, n, p[1].name)
			}
		}
		end()
		r.checkPromise(allowance{})
	}
}

// Members forget a silent one, and accept messages without its receivers. These are told when the members
// meet again.
func TestReceiversAreToldOfTheGapWhenAMemberWasForgotten(t *testing.T) {
	t.Parallel()
	r := startPromiseRun(t, forgetSoon)
	for _, x := range silences {
		r.sufferGap(x)
	}
}

func (r *faultRun) sufferGap(x silence) {
	pairs, end := r.beginSilence(x)
	var involved []*site
	for _, p := range pairs {
		involved = append(involved, p[:]...)
		r.await(p[0].name+" forgets "+p[1].name, func() (bool, any) { n := p[0].routesTo(p[1]); return n == 0, n })
		since := time.Now()
		r.await(p[0].name+" accepts messages without "+p[1].name, func() (bool, any) {
			n := r.copies.count(func(m *copyMessage) bool { return m.from == p[0] && m.sent.After(since) && m.accepted })
			return n >= 10, n
		})
	}
	end()
	if gaps, missed := r.checkPromise(allowance{gaps: involved}); gaps == 0 || missed == 0 {
		r.t.Errorf("%s: %d receivers were told of a gap, and had missed %d messages", x.name, gaps, missed)
	}
}

// No member is forgotten by time here, so the others go on only if they know that it is gone.
func TestReceiversMissNothingWhileMembersComeAndGo(t *testing.T) {
	t.Parallel()
	r := startPromiseRun(t, forgetLate)
	for _, s := range r.sites {
		r.note("a restart", s)
		r.stopWithMessageInFlight(s)
		r.awaitCopies(r.without(s))
		s.start()
		r.checkPromise(allowance{ended: s})
		r.awaitHealth()
	}

	s := r.anySite()
	r.note("kill -9", s)
	killed := time.Now()
	s.kill()
	if r.awaitCopies(r.without(s)); time.Since(killed) > 10*time.Second {
		t.Errorf("the crash has cost the others %v", time.Since(killed))
	}
	s.start()
	r.checkPromise(allowance{ended: s, gaps: r.without(s)})
	r.awaitHealth()

	s = r.anySite()
	r.note("a replacement", s)
	r.replaceInIsolation(s)
	if gaps, _ := r.checkPromise(allowance{ended: s, gaps: r.without(s)}); gaps == 0 {
		t.Error("nobody was told of a gap, although the replacement cannot know what its predecessor has accepted")
	}
}

// stopWithMessageInFlight shuts a member down while a message is unsettled there. The other receivers must
// be detached before that message lets the process end.
func (r *faultRun) stopWithMessageInFlight(s *site) {
	ctx, cancel := context.WithTimeout(r.t.Context(), recoveryPatience)
	defer cancel()
	idle, _ := r.dial(ctx, s)
	_, session := r.dial(ctx, s)
	receiver, err := session.NewReceiver(ctx, "slow", nil)
	r.must("attach a receiver", err)
	receipt := r.sendOne(ctx, session, "slow")
	message, err := receiver.Receive(ctx, nil)
	r.must("receive", err)

	s.cmd.Process.Signal(syscall.SIGTERM)
	r.awaitWithin(promptly, s.name+" detaches its receivers, and closes an idle connection", func() (bool, any) {
		n, closed := r.copies.attached(s), isDone(idle.Done())
		return n == 0 && closed, fmt.Sprintf("%d are attached; closed: %t", n, closed)
	})
	// If the outcome and the close have both come before Wait is called, go-amqp reports either.
	var waiting sync.WaitGroup
	defer waiting.Wait()
	waiting.Go(func() {
		if outcome, err := receipt.Wait(ctx); stateInWords(outcome) != "accepted" {
			r.t.Errorf("the message in flight at %s ends %s: %v", s.name, stateInWords(outcome), err)
		}
	})
	r.must("accept during the shutdown", receiver.AcceptMessage(ctx, message))
	s.wait()
}

func (r *faultRun) must(what string, err error) {
	if r.t.Helper(); err != nil {
		r.t.Fatalf("%s: %v", what, err)
	}
}

// dial opens a connection that ends with ctx.
func (r *faultRun) dial(ctx context.Context, s *site) (*amqp.Conn, *amqp.Session) {
	conn, session, err := dialSession(ctx, s.url())
	r.must("connect to "+s.name, err)
	context.AfterFunc(ctx, func() { conn.Close() })
	return conn, session
}

func (r *faultRun) sendOne(ctx context.Context, session *amqp.Session, address string) amqp.SendReceipt {
	sender, err := session.NewSender(ctx, address, nil)
	r.must("attach a sender", err)
	receipt, err := sender.SendWithReceipt(ctx, amqp.NewMessage([]byte(address)), nil)
	r.must("send", err)
	return receipt
}

// promptly bounds what a member does at once. It is well below the sites' shutdownGrace.
const promptly = 15 * time.Second

// replaceInIsolation starts a member with an empty state directory, which cannot join at first. Until it has,
// it is not ready, and accepts nothing for want of a receiver.
func (r *faultRun) replaceInIsolation(s *site) {
	ctx, cancel := context.WithTimeout(r.t.Context(), recoveryPatience)
	defer cancel()
	s.stop()
	r.awaitCopies(r.without(s))
	if err := os.RemoveAll(s.path("state")); err != nil {
		r.t.Fatal(err)
	}
	r.network.isolate(s.name)
	launched := time.Now()
	s.launch()
	r.await(s.name+" is alive", func() (bool, any) { status := s.probe("/healthz"); return status == http.StatusOK, status })
	alive := time.Now()
	s.line()
	_, session := r.dial(ctx, s)
	unheard := r.sendOne(ctx, session, "topic:unheard")
	r.await(s.name+" waits to join", func() (bool, any) {
		if status := s.probe("/readyz"); status != http.StatusServiceUnavailable {
			r.t.Fatalf("/readyz answers %d at %s, which has not joined, after %v", status, s.name, time.Since(alive))
		}
		return time.Since(alive) > 10*time.Second, nil // This outlasts a dial and an idle timeout.
	})
	if n := r.copies.count(func(m *copyMessage) bool { return m.from == s && m.sent.After(launched) && m.accepted && !m.received }); n > 0 {
		r.t.Errorf("%s has not joined, and has accepted %d messages that reached nobody", s.name, n)
	}
	moment, stop := context.WithTimeout(ctx, 100*time.Millisecond)
	defer stop()
	if outcome, _ := unheard.Wait(moment); stateInWords(outcome) == "accepted" {
		r.t.Errorf("%s has not joined, and has accepted a message for a topic without a receiver", s.name)
	}
	r.network.heal()
	r.await(s.name+" is ready", func() (bool, any) { status := s.probe("/readyz"); return status == http.StatusOK, status })
}

// A release can share a cluster with the one before it. Each member is upgraded in turn, and then taken back
// on the same state directory. That must cost no more than a restart does.
func TestClusterIsUpgradedFromTheLastReleaseAndBackUnderLoad(t *testing.T) {
	needsACore(t)
	released := buildReleasedRouter(t, lastRelease)
	runFaults(t, siteOptions{program: released}, func(r *faultRun) {
		for _, program := range []string{routerProgram, released} {
			for _, s := range r.sites {
				s.program = program
				r.suffer(restart, s)
			}
		}
	})
}

// buildReleasedRouter builds the router of a release. RELEASED_ROUTER names one that is built already.
func buildReleasedRouter(t *testing.T, version string) string {
	if program := os.Getenv("RELEASED_ROUTER"); program != "" {
		return program
	}
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	for _, command := range [][]string{
		{"git", "-C", "..", "archive", "-o", archive, releaseCommits[version]},
		{"tar", "-xf", archive, "-C", dir},
		// Without -trimpath, the build cache would not know the packages in a new directory.
		{"go", "build", "-C", dir, "-buildvcs=false", "-trimpath", "-pgo=off", "-o", "router", "./cmd/router"},
	} {
		if out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("build the router of %s: %s: %v\n%s", version, strings.Join(command, " "), err, out)
		}
	}
	return filepath.Join(dir, "router")
}

// startPromiseRun starts a cluster that has only the traffic of copies.
func startPromiseRun(t *testing.T, forgetAfter string) *faultRun {
	r := startFaultRun(t, siteOptions{forgetAfter: forgetAfter})
	r.startCopies()
	return r
}

func (r *faultRun) startCopies() {
	r.copies = startCopyTraffic(r.t, r.sites)
	r.awaitCopies(r.sites)
}

func (r *faultRun) beginSilence(x silence) (pairs [][2]*site, end func()) {
	s := r.anySite()
	other := r.without(s)[0]
	r.note(x.name, s)
	return x.begin(r, s, other)
}

// awaitCopies waits until new messages have passed from each of the sites to every receiver at them.
func (r *faultRun) awaitCopies(sites []*site) {
	r.t.Helper()
	since := time.Now()
	r.await("copies arrive", func() (bool, any) {
		missing := r.copies.lacks(since, sites)
		return len(missing) == 0, missing
	})
}

// checkPromise checks the promise after a fault has healed, so that no later fault can end a receiver in
// its place. It returns how many receivers were told of a gap, and how many messages they had missed.
func (r *faultRun) checkPromise(allowed allowance) (gaps, missed int) {
	r.t.Helper()
	healed := time.Now()
	r.awaitCopies(r.sites)
	r.await("the messages from before have their outcomes", func() (bool, any) {
		n := r.copies.count(func(m *copyMessage) bool { return m.sent.Before(healed) && m.settled.IsZero() })
		return n == 0, n
	})
	r.awaitWithin(promptly, "each receiver has every accepted message, or is told of the gap", func() (bool, any) {
		broken := r.copies.untold()
		return len(broken) == 0, broken
	})
	r.awaitCopies(r.sites) // Those that were told are known again.
	gaps, missed = r.copies.judgeEnds(allowed)
	r.t.Logf("%s: %d messages are accepted so far; %d receivers were told of a gap, and had missed %d",
		clockTime(time.Now()), r.copies.count(func(m *copyMessage) bool { return m.accepted }), gaps, missed)
	return gaps, missed
}

// lacksConnection reports whether the site has no AMQP connection to another, and returns its hops.
func (s *site) lacksConnection(to *site) (bool, any) {
	hops := s.ctl(s.t, "hops")
	return !slices.ContainsFunc(strings.Split(hops, "\n"), func(line string) bool {
		return strings.Contains(line, "member:"+to.name+" ") && strings.Contains(line, " connected ")
	}), hops
}

// routesTo counts the site's routes to the receivers at another.
func (s *site) routesTo(other *site) int {
	return strings.Count(s.ctl(s.t, "list", "--origin", "member"), "link:"+other.name+"/")
}

// probe returns the status of a page of the site's HTTP listener, or 0 if that does not answer.
func (s *site) probe(path string) int {
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	page, err := client.Get("http://" + s.http + path)
	if err != nil {
		return 0
	}
	page.Body.Close()
	return page.StatusCode
}
