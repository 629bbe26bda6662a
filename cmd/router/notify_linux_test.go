package main

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/app"
)

func TestTheServiceManagerIsToldEachState(t *testing.T) {
	t.Chdir(t.TempDir()) // The path of a socket has at most 108 bytes.
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: "notify"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", "notify")

	results := []error{nil, errors.New("line 1: unknown key\nSTOPPING=1"), nil}
	log := slog.New(slog.DiscardHandler)
	a, err := app.Start(func() (c app.Config, err error) {
		err, results = results[0], results[1:]
		return c, err
	}, log, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Stop()
	signals := make(chan os.Signal, 3)
	signals <- syscall.SIGHUP
	signals <- syscall.SIGHUP
	signals <- syscall.SIGTERM
	untilEnd(signals, a, log)

	const ready, reloading = `READY=1\nSTATUS=routing\n`, `RELOADING=1\nMONOTONIC_USEC=[1-9]\d*\nSTATUS=reloading\n`
	socket.SetReadDeadline(time.Now().Add(time.Minute))
	for _, want := range []string{ready, reloading, `READY=1\nSTATUS=.*reload was refused.*\n`, reloading, ready, `STOPPING=1\nSTATUS=.*\n`} {
		got := make([]byte, 4096)
		n, err := socket.Read(got)
		if err != nil || !regexp.MustCompile("^"+want+"$").Match(got[:n]) {
			t.Fatalf("got %q, %v; want %s", got[:n], err, want)
		}
	}
}

func TestOnlyAMissingSocketIsLogged(t *testing.T) {
	for socket, want := range map[string]int{"": 0, filepath.Join(t.TempDir(), "missing"): 1} {
		t.Setenv("NOTIFY_SOCKET", socket)
		var log bytes.Buffer
		supervisor{slog.New(slog.NewTextHandler(&log, nil))}.ready("routing")
		if strings.Count(log.String(), "NOTIFY_SOCKET") != want {
			t.Errorf("NOTIFY_SOCKET=%q: got the log %q, want %d warnings", socket, &log, want)
		}
	}
}
