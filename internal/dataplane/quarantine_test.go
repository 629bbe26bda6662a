package dataplane_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestOneBadMessageHurtsOnlyItself(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		how failure
		bad []int
	}{
		"the hop ends the link":             {endsLink(wire.CondInternalError), []int{10}},
		"the hop ends the session":          {endsSession(wire.CondInternalError), []int{10}},
		"the hop ends the connection":       {endsConnection(wire.CondInternalError, "no\nthanks"), []int{10}},
		"two are bad, one after the other":  {endsSession(wire.CondInternalError), []int{10, 11}},
		"the first and a later one are bad": {endsSession(wire.CondInternalError), []int{0, 15}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startBroker(t, failsOnBad(c.how))
			s := start(t, dataplane.Options{}, "JOBS --> "+b.url+"/q").send("JOBS")
			for i, x := range s.putAll(21, c.bad...) {
				want := "accepted"
				if slices.Contains(c.bad, i) {
					want = "rejected amqp:internal-error"
				}
				if got := s.outcome(x); got != want || want != "accepted" && x.state.Error.Description != "no\nthanks" {
					t.Errorf("message %d: got %s, want %s", i, got, want)
				}
			}
			times := map[string]int{}
			var first []string
			for _, body := range b.bodies() {
				if times[body]++; times[body] == 1 {
					first = append(first, body)
				} else if times[body] > 2 {
					t.Errorf("%s is stored %d times", body, times[body])
				}
			}
			if len(first) != 21-len(c.bad) || !slices.IsSorted(first) {
				t.Errorf("stored: %v", first)
			}
		})
	}
}

func TestALoneBadMessageIsJudgedByAnotherSendersSuccess(t *testing.T) {
	t.Parallel()
	b := startBroker(t, failsOnBad(endsSession(wire.CondInternalError)))
	r := start(t, dataplane.Options{}, "JOBS --> "+b.url+"/q")
	s, other := r.send("JOBS"), r.send("JOBS")
	bad := s.put(text("", "bad"), false)
	r.until("it has its outcome", func() (done bool) {
		if got := other.outcome(other.put(text("", "good"), false)); got != "accepted" {
			t.Fatalf("the other sender: got %s", got)
		}
		s.conn.Do(func() { done = bad.answers > 0 })
		return done
	})
	if got := s.outcome(bad); got != "rejected amqp:internal-error" {
		t.Errorf("got %s, want rejected amqp:internal-error", got)
	}
}

func TestOfMessagesThatFailAloneOneAfterTheOtherOnlyTheFirstIsRejected(t *testing.T) {
	if rerunSimulated(t, TestOfMessagesThatFailAloneOneAfterTheOtherOnlyTheFirstIsRejected) {
		return
	}
	b := startBroker(t, failsOnBad(endsLink(wire.CondDecodeError)))
	r := start(t, dataplane.Options{}, "JOBS --> "+b.url+"/q")
	r.rows(row{"BRIEF", b.url + "/q", []routetable.Column{routetable.WithTimeout(2 * quarantine.LoneAfter)}})
	s := r.send("")
	for _, c := range []struct{ to, want string }{{"JOBS", "rejected amqp:decode-error"}, {"BRIEF", "modified failed"}} {
		if got := s.outcome(s.put(text(c.to, "bad"), false)); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestAHopThatDetachesWithoutAnErrorStoresNothingThreeTimes(t *testing.T) {
	if rerunSimulated(t, TestAHopThatDetachesWithoutAnErrorStoresNothingThreeTimes) {
		return
	}
	b := startBroker(t, failsOnBad(func(_ *amqp.Conn, l *engine.Link) { l.Detach(nil) }))
	s := start(t, dataplane.Options{}, "JOBS --> "+b.url+"/q").send("JOBS")
	for i, x := range s.putAll(8, 5) {
		if i != 5 && s.outcome(x) != "accepted" {
			t.Errorf("message %d: got %s", i, s.outcome(x))
		}
	}
	if got := b.bodies(); len(got) > 2*5+2 {
		t.Errorf("stored: %q", got)
	}
}

func TestNoMessageIsBlamedForTheStateOfItsHop(t *testing.T) {
	for name, how := range map[string]failure{
		"a forced close":            endsConnection(wire.CondConnectionForced, ""),
		"RabbitMQ's forced close":   endsConnection(wire.CondInternalError, `Connection forced: "shutdown"`),
		"a queue that was deleted":  endsLink(wire.CondResourceDeleted),
		"a permission that is gone": endsSession(wire.CondUnauthorizedAccess),
		"a resource limit":          endsLink(wire.CondResourceLimitExceeded),
	} {
		runSimulated(t, name, func(t *testing.T) {
			b := startBroker(t, failsOnBad(how))
			s := start(t, dataplane.Options{DeliveryTimeout: time.Second}, "JOBS --> "+b.url+"/q").send("JOBS")
			for i, x := range s.putAll(4, 1) {
				if got := s.outcome(x); strings.HasPrefix(got, "rejected") || i == 1 && got != "modified failed" {
					t.Errorf("message %d: got %s", i, got)
				}
			}
		})
	}
}

func TestAHopThatFailsEveryMessageRejectsNone(t *testing.T) {
	if rerunSimulated(t, TestAHopThatFailsEveryMessageRejectsNone) {
		return
	}
	b := startBroker(t, failsOnBad(endsLink(wire.CondDecodeError)))
	r := start(t, dataplane.Options{DeliveryTimeout: 2 * quarantine.LoneAfter}, "JOBS --> "+b.url+"/q")
	s := r.send("JOBS")
	for i, x := range s.putAll(3, 0, 1, 2) {
		if got := s.outcome(x); strings.HasPrefix(got, "rejected") {
			t.Errorf("message %d: got %s", i, got)
		}
	}
}

func TestMessagesThatFailedInAnOutageAreAcceptedAfterIt(t *testing.T) {
	if rerunSimulated(t, TestMessagesThatFailedInAnOutageAreAcceptedAfterIt) {
		return
	}
	failures := 0
	b := startBroker(t, brokerScript{fails: func(*wire.Message) failure {
		if failures++; failures <= 4 {
			return endsSession(wire.CondInternalError)
		}
		return nil
	}})
	s := start(t, dataplane.Options{}, "JOBS --> "+b.url+"/q").send("JOBS")
	for i, x := range s.putAll(6) {
		if got := s.outcome(x); got != "accepted" {
			t.Errorf("message %d: got %s", i, got)
		}
	}
}

func TestAHopThatTakesOneConnectionGetsItsCopiesAgainByThat(t *testing.T) {
	if rerunSimulated(t, TestAHopThatTakesOneConnectionGetsItsCopiesAgainByThat) {
		return
	}
	failed := false
	b := startBroker(t, brokerScript{connections: 1, fails: func(*wire.Message) failure {
		if !failed {
			failed = true
			return endsSession(wire.CondInternalError)
		}
		return nil
	}})
	s := start(t, dataplane.Options{}, "JOBS --> "+b.url+"/q").send("JOBS")
	for i, x := range s.putAll(3) {
		if got := s.outcome(x); got != "accepted" {
			t.Errorf("message %d: got %s", i, got)
		}
	}
}

func TestAPreSettledBadMessageIsSentOnce(t *testing.T) {
	t.Parallel()
	seen := 0
	b := startBroker(t, brokerScript{fails: func(m *wire.Message) failure {
		if string(m.Data[0]) != "bad" {
			return nil
		}
		seen++
		return endsSession(wire.CondInternalError)
	}})
	s := start(t, dataplane.Options{}, "JOBS --> "+b.url+"/q").send("JOBS")
	s.put(text("", "bad"), true)
	if got := s.outcome(s.put(text("", "good"), false)); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
	b.do(func() {
		if seen != 1 {
			t.Errorf("the hop saw it %d times", seen)
		}
	})
}
