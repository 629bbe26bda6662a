// Routectl edits the route table of a running router, or a table file.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/fingerpost/fingerpost/internal/ctl"
)

// A second signal ends the program at once, unless it comes within this time. timeout(1) sends its signal
// twice, to the process and to its group, and a canary must still be taken back.
const sameSignalWithin = time.Second

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, func() { time.AfterFunc(sameSignalWithin, stop) })
	os.Exit(ctl.Run(ctx, os.Args[1:], ctl.OSEnv()))
}
