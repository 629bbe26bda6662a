package ctl

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowWorkShowsProgressOnATerminal(t *testing.T) {
	const failure = "routectl: no router\n"
	const line = "list: working (1 s)"
	for _, x := range []struct {
		name     string
		terminal bool
		takes    time.Duration
		want     string
	}{
		{"slow work", true, 1300 * time.Millisecond, "\r" + line + "\r" + line + "\r" + strings.Repeat(" ", len(line)) + "\r" + failure},
		{"quick work", true, 900 * time.Millisecond, failure},
		{"no terminal", false, time.Minute, failure},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out, errs bytes.Buffer
			r := &run{
				env:        Env{Stdout: &out, Stderr: &errs, Terminal: x.terminal, Getenv: func(string) string { return "" }},
				management: slowRouter{failing{errors.New("no router")}, x.takes},
			}
			if r.run(t.Context(), []string{"list"}); errs.String() != x.want || out.Len() > 0 {
				t.Errorf("%s: got %q and %q, want %q on standard error", x.name, &out, &errs, x.want)
			}
		})
	}
}

// slowRouter takes some time for each call.
type slowRouter struct {
	caller
	takes time.Duration
}

func (s slowRouter) call(ctx context.Context, q call) (reply, error) {
	time.Sleep(s.takes)
	return s.caller.call(ctx, q)
}
