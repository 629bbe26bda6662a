package logqueue

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// Queue holds the lines that wait for one output, in the order of their arrival.
type Queue struct {
	out io.Writer

	mu    sync.Mutex // guards the fields below, and Writer.queued; a leaf
	lines []line
	done  chan struct{} // closed when the writing goroutine ends; nil if none runs
}

type line struct {
	text []byte
	from *Writer
}

// New returns an empty queue. Lines enter it through a [Writer]. Call [Queue.Flush] before the
// program exits.
func New(out io.Writer) *Queue { return &Queue{out: out} }

// Writer adds lines to a queue. Each Writer has its own capacity, which others cannot use up.
type Writer struct {
	queue    *Queue
	capacity int
	queued   int // bytes in Queue.lines; at most capacity
	dropped  atomic.Uint64
}

// NewWriter returns a Writer that may have capacity bytes in the queue.
func (q *Queue) NewWriter(capacity int) *Writer { return &Writer{queue: q, capacity: capacity} }

// Write queues one line, or drops it. It neither blocks nor fails.
func (w *Writer) Write(text []byte) (int, error) {
	q := w.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.queued+len(text) > w.capacity {
		w.dropped.Add(1)
		return len(text), nil
	}
	w.queued += len(text)
	q.lines = append(q.lines, line{bytes.Clone(text), w})
	if q.done == nil {
		q.done = make(chan struct{})
		go q.writeAll()
	}
	return len(text), nil
}

// Dropped counts the lines that did not fit, or that the output has refused.
func (w *Writer) Dropped() uint64 { return w.dropped.Load() }

// writeAll writes each line by itself, so that another writer of a pipe cannot cut into one.
func (q *Queue) writeAll() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) > 0 {
		next := q.lines[0]
		q.lines = q.lines[1:]
		next.from.queued -= len(next.text)
		q.mu.Unlock()
		if _, err := q.out.Write(next.text); err != nil {
			next.from.dropped.Add(1)
		}
		q.mu.Lock()
	}
	q.lines = nil
	close(q.done)
	q.done = nil
}

// Flush waits until all lines are written, but no longer than limit.
func (q *Queue) Flush(limit time.Duration) {
	q.mu.Lock()
	done := q.done
	q.mu.Unlock()
	if done == nil {
		return
	}
	wake.After(done, limit)
}
