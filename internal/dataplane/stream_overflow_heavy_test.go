//go:build heavy

package dataplane_test

import (
	"path/filepath"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

func TestAHeldStreamHoldsNoOtherLinkOfItsSession(t *testing.T) {
	for _, attached := range []string{"before", "when the window is shut"} {
		runSimulated(t, attached, func(t *testing.T) {
			r := startStreaming(t, patient, "free --> null")
			slow, s, m := r.recv("q"), r.send("q"), large("", 40*mib)
			var free *engine.Link
			if attached == "before" {
				free = s.sibling()
			}
			x := s.begin(m, false, 4*mib)
			if r.awaitSent(x, 3*mib); free == nil {
				free = s.sibling()
			}
			x.rest()
			r.awaitSent(x, len(x.payload))
			s.wantMessagesPass(free)
			r.awaitSpooling(true)
			x.wantArrival(slow, m)
			r.awaitSpooling(false)
		})
	}
}

func TestAStreamLosesNothingWhereTheSpoolFails(t *testing.T) {
	for name, c := range map[string]struct {
		dir  string
		room int
	}{"full": {"", 16 * mib}, "no directory": {"missing", 0}} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("TMPDIR", filepath.Join(t.TempDir(), c.dir))
			o := patient
			o.Spool = int64(c.room)
			r := startStreaming(t, o, "free --> null")
			slow, s, m := r.recv("q"), r.send("q"), large("", 40*mib)
			free := s.sibling()
			x := s.begin(m, false, 41*mib)
			r.awaitSent(x, c.room+5*mib)
			r.awaitSpooling(true)
			x.wantArrival(slow, m)
			s.wantMessagesPass(free)
			r.awaitSpooling(false)
		})
	}
}

func TestTheSpoolIsLeftHoweverAStreamEnds(t *testing.T) {
	for name, end := range map[string]func(x *tale, slow *manualClient){
		"aborted":       func(x *tale, _ *manualClient) { x.abort() },
		"sender lost":   func(x *tale, _ *manualClient) { x.client.cut() },
		"receiver lost": func(_ *tale, slow *manualClient) { slow.cut() },
		"receiver lost when all has come": func(x *tale, slow *manualClient) {
			x.rest()
			x.client.until("all has left", func() bool { return x.at == len(x.payload) })
			slow.cut()
			if got := x.client.outcome(x.dispatch); got != "modified failed" {
				slow.t.Errorf("the sender is told %s", got)
			}
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := startStreaming(t, patient, "free --> null")
			slow, s := r.recv("q"), r.send("q")
			slow.credit(1)
			s.sibling()
			x := s.begin(large("", 40*mib), false, 2*mib)
			slow.awaitBytes(mib)
			slow.conn.Do(func() { slow.link.Session().SetWindow(0) })
			x.tell(30 * mib)
			r.awaitSpooling(true)
			end(x, slow)
			r.awaitSpooling(false)
		})
	}
}
