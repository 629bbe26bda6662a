package ctl

import (
	"bufio"
	"io"
	"strings"
	"sync"
	"testing"
)

func TestReceiversThatShareGetEachMessageOnce(t *testing.T) {
	t.Parallel()
	_, _, host := startNode(t)
	var printed [2]strings.Builder
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for i := range printed {
		notices, stderr := io.Pipe()
		running.Go(func() {
			defer stderr.Close()
			env := Env{Stdout: &printed[i], Stderr: stderr, Getenv: func(string) string { return "" }}
			if status := Run(t.Context(), []string{"recv", "jobs", "--share", "--timeout", "1m", "--url", host}, env); status != 0 {
				t.Errorf("receiver %d exits with %d", i, status)
			}
		})
		notice, _ := bufio.NewReader(notices).ReadString('\n')
		notices.Close()
		if notice != "attached to jobs\n" {
			t.Fatalf("receiver %d says %q", i, notice)
		}
	}
	for _, job := range []string{"one", "two"} {
		if out, errs, status := routectl(t, "send", "jobs", job, "--url", host); status != 0 {
			t.Fatalf("send %s: %s%s", job, out, errs)
		}
	}
	running.Wait()
	if got := printed[0].String() + printed[1].String(); got != "one\ntwo\n" && got != "two\none\n" {
		t.Errorf("the receivers printed %q", got)
	}
}

func TestShareRefusesWhatContradictsIt(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"--tap only watches":               {"jobs", "--tap"},
		"--share is for names at a router": {"amqp://~127.0.0.1:0"},
	} {
		command := []string{"recv", "--share", "--timeout", "1ms", "--url", "amqp://127.0.0.1:0"}
		if _, errs, status := routectl(t, append(command, args...)...); status != 2 || !strings.Contains(errs, want) {
			t.Errorf("%s: got status %d and %q, want 2 and %q", args, status, errs, want)
		}
	}
}
