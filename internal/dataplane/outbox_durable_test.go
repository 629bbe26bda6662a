package dataplane_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/store/journal"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	logs "github.com/fingerpost/fingerpost/internal/dev/testutil/journal"
	"github.com/fingerpost/fingerpost/routetable"
)

// publisher sends durable messages to X, as an adapter does.
type publisher struct {
	t  testing.TB
	in *dataplane.Inlet

	mu      sync.Mutex
	answers []string
}

func (r *router) publisher() *publisher {
	return &publisher{t: r.t, in: r.node.NewInlet(dataplane.InletOptions{})}
}

func (p *publisher) payload(body string) []byte {
	payload, err := text("X", body).Append(nil)
	if err != nil {
		p.t.Fatal(err)
	}
	return payload
}

func (p *publisher) send(retry dataplane.Retry, bodies ...string) {
	p.t.Helper()
	for _, body := range bodies {
		receipt, err := p.in.SendDurable("X", p.payload(body), retry)
		if p.in.Flush(); receipt == nil || err != nil {
			p.t.Fatalf("got %v, %v", receipt, err)
		}
		receipt.Then(func(o dataplane.Outcome) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.answers = append(p.answers, o.Kind.String())
		})
	}
}

// wantAnswers lets time pass, and checks all answers so far.
func (p *publisher) wantAnswers(after time.Duration, want ...string) {
	p.t.Helper()
	pass(after)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(p.answers, want) {
		p.t.Fatalf("the answers are %q, want %q", p.answers, want)
	}
}

func (b *broker) wantBodies(want ...string) {
	b.t.Helper()
	if got := b.bodies(); !slices.Equal(got, want) {
		b.t.Fatalf("the broker has %q, want %q", got, want)
	}
}

var isFullQueue = &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: wire.CondResourceLimitExceeded}}

func TestADurableMessageWaitsForASlowBrokerAlone(t *testing.T) {
	if rerunSimulated(t, TestADurableMessageWaitsForASlowBrokerAlone) {
		return
	}
	slow, quick := startBroker(t, brokerScript{starves: "q"}), startBroker(t, brokerScript{})
	r := start(t, withDLQ, "X --> "+slow.url+"/q", "X --> "+quick.url+"/q")
	letters, subscriber, p := r.accepting("DLQ"), r.accepting("X"), r.publisher()
	p.send(dataplane.RetryAll, "1")
	p.wantAnswers(10 * time.Second)
	p.send(dataplane.RetryAll, "2")
	p.wantAnswers(time.Second)
	if quick.wantBodies("1", "2"); subscriber.arrived() != 2 {
		t.Fatalf("the subscriber has %d messages", subscriber.arrived())
	}
	subscriber.close()
	p.wantAnswers(24 * time.Second) // Only the first has had its delivery timeout.
	slow.steer(func(l *engine.Link) { l.Grant(10) })
	p.wantAnswers(time.Second, "accepted", "accepted")
	slow.wantBodies("1", "2")
	quick.wantBodies("1", "2")
	slow.do(func() {
		if h := slow.stored[0].message.Header; h == nil || !h.Durable {
			t.Errorf("the header is %+v", h)
		}
	})
	if letters.arrived() != 0 || r.counter("outbox") != 0 {
		t.Errorf("%d dead letters, %d in the outbox", letters.arrived(), r.counter("outbox"))
	}
}

func TestWhatBecomesOfADurableMessageThatFails(t *testing.T) {
	const sender, outages, all = dataplane.RetryBackPressure, dataplane.RetryOutages, dataplane.RetryAll
	modified := &wire.State{Kind: wire.Modified, DeliveryFailed: true}
	for _, c := range []struct {
		name       string
		retry      dataplane.Retry
		state      *wire.State
		hasLetters bool
		answer     string // after a minute; if empty, the message is held and accepted later
		letters    int
	}{
		{"a rejection has a dead letter", all, isRejected, true, "accepted", 1},
		{"a rejection without one is held", all, isRejected, false, "", 0},
		{"or told to a sender that can be told", outages, isRejected, false, "rejected", 0},
		{"an AMQP sender's rejection has a dead letter", sender, isRejected, true, "accepted", 1},
		{"back-pressure has none", outages, isFullQueue, true, "", 0},
		{"an AMQP sender learns of lasting back-pressure", sender, isFullQueue, true, "rejected", 0},
		{"modified is retried", outages, modified, true, "", 0},
		{"an AMQP sender gets modified", sender, modified, true, "modified", 0},
		{"released is retried", all, isReleased, true, "", 0},
		{"released is modified if another hop has the message", sender, isReleased, false, "modified", 0},
	} {
		runSimulated(t, c.name, func(t *testing.T) {
			far, other := start(t, dataplane.Options{}), startBroker(t, brokerScript{})
			hop := far.answering("X", c.state)
			o := dataplane.Options{}
			if c.hasLetters {
				o = withDLQ
			}
			r := start(t, o, "X --> "+far.url+"/X", "X --> "+other.url+"/q")
			letters, subscriber, p := r.accepting("DLQ"), r.accepting("X"), r.publisher()
			if p.send(c.retry, "1"); c.answer == "" {
				p.wantAnswers(time.Minute)
				hop.answerWith(isAccepted)
				c.answer = "accepted"
			}
			p.wantAnswers(2*time.Minute, c.answer)
			if other.wantBodies("1"); letters.arrived() != c.letters || subscriber.arrived() != 1 || r.counter("outbox") != 0 {
				t.Errorf("%d dead letters, %d at the subscriber, %d in the outbox", letters.arrived(), subscriber.arrived(), r.counter("outbox"))
			}
		})
	}
}

func TestADurableMessageHasOneTrueRecordForEachAttempt(t *testing.T) {
	if rerunSimulated(t, TestADurableMessageHasOneTrueRecordForEachAttempt) {
		return
	}
	far := start(t, dataplane.Options{})
	hop, url := far.answering("X", isRejected), far.url+"/X"
	r := start(t, dataplane.Options{}, "X --> "+url)
	r.accepting("X")
	trace, routes := r.trace("X"), fmt.Sprintf("adapter | X | [{X %s} {X link}] | ", url)
	r.publisher().send(dataplane.RetryAll, "1")
	// The two copies are listed as they end, and either may be first.
	if m := trace.expect(routes+"link accepted | "+url+" rejected | held", routes+url+" rejected | link accepted | held"); m.PreSettled {
		t.Error("it is shown as pre-settled")
	}
	hop.answerWith(isAccepted)
	trace.expect(routes + url + " accepted | accepted")
}

func TestRetriesToAFullHopArePaced(t *testing.T) {
	if rerunSimulated(t, TestRetriesToAFullHopArePaced) {
		return
	}
	const n = 300
	far := start(t, dataplane.Options{})
	hop := far.answering("X", isFullQueue)
	p := start(t, dataplane.Options{}, "X --> "+far.url+"/X").publisher()
	p.send(dataplane.RetryAll, make([]string, n)...)
	if p.wantAnswers(2 * time.Second); hop.arrived() > n+100 {
		t.Errorf("the hop was sent %d messages", hop.arrived())
	}
	hop.answerWith(isAccepted)
	p.wantAnswers(time.Second, slices.Repeat([]string{"accepted"}, n)...)
}

func TestAWaitingDurableMessageFollowsTheTable(t *testing.T) {
	for name, discards := range map[string]bool{"to another hop": false, "to null": true} {
		runSimulated(t, name, func(t *testing.T) {
			b := startBroker(t, brokerScript{starves: "old"})
			r := start(t, dataplane.Options{}, "X --> "+b.url+"/old")
			p := r.publisher()
			p.send(dataplane.RetryAll, "1")
			if _, err := r.table.Clear(); err != nil {
				t.Fatal(err)
			}
			p.wantAnswers(time.Minute)
			address, want := b.url+"/new", []string{"1"}
			if discards {
				address, want = "null", nil
			}
			r.rows(row{"X", address, nil})
			p.wantAnswers(time.Second, "accepted")
			b.wantBodies(want...)
		})
	}
}

func TestADurableMessageFailsOver(t *testing.T) {
	if rerunSimulated(t, TestADurableMessageFailsOver) {
		return
	}
	b, r := startBroker(t, brokerScript{}), start(t, dataplane.Options{})
	first := columns(routetable.WithPick(routetable.PickFirst))
	r.rows(row{"X", "route:LOCAL", first}, row{"X", "amqp://127.0.0.1:1/q", first}, row{"X", b.url + "/q", first})
	r.answering("LOCAL", isReleased)
	p := r.publisher()
	p.send(dataplane.RetryAll, "1")
	p.wantAnswers(5*time.Second, "accepted")
	b.wantBodies("1")
}

func TestTheBacklogOfAHopIsBounded(t *testing.T) {
	if rerunSimulated(t, TestTheBacklogOfAHopIsBounded) {
		return
	}
	b := startBroker(t, brokerScript{starves: "q"})
	r := start(t, dataplane.Options{SoftQueueBytes: 1 << 16, HardQueueBytes: 1 << 16}, "X --> "+b.url+"/q", "Y --> "+b.url+"/other")
	p := r.publisher()
	mustWait := func(address string) bool { return r.node.MayHaveToWait() && p.in.MustWait(address, p.payload("")) }
	if p.send(dataplane.RetryAll, "1"); mustWait("X") {
		t.Error("one small message is a backlog")
	}
	if p.send(dataplane.RetryAll, strings.Repeat("x", 1<<16)); !mustWait("X") || mustWait("Y") {
		t.Errorf("X: %v, Y: %v", mustWait("X"), mustWait("Y"))
	}
	pass(time.Second)
	b.steer(func(l *engine.Link) { l.Grant(10) })
	if p.wantAnswers(time.Second, "accepted", "accepted"); mustWait("X") {
		t.Error("the backlog outlives its messages")
	}
}

func startWithOutbox(t *testing.T, dir string, rows ...string) *router {
	t.Helper()
	r := start(t, dataplane.Options{}, rows...)
	if err := r.node.OpenOutbox(dir); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *router) stopAtOnce() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	r.node.Stop(ctx)
}

func TestStoredMessagesGoToTheHopsThatLackThemAfterARestart(t *testing.T) {
	for name, last := range map[string]string{"from the journal": "3", "from a snapshot": strings.Repeat("3", 1<<19)} {
		runSimulated(t, name, func(t *testing.T) {
			slow, quick := startBroker(t, brokerScript{starves: "q"}), startBroker(t, brokerScript{})
			dir, rows := filepath.Join(t.TempDir(), "outbox"), []string{"X --> " + slow.url + "/q", "X --> " + quick.url + "/q"}
			r := startWithOutbox(t, dir, append(rows, "Y --> "+quick.url+"/other")...)
			p := r.publisher()
			p.send(dataplane.RetryOutages, "1", "2")
			p.wantAnswers(time.Second, "accepted", "accepted")
			for range 10 {
				p.in.SendDurable("Y", p.payload(last), dataplane.RetryAll)
				p.in.Flush()
				pass(time.Second)
			}
			if snapshots, _ := filepath.Glob(filepath.Join(dir, "*.snapshot")); len(snapshots) != min(len(last)-1, 1) {
				t.Fatalf("the snapshots are %q", snapshots)
			}
			r.stopAtOnce()
			slow.do(func() { slow.script.starves = "none" })
			quick.do(func() { quick.stored = nil })

			r = startWithOutbox(t, dir, rows...)
			p = r.publisher()
			p.send(dataplane.RetryAll, "4")
			p.wantAnswers(time.Second, "accepted")
			r.stopAtOnce()
			startWithOutbox(t, dir, rows...)
			pass(time.Second)
			slow.wantBodies("1", "2", "4")
			quick.wantBodies("4")
		})
	}
}

func TestAStoredDepositIsNotRoutedWithoutItsAdapter(t *testing.T) {
	runSimulated(t, "a route for all names", func(t *testing.T) {
		broker, dir := startBroker(t, brokerScript{}), filepath.Join(t.TempDir(), "outbox")
		r := startWithOutbox(t, dir)
		r.node.Deposit("far-router:r1", r.publisher().payload("1"), dataplane.RetryAll)
		r.stopAtOnce()
		r = startWithOutbox(t, dir, "* --> "+broker.url+"/q")
		pass(time.Second)
		broker.wantBodies()
		if held := r.node.Counters()["outbox"]; held != 1 {
			t.Errorf("the outbox has %d messages", held)
		}
	})
}

func TestARouterThatStopsWarnsOfItsStoredMessages(t *testing.T) {
	if rerunSimulated(t, TestARouterThatStopsWarnsOfItsStoredMessages) {
		return
	}
	var log logs.Journal
	r := start(t, dataplane.Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, "X --> amqp://broker/q")
	if err := r.node.OpenOutbox(t.TempDir()); err != nil {
		t.Fatal(err)
	}
	p := r.publisher()
	p.send(dataplane.RetryAll, "1", "2")
	p.wantAnswers(time.Second, "accepted", "accepted")
	if r.stopAtOnce(); !regexp.MustCompile("remain in the outbox.*messages=2").MatchString(log.String()) {
		t.Errorf("the log is\n%s", log.String())
	}
}

func TestAMessageThatCannotBeStoredWaitsForItsHop(t *testing.T) {
	if rerunSimulated(t, TestAMessageThatCannotBeStoredWaitsForItsHop) {
		return
	}
	b, dir := startBroker(t, brokerScript{starves: "q"}), filepath.Join(t.TempDir(), "outbox")
	p := startWithOutbox(t, dir, "X --> "+b.url+"/q").publisher()
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	p.send(dataplane.RetryAll, "1")
	p.wantAnswers(time.Second)
	b.steer(func(l *engine.Link) { l.Grant(1) })
	p.wantAnswers(time.Second, "accepted")
}

// The fixture has five messages to X, in a snapshot and a journal. The second and the fourth have ended, and the
// third has reached amqp://broker/q.
func TestAnOutboxOfVersion1IsRead(t *testing.T) {
	if rerunSimulated(t, TestAnOutboxOfVersion1IsRead) {
		return
	}
	b, dir := startBroker(t, brokerScript{}), t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/outbox-v1")); err != nil {
		t.Fatal(err)
	}
	r := startWithOutbox(t, dir, "X --> "+b.url+"/q", "X --> amqp://broker/q")
	pass(time.Second)
	if b.wantBodies("1", "3", "5"); r.counter("outbox") != 2 {
		t.Errorf("%d messages wait for the hop that is down", r.counter("outbox"))
	}
}

func TestAnOutboxOfAnotherFormatIsRefused(t *testing.T) {
	for record, version := range map[string]uint32{"E\x01": 2, "Z\x01": 1, "A": 1, "A\x01\x7fX": 1, "A\x01\x01Xjunk": 1} {
		dir := t.TempDir()
		j, err := journal.Open(dir, journal.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if err = j.Recover(nil, nil); err == nil && version > 1 {
			err = j.Upgrade(version)
		}
		j.Append(1, []byte(record))
		if err := errors.Join(err, j.Commit(), j.Close()); err != nil {
			t.Fatal(err)
		}
		if err := start(t, dataplane.Options{}).node.OpenOutbox(dir); err == nil || !strings.Contains(err.Error(), "unknown format") {
			t.Errorf("%q of version %d: got %v", record, version, err)
		}
	}
}
