package ctl

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

// tracer is a running routectl trace. It blocks until the test reads its output.
type tracer struct {
	out       *bufio.Scanner
	errs      chan string // a line for each write
	status    chan int
	interrupt func()
}

func (x *tracer) Write(line []byte) (int, error) {
	x.errs <- string(line)
	return len(line), nil
}

// startTrace returns when the trace has said that it has begun.
func startTrace(t *testing.T, host, pattern string, flags ...string) *tracer {
	t.Helper()
	ctx, interrupt := context.WithCancel(context.Background())
	r, w := io.Pipe()
	x := &tracer{bufio.NewScanner(r), make(chan string, 1000), make(chan int, 1), interrupt}
	go func() {
		defer w.Close()
		x.status <- Run(ctx, append([]string{"--url", host, "trace", pattern}, flags...), Env{
			Stdin: strings.NewReader(""), Stdout: w, Stderr: x, Getenv: func(string) string { return "" },
		})
	}()
	t.Cleanup(func() { interrupt(); r.Close() })
	if got := <-x.errs; got != "tracing "+pattern+"\n" {
		t.Fatalf("got %q", got)
	}
	return x
}

func awaitNoTrace(t *testing.T, core *admin.Core) {
	t.Helper()
	if !poll.Until(time.Minute, time.Millisecond, func() bool { return !core.Traces().Any() }) {
		t.Fatal("the trace has outlived its client")
	}
}

func TestTracePrintsForPeopleAndStopsAtItsCount(t *testing.T) {
	t.Parallel()
	core, host := startRouter(t)
	routectl(t, "--url", host, "add", "eu/1", "null")
	x := startTrace(t, "operator:secret@"+host, "eu/*", "--count", "2")
	for _, to := range []string{"other", "eu/1", "eu/\x1b[2J"} {
		routectl(t, "--url", host, "send", to, "the body")
	}
	var got strings.Builder
	for x.out.Scan() {
		got.WriteString(x.out.Text() + "\n")
	}
	want := `^[\d:.]+Z  eu/1  from \S+ \(127\.0\.0\.1:\d+\)  accepted in [\d.]+ ms
  route  eu/1 --> null
[\d:.]+Z  eu/\\x1b\[2J  from .*  rejected in [\d.]+ ms: amqp:not-found: no route matches .*
$`
	if status := <-x.status; status != exitDone || !regexp.MustCompile(want).MatchString(got.String()) {
		t.Errorf("got exit %d and\n%s", status, got.String())
	}
	awaitNoTrace(t, core)
}

func TestTraceRefuses(t *testing.T) {
	t.Parallel()
	_, host := startRouter(t)
	for _, c := range []struct {
		args   []string
		status int
		text   string
	}{
		{[]string{"--url", "viewer:secret@" + host, "trace", "*"}, exitNo, "needs role operator"},
		{[]string{"--url", host, "trace", "glob:{"}, exitUsage, "unclosed"},
		{[]string{"--url", host, "trace", "*", "--count", "-1"}, exitUsage, "--count"},
		{[]string{"--file", "table.yaml", "trace", "*"}, exitUsage, "give --url"},
	} {
		if out, errs, status := routectl(t, c.args...); status != c.status || out != "" || !strings.Contains(errs, c.text) {
			t.Errorf("%q: got exit %d, %q and %q", c.args, status, out, errs)
		}
	}
}

func TestATraceThatIsNotReadSamplesAndSaysSo(t *testing.T) {
	t.Parallel()
	core, host := startRouter(t)
	routectl(t, "--url", host, "add", "*", "null")
	x := startTrace(t, host, "x*", "-o", "json")
	conn, err := amqp.Dial(t.Context(), "amqp://"+host, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	session, err := conn.NewSession(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	sender, err := session.NewSender(t.Context(), strings.Repeat("x", 1000), nil) // Long records fill the trace soon.
	if err != nil {
		t.Fatal(err)
	}
	const sent = 8000
	for i := range sent {
		if err := sender.Send(t.Context(), amqp.NewMessage(nil), &amqp.SendOptions{Settled: i < sent-1}); err != nil {
			t.Fatal(err)
		}
	}
	read := make(chan int)
	go func() {
		lines := 0
		for ; x.out.Scan(); lines++ {
			var m admin.TracedMessage
			if err := json.Unmarshal(x.out.Bytes(), &m); lines == 0 {
				if err != nil || m.Outcome != "accepted" || m.Copies == nil {
					t.Errorf("the first line is %s (%v), want an accepted message with copies", x.out.Text(), err)
				}
			}
		}
		read <- lines
	}()
	var skipped int
	if _, err := fmt.Sscanf(<-x.errs, "sampling: %d messages were skipped", &skipped); err != nil || skipped == 0 {
		t.Errorf("%d were skipped: %v", skipped, err)
	}
	x.interrupt()
	if lines, status := <-read, <-x.status; lines == 0 || lines >= sent || status != exitDone {
		t.Errorf("got %d lines and exit %d", lines, status)
	}
	awaitNoTrace(t, core)
}

func TestTraceCanPrintOnlyFailures(t *testing.T) {
	t.Parallel()
	_, host := startRouter(t)
	routectl(t, "--url", host, "add", "good", "null")
	x := startTrace(t, "operator:secret@"+host, "*", "--failures", "--count", "1")
	for _, to := range []string{"good", "bad"} {
		routectl(t, "--url", host, "send", to, "the body")
	}
	if x.out.Scan(); !strings.Contains(x.out.Text(), "  bad  ") {
		t.Errorf("got %q", x.out.Text())
	}
}
