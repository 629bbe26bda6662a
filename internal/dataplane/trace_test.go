package dataplane_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// tracing is a running trace, and the records that were taken from it and not yet looked at.
type tracing struct {
	*admin.Trace
	t     testing.TB
	taken []*admin.TracedMessage
}

func (r *router) trace(pattern string) *tracing {
	r.t.Helper()
	t, err := r.node.Traces().Start(admin.Caller{Role: access.RoleOperator}, pattern)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(t.Close)
	return &tracing{Trace: t, t: r.t}
}

var linkNumber = regexp.MustCompile(`link:\d+`)

// expect checks the next record, without its times. It must be one of want.
func (x *tracing) expect(want ...string) *admin.TracedMessage {
	x.t.Helper()
	for ctx := within(x.t); len(x.taken) == 0; x.taken = x.Take().Messages {
		select {
		case <-x.Ready():
		case <-ctx.Done():
			x.t.Fatalf("no record, want %s", want)
		}
	}
	m := x.taken[0]
	x.taken = x.taken[1:]
	describe := func(outcome string, letter *admin.TracedDeadLetter) string {
		if letter != nil {
			return fmt.Sprint(outcome, " ", *letter)
		}
		return outcome
	}
	parts := []string{m.Sender, m.Address, fmt.Sprint(m.Routes)}
	for _, c := range m.Copies {
		parts = append(parts, c.Hop+" "+describe(c.Outcome, c.DeadLetter))
	}
	parts = append(parts, describe(m.Outcome, m.DeadLetter))
	if got := linkNumber.ReplaceAllString(strings.Join(parts, " | "), "link"); !slices.Contains(want, got) {
		x.t.Fatalf("got  %s\nwant %s", got, want)
	}
	return m
}

func TestATraceShowsRoutesCopiesAndOutcomes(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{}, "eu/* --> route:GOOD", "eu/bad --> route:BAD", "eu/null --> null", "OTHER --> null")
	r.accepting("GOOD")
	r.answering("BAD", isRejected)
	trace, s := r.trace("eu/*"), r.send("")
	s.outcome(s.put(text("OTHER", "x"), false))

	s.put(text("eu/1", "x"), false)
	m := trace.expect("hand | eu/1 | [{eu/* route:GOOD} {GOOD link}] | link accepted | accepted")
	if m.Time.IsZero() || m.Remote == "" {
		t.Errorf("the trace has the time %v and the remote address %q, want both", m.Time, m.Remote)
	}
	if m.Copies[0].Millis <= 0 || m.Millis < m.Copies[0].Millis {
		t.Errorf("the copy took %v ms and the message %v ms, want 0 < copy <= message", m.Copies[0].Millis, m.Millis)
	}
	x := s.put(text("eu/bad", "x"), false)
	m = trace.expect("hand | eu/bad | [{eu/* route:GOOD} {GOOD link} {eu/bad route:BAD} {BAD link}] | link accepted | link rejected | rejected")
	if m.Error != "x:no: not me" || m.Copies[1].Error != m.Error || s.outcome(x) != "rejected x:no" {
		t.Errorf("got %+v, and the sender %s", m, s.outcome(x))
	}
	s.put(expired("eu/old"), true)
	trace.expect("hand | eu/old | [] | dropped")
	s.put(text("amqp://user:secret@host/eu/2", "x"), true)
	if m := trace.expect("hand | eu/2 | [{eu/* route:GOOD} {GOOD link}] | link accepted | accepted"); !m.PreSettled || m.To != "amqp://***@host/eu/2" {
		t.Errorf("got %+v", m)
	}
	r.send("eu/target").put(body("", 17*mib), false)
	trace.expect("hand | eu/target | [{eu/* route:GOOD} {GOOD link}] | link accepted | accepted")
}

func TestATraceShowsDeadLettersAndMessagesWithoutARoute(t *testing.T) {
	t.Parallel()
	r := start(t, withDLQ, "DLQ --> null", "DANGLING --> route:NOBODY")
	r.answering("BAD", isRejected)
	trace, s := r.trace("*"), r.send("")
	s.put(text("BAD", "x"), false)
	trace.expect("hand | BAD | [{BAD link}] | link rejected {DLQ rejected true} | accepted")
	trace.expect("dead letter | DLQ | [{DLQ null}] | accepted")
	if err := r.node.SetDeadLetter(""); err != nil {
		t.Fatal(err)
	}
	s.put(text("DANGLING", "x"), false)
	trace.expect("hand | DANGLING | [{DANGLING route:NOBODY}] | rejected")
}

func TestATraceWaitsForOptionalCopiesAndTheSenderDoesNot(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{}, "X --> null")
	r.rows(row{"X", "route:TAP", optional})
	tap, trace, s := r.recv("TAP"), r.trace("X"), r.send("X")
	if got := s.outcome(s.put(text("", "x"), false)); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
	tap.close()
	if m := trace.expect("hand | X | [{X null} {X route:TAP} {TAP link}] | link released | accepted"); !m.Copies[0].Optional || m.Copies[0].Error != "the hop is disconnected" {
		t.Errorf("got %+v", m.Copies)
	}
}

func TestATraceShowsWhatASourceHoldsAndDeadLetters(t *testing.T) {
	t.Parallel()
	b, r := startQueueBroker(t, text("OWN", "x")), start(t, dataplane.Options{})
	r.answering("NAME", isRejected)
	trace := r.trace("NAME")
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	trace.expect("source in | NAME | [{NAME link}] | link rejected | held")
	if err := r.node.SetDeadLetter("DLQ"); err != nil {
		t.Fatal(err)
	}
	r.addRoute("DLQ", "null") // An edit ends the source's pause.
	trace.expect("source in | NAME | [{NAME link}] | link rejected {DLQ rejected true} | accepted")
	r.awaitAccepted(b, 1)
}

func TestAPulledMessageThatHasExpiredGoesByTheSourcesName(t *testing.T) {
	t.Parallel()
	b, r := startQueueBroker(t, expired("OWN")), start(t, dataplane.Options{}, "OWN --> null")
	r.rows(row{"NAME", "null", columns(routetable.WithDeadLetter("DLQ"))})
	dlq := r.accepting("DLQ")
	r.pull(dataplane.Source{URL: b.url, To: "NAME"})
	if got := why(&dlq.message(0).message); got != "expired NAME" {
		t.Errorf("got %s, want expired NAME", got)
	}
	r.awaitAccepted(b, 1)
}

func TestATraceShowsTheMessagesThatComeByAName(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{}, "to/* --> route:$1", "spared --> route:green ; pick=first", "spared --> route:blue ; pick=first")
	r.accepting("blue")
	r.accepting("green")
	scope, err := routetable.NewScope([]string{"blue"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	ofTeam, err := r.node.Traces().Start(admin.Caller{Role: access.RoleOperator, Scope: scope}, "blue")
	if err != nil {
		t.Fatal(err)
	}
	defer ofTeam.Close()
	trace, s := r.trace("blue"), r.send("")
	for _, address := range []string{"spared", "to/green", "to/blue"} {
		m := text(address, "x")
		m.Properties.MessageID = "m7"
		s.outcome(s.put(m, false))
	}
	if m := trace.expect("hand | to/blue | [{to/* route:$1} {blue link}] | link accepted | accepted"); m.ID != "m7" {
		t.Errorf("the id is %q", m.ID)
	}
	if m := (&tracing{Trace: ofTeam, t: t}).expect(" | blue | [] | link accepted | accepted"); m.ID != "" {
		t.Errorf("the team sees the id %q", m.ID)
	}
}
