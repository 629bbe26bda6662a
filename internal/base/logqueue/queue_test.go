package logqueue

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestAFullOutputCostsOnlyTheLinesBeyondEachCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, out := io.Pipe()
		q := New(out)
		ordinary := q.NewWriter(4)
		audit := q.NewWriter(4)
		for _, text := range []string{"1\n", "2\n", "3\n", "4\n", "5\n"} {
			io.WriteString(ordinary, text)
			synctest.Wait() // The first line is being written, and has left the queue.
		}
		io.WriteString(audit, "a\n")
		q.Flush(time.Second)
		go func() {
			q.Flush(time.Second)
			io.WriteString(ordinary, "6\n")
			q.Flush(time.Second)
			out.Close()
		}()
		got, _ := io.ReadAll(in)
		if string(got) != "1\n2\n3\na\n6\n" || ordinary.Dropped() != 2 || audit.Dropped() != 0 {
			t.Errorf("got %q, with %d and %d lines dropped", got, ordinary.Dropped(), audit.Dropped())
		}
	})
}

func TestLinesForAClosedOutputAreCounted(t *testing.T) {
	in, out := io.Pipe()
	in.Close()
	q := New(out)
	w := q.NewWriter(1 << 20)
	for range 3000 {
		io.WriteString(w, "line\n")
	}
	q.Flush(time.Minute)
	if w.Dropped() != 3000 {
		t.Errorf("got %d dropped lines, want 3000", w.Dropped())
	}
}
