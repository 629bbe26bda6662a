package ctl

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/internal/problem"
)

func TestWaitingForAnOutcomeIsToldOnce(t *testing.T) {
	for outcomeAfter, want := range map[time.Duration]string{
		time.Second: "",
		time.Minute: "waiting for an outcome, up to 1m0s: routectl explain '$A' says where the message goes\n  a reason\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			var errs strings.Builder
			r := &run{env: Env{Stderr: &errs}}
			why := func(context.Context) []string { return []string{"a reason"} }
			stop := r.tellOfWaiting(t.Context(), &sendOptions{address: "$A", timeout: time.Minute}, why)
			time.Sleep(outcomeAfter)
			stop()
			time.Sleep(time.Minute)
			if got := errs.String(); got != want {
				t.Errorf("an outcome after %v: got %q, want %q", outcomeAfter, got, want)
			}
		})
	}
}

func TestWhyAMessageWaits(t *testing.T) {
	leadsTo := func(address, hop string, next ...string) explanation {
		return explanation{Matches: []explainMatch{{Address: address, Hop: &hop, Used: true}}, Hops: []string{hop}, Next: next}
	}
	problems := []problem.Problem{
		{Type: "hop", Name: "amqp://blue", State: "away", Reason: "no such host"},
		{Type: "hop", Name: "amqp://other", State: "away", Reason: "refused"},
	}
	const blue = "hop amqp://blue (down): no such host"
	for name, c := range map[string]struct {
		x    explanation
		want []string
	}{
		"no route":               {explanation{}, []string{"no route leads to a receiver or a hop yet"}},
		"a queue at a lost hop":  {leadsTo("amqp://blue/q", "amqp://blue/q"), []string{blue}},
		"a name before that hop": {leadsTo("route:x", "route:x", "amqp://blue"), []string{blue}},
		"a hop that is slow":     {leadsTo("amqp://green", "amqp://green"), []string{"it goes to amqp://green"}},
		"a name without route:":  {leadsTo("blue", "amqp://blue"), []string{blue, "the address blue means a host: route:blue leads to the receivers of that name"}},
	} {
		if got := whyWaiting(c.x, problems); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSendExplainsAReleaseOnStandardError(t *testing.T) {
	core, host := startRouter(t)
	hop := "amqp://" + ports.Reserve(t)
	if _, err := core.Table().Add("HAL", hop); err != nil {
		t.Fatal(err)
	}
	out, errs, status := routectl(t, "--url", host, "send", "HAL", "x", "--count", "2")
	if out != "released\nreleased\n" || status != exitNo || strings.Count(errs, "released means that no receiver or hop took") != 1 {
		t.Errorf("got %q, %q and exit status %d", out, errs, status)
	}

	r := &run{url: "amqp://viewer:secret@" + host, env: Env{Getenv: func(string) string { return "" }}}
	at, err := r.endpoint(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := askWhyWaiting(t.Context(), at, &sendOptions{address: "HAL"}); len(got) != 1 || !strings.Contains(got[0], hop) {
		t.Errorf("the reasons are %q, and should name %s", got, hop)
	}
}
