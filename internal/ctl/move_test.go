package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// movingRouter has seen idle clients of the queue orders at amqp://old, its home.
type movingRouter struct {
	*coreCaller
	backlog uint64 // falls by one with each count
	screen  bool
	onCall  func(operation string) // may be nil
	lostAt  string                 // the answer to this operation is lost once
}

func newMovingRouter(t *testing.T) *movingRouter {
	m := &movingRouter{coreCaller: newCoreCaller(t, access.RoleOperator)}
	runOn(m, "", "add", "MAIN", "amqp://old", "--mode", "link")
	for _, isSender := range []bool{false, true} {
		way := survey.Way{Home: "MAIN", Address: "orders", Name: "orders"}
		tally := admin.SurveyOf(m.core).Join(survey.Link{Way: way, Kind: survey.Queue, IsSender: isSender, Hop: "amqp://old"}, time.Now())
		tally.Add(1, time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC))
	}
	admin.AddHome(m.core, "MAIN")
	managed := admin.NodeOf(m.core)
	managed.Brokers = m
	admin.SetNode(m.core, managed)
	m.core.Register(admin.Listing("source", func() []admin.Entity { return nil }))
	return m
}

func (m *movingRouter) Fill(addresses []*survey.Address) {
	for _, a := range addresses {
		a.SetBacklogs([]survey.HopBacklog{{Hop: a.Sites()[0].Hop, Backlog: new(m.backlog)}})
	}
	m.backlog -= min(1, m.backlog)
}

func (m *movingRouter) List(string, []string) survey.Listing { return survey.Listing{} }

func (m *movingRouter) Try(_ string, trials []survey.Trial) []survey.Refusal {
	return make([]survey.Refusal, len(trials))
}

func (m *movingRouter) call(ctx context.Context, q call) (reply, error) {
	if m.onCall != nil {
		m.onCall(q.operation)
	}
	a, err := m.coreCaller.call(ctx, q)
	if q.operation == m.lostAt {
		m.lostAt = ""
		return reply{}, unreachable("connection lost")
	}
	return a, err
}

func (m *movingRouter) move(flags ...string) (stdout, stderr string, status int) {
	var out, errs bytes.Buffer
	r := &run{management: m, env: Env{Stdout: &out, Stderr: &errs, Screen: m.screen, Getenv: func(string) string { return "" }}}
	status = r.run(context.Background(), slices.Concat([]string{"move", "ord*", "amqp://new", "--observed", "0s"}, flags))
	return out.String(), errs.String(), status
}

func inBubble(t *testing.T, name string, test func(*testing.T, *movingRouter)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, newMovingRouter(t)) }) })
}

func TestMove(t *testing.T) {
	inBubble(t, "JSON has each step once, and nothing else", func(t *testing.T, m *movingRouter) {
		m.backlog = 3
		stdout, stderr, status := m.move("-o", "json")
		var steps []move.Step
		for line := range strings.Lines(stdout) {
			var s move.Status
			if err := json.Unmarshal([]byte(line), &s); err != nil || s.Address != "orders" {
				t.Fatalf("%q: %v", line, err)
			}
			steps = append(steps, s.Step)
		}
		want := []move.Step{move.Check, move.Senders, move.Empty, move.Receivers, move.Done}
		if status != 0 || !slices.Equal(slices.Compact(steps), want) {
			t.Errorf("status %d:\n%s%s", status, stdout, stderr)
		}
		wantParts(t, "the table", tableText(m.core), "orders | amqp://new/orders | moved from amqp://old")
	})
	inBubble(t, "a dry run and an obstacle change nothing", func(t *testing.T, m *movingRouter) {
		m.backlog = 12
		stdout, _, status := m.move("--dry-run")
		wantParts(t, "the plan", strings.Join(strings.Fields(stdout), " "), "orders queue amqp://old amqp://new 12 | consumers get nothing new")
		refusal, stderr, refused := m.move("--observed", "1h")
		wantParts(t, "the refusal", refusal+stderr, "obstacle: the survey | remedy: | 1 obstacle; nothing was changed")
		if status != 0 || refused != 1 || slices.Contains(m.log, "APPLY") {
			t.Errorf("the statuses are %d and %d, after %v", status, refused, m.log)
		}
	})
	inBubble(t, "after a timeout the same command goes on", func(t *testing.T, m *movingRouter) {
		m.backlog = 50
		stdout, stderr, status := m.move("--timeout", "10s")
		wantParts(t, "the end", stdout+stderr,
			"until the move goes on: orders | To go on: routectl move 'ord*' amqp://new --observed 0s To go back: routectl move 'ord*' amqp://old --observed 0s --force | --timeout 10s")
		if told := admin.SurveyOf(m.core).Steerings(time.Now()); len(told) != 1 || told[0].Command != "move 'ord*' amqp://new --observed 0s" {
			t.Errorf("the router was told %+v", told)
		}
		if stdout, stderr, again := m.move(); status != 1 || again != 0 {
			t.Errorf("the statuses are %d and %d:\n%s%s", status, again, stdout, stderr)
		}
	})
	inBubble(t, "an edit of another route only delays it", func(t *testing.T, m *movingRouter) {
		m.onCall = func(operation string) {
			if operation == "APPLY" {
				m.onCall = nil
				runOn(m, "", "add", "other", "null")
			}
		}
		if stdout, stderr, status := m.move(); status != 0 {
			t.Errorf("status %d:\n%s%s", status, stdout, stderr)
		}
	})
	inBubble(t, "it goes on after the answer to an edit was lost, and the history names it", func(t *testing.T, m *movingRouter) {
		m.lostAt = "APPLY"
		if stdout, stderr, status := m.move(); status != 0 || !strings.Contains(stderr, "trying again") {
			t.Errorf("status %d:\n%s%s", status, stdout, stderr)
		}
		if got := m.core.Table().History(0, 1)[0].Command; got != "move 'ord*' amqp://new" {
			t.Errorf("the history has %q", got)
		}
	})
	inBubble(t, "an obstacle is accepted by its name alone", func(t *testing.T, m *movingRouter) {
		stdout, _, refused := m.move("--observed", "1h", "--accept", "full")
		wantParts(t, "the refusal", stdout, "--accept young | no carrier: orders: the hop amqp://old has no user")
		if _, _, status := m.move("--observed", "1h", "--accept", "full", "--accept", "young"); refused != 1 || status != 0 {
			t.Errorf("the statuses are %d and %d", refused, status)
		}
	})
	inBubble(t, "a viewer gets a plan", func(t *testing.T, m *movingRouter) {
		m.as.Role = access.RoleViewer
		if stdout, stderr, status := m.move("--dry-run"); status != 0 {
			t.Errorf("status %d:\n%s%s", status, stdout, stderr)
		}
	})
	inBubble(t, "it warns of a table file that has the old route", func(t *testing.T, m *movingRouter) {
		m.core.Table().Add("orders", "amqp://old/orders", routetable.WithMode(routetable.ModeLink), routetable.WithOrigin("file:shop.routes"))
		stdout, stderr, _ := m.move()
		wantParts(t, "the output", stdout+stderr, "warning: the move replaces link routes of the table file shop.routes | done: 1 address")
	})
	inBubble(t, "a screen has the rate", func(t *testing.T, m *movingRouter) {
		m.backlog, m.screen = 12, true
		stdout, _, _ := m.move()
		wantParts(t, "the screen", strings.Join(strings.Fields(stdout), " "), "orders emptying 3 -1/s | orders done - | done: 1 address")
	})
	inBubble(t, "a scoped operator asks only brokers that it may use", func(t *testing.T, m *movingRouter) {
		runOn(m, "", "add", "theirs", "amqp://u:secret@old/theirs")
		m.as.Scope, _ = routetable.NewScope([]string{"ord*"}, []string{"amqp://other/*"})
		if _, stderr, status := m.move("--dry-run"); status != 1 || !strings.Contains(stderr, "amqp://new") {
			t.Errorf("status %d: %s", status, stderr)
		}
		m.as.Scope, _ = routetable.NewScope([]string{"ord*"}, []string{"amqp://new/*"})
		if stdout, stderr, status := m.move(); status != 0 {
			t.Errorf("status %d:\n%s%s", status, stdout, stderr)
		}
	})
	inBubble(t, "mistakes in the command line", func(t *testing.T, m *movingRouter) {
		for _, flags := range [][]string{{"--kind", "stream"}, {"--quiet", "-1s"}, {"--accept", "all"}, {"null"}} {
			if _, stderr, status := m.move(flags...); status != 2 {
				t.Errorf("%v: status %d: %s", flags, status, stderr)
			}
		}
	})
}

func TestAStepDoesNotContradictItsBacklog(t *testing.T) {
	for step, want := range map[move.Step]string{move.Empty: "orders: emptying, backlog 340", move.Done: "orders: done"} {
		if got := describeStatus(move.Status{Address: "orders", Step: step, Backlog: new(uint64(340))}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
