//go:build heavy

package interop

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// A disk that is full refuses edits and nothing else, and takes them again when there is room.
func TestAFullDisk(t *testing.T) {
	t.Parallel()
	m := mountSmall(t, 1024)
	dir, filler := filepath.Join(m.dir, "state"), m.outside("filler")
	begin := func() *router {
		p := m.start(t, keptArgs(dir)...)
		return &router{process: p, addr: strings.TrimPrefix(p.line(), "ready amqp://")}
	}
	r := begin()
	r.ctl(t, "add", "GUARDIAN", "amqp://one.example")
	want := []string{"GUARDIAN amqp://one.example"}
	stays := receiveBy(t, goAMQP, r.url(), "STAYS", 2)
	for round := range 2 {
		fillDisk(t, filler)
		history := r.ctl(t, "history")
		_, stderr, status := r.tryCtl(t, "add", "REFUSED", "amqp://two.example", "--note", tooLong)
		if status != 1 {
			t.Errorf("an edit on a full disk exits with %d, want 1: %s", status, stderr)
		}
		for _, text := range []string{"nothing was changed", "write " + dir, "no space left on device"} {
			if !strings.Contains(stderr, text) {
				t.Errorf("an edit on a full disk says %q, want %q in it", stderr, text)
			}
		}
		goOnWithAFullDisk(t, r)
		wantAllOutcomes(t, "STAYS", sendBy(t, goAMQP, r.url(), batchOf{to: "STAYS", id: "m", count: 1, sizes: []int{100}}), "accepted")
		if got := r.ctl(t, "history"); got != history {
			t.Errorf("edits that were refused are in the history:\n%s", got)
		}
		r.wantRows(t, want...)
		if err := os.Remove(filler); err != nil {
			t.Fatal(err)
		}
		pattern := fmt.Sprintf("ROOM-%d", round)
		r.ctl(t, "add", pattern, "amqp://three.example", "--note", tooLong)
		want = append(want, pattern+" amqp://three.example")
	}
	stays()
	text := r.log.String() // where the second time comes within 10 s, it is told later
	for _, line := range []string{"failed to persist table changes", "table changes are persisted again"} {
		if n := strings.Count(text, line); n < 1 || n > 2 {
			t.Errorf("%q is told %d times, want each time told once:\n%s", line, n, text)
		}
	}
	history := r.ctl(t, "history")
	r.kill()
	r = begin()
	r.wantRows(t, want...)
	if got := r.ctl(t, "history"); got != history {
		t.Errorf("got history\n%s\nwant\n%s", got, history)
	}
	r.stop()
	fillDisk(t, filler)
	r = begin() // takes no room
	r.wantRows(t, want...)
	r.stop()
	table := filepath.Join(t.TempDir(), "new.routes")
	writeFile(t, table, "NEW --> amqp://four.example ; note="+tooLong+"\n")
	p := m.start(t, keptArgs(dir, "--table", table)...)
	if status := p.wait(); status != 1 || !strings.Contains(p.log.String(), "no space left on device") {
		t.Errorf("a new table file: exit status %d\n%s", status, p.log)
	}
}

// tooLong is a note that does not fit into what is left of a page.
var tooLong = strings.Repeat("n", 5000)

func fillDisk(t testing.TB, name string) {
	t.Helper()
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for page := make([]byte, 4096); err == nil; {
		_, err = f.Write(page)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want %v", err, syscall.ENOSPC)
	}
}

// goOnWithAFullDisk has receivers come, get messages and go while many edits are refused.
func goOnWithAFullDisk(t *testing.T, r *router) {
	t.Helper()
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	var wg sync.WaitGroup
	for i := range 4 {
		d, err := openDoor(ctx, r.url())
		if err != nil {
			t.Fatal(err)
		}
		wg.Go(func() {
			defer d.close()
			for n := 0; ctx.Err() == nil; n++ {
				x := edited("ADD", "add", fmt.Sprintf("REFUSED-%d-%d", i, n), "amqp://two.example", "note", tooLong)
				a, err := d.call(ctx, x.operation, x.arguments)
				if err == nil && (a.status != 500 || !strings.Contains(a.text, "no space left on device")) {
					t.Errorf("got status %d: %s", a.status, a.text)
				}
			}
		})
	}
	for n := range 20 {
		session := dialGo(t, r.url())
		receiver, err := session.NewReceiver(ctx, "COLOSSUS", nil)
		if err != nil {
			t.Fatalf("receiver %d is turned away: %v", n, err)
		}
		sender, err := session.NewSender(ctx, "COLOSSUS", nil)
		if err != nil {
			t.Fatal(err)
		}
		sent := make(chan error, 1)
		go func() { sent <- sender.Send(ctx, amqp.NewMessage([]byte("hello")), nil) }()
		m, err := receiver.Receive(ctx, nil)
		if err == nil {
			err = receiver.AcceptMessage(ctx, m)
		}
		if err == nil {
			err = <-sent
		}
		if err == nil {
			err = receiver.Close(ctx)
		}
		if err != nil {
			t.Fatalf("message %d: %v", n, err)
		}
	}
	cancel()
	wg.Wait()
	eventually(t, "no rows of connections that are gone", func() bool { return strings.Count(r.ctl(t, "list"), " link:") == 2 }) // with the one that stays, and its origin
}

// A router is asked to end while many edit its table: it ends well, and what it acknowledged is there.
func TestTermWithEditsInFlight(t *testing.T) {
	t.Parallel()
	c := newCrash(t, rand.Uint64(), routerProgram, routectlProgram)
	for range 3 {
		r := c.ready()
		c.check(r)
		c.editUntil(r, func() {
			began := time.Now()
			timer := time.NewTimer(time.Duration(20+c.rnd.IntN(200)) * time.Millisecond)
			defer timer.Stop()
			<-timer.C
			r.cmd.Process.Signal(syscall.SIGTERM)
			if status := r.wait(); status != 0 {
				t.Errorf("exit status %d", status)
			}
			if took := time.Since(began); took > 5*time.Second {
				t.Errorf("it took %v: edits that come while it ends hold it up", took)
			}
		})
		c.checkState()
	}
	c.finish()
}

func TestARouterThatHasStoredNothingStartsOnAFullDisk(t *testing.T) {
	t.Parallel()
	m := mountSmall(t, 256)
	begin := func() *router {
		p := m.start(t, keptArgs(filepath.Join(m.dir, "state"))...)
		return &router{process: p, addr: strings.TrimPrefix(p.line(), "ready amqp://")}
	}
	fillDisk(t, m.outside("filler"))
	for range 2 {
		r := begin()
		if _, stderr, status := r.tryCtl(t, "add", "REFUSED", "null"); status != 1 || !strings.Contains(stderr, "free some space") {
			t.Errorf("an edit exits with %d: %s", status, stderr)
		}
		r.stop()
	}
	if err := os.Remove(m.outside("filler")); err != nil {
		t.Fatal(err)
	}
	begin().ctl(t, "add", "TAKEN", "null")
}
