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
				env:  Env{Stdout: &out, Stderr: &errs, Terminal: x.terminal, Getenv: func(string) string { return "" }},
				open: func(context.Context) (editor, error) { time.Sleep(x.takes); return nil, errors.New("no router") },
			}
			if r.run(t.Context(), []string{"list"}); errs.String() != x.want || out.Len() > 0 {
				t.Errorf("%s: got %q and %q, want %q on standard error", x.name, &out, &errs, x.want)
			}
		})
	}
}
