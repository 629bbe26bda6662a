package main

import (
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/logqueue"
)

// outputWait is how long the start and the exit wait for the reader of an output.
const outputWait = 2 * time.Second

// surviveClosedPipes makes a write to a closed pipe fail, where it would end the program. With
// signal.Ignore, the commands that the router starts would ignore SIGPIPE too.
func surviveClosedPipes() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// printBounded writes text, and waits at most outputWait for that.
func printBounded(out io.Writer, text []byte) {
	queue := logqueue.New(out)
	queue.NewWriter(len(text)).Write(text)
	queue.Flush(outputWait)
}
