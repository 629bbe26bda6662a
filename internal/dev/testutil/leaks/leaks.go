package leaks

import (
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// patience is how long goroutines have to end. goleak allows only half a second, which may not be
// enough on a busy machine.
const patience = 20 * time.Second

// Main runs the tests and exits. It fails if goroutines remain that ignore does not cover. Call it
// from TestMain.
func Main(m *testing.M, ignore ...goleak.Option) { os.Exit(Run(m, ignore...)) }

// Run is like Main, but returns the exit status, for callers that must clean up before they exit.
func Run(m goleak.TestingM, ignore ...goleak.Option) int {
	status := m.Run()
	if status != 0 {
		return status
	}
	if err := find(patience, ignore...); err != nil {
		fmt.Fprintln(os.Stderr, "goroutines outlive the tests:", err)
		return 1
	}
	return 0
}

func find(patience time.Duration, ignore ...goleak.Option) error {
	for end := time.Now().Add(patience); ; {
		if err := goleak.Find(ignore...); err == nil || time.Now().After(end) {
			return err
		}
	}
}
