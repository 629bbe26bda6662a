package logqueue

import (
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// maxWrite is what Linux writes to a pipe in one piece. Lines are joined only up to this size, so
// that another writer of the pipe cannot cut into one.
const maxWrite = 4096

// Queue holds the lines that wait for one output, in the order of their arrival.
type Queue struct {
	out io.Writer

	mu    sync.Mutex // guards the fields below, and Writer.queued; a leaf
	lines []line
	done  chan struct{} // closed when the writing goroutine ends; nil if none runs
}

type line struct {
	text string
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
	q.lines = append(q.lines, line{string(text), w})
	if q.done == nil {
		q.done = make(chan struct{})
		go q.writeAll()
	}
	return len(text), nil
}

// Dropped counts the lines that did not fit, or that the output has refused.
func (w *Writer) Dropped() uint64 { return w.dropped.Load() }

func (q *Queue) writeAll() {
	var buf []byte
	for lines := q.take(); lines != nil; lines = q.take() {
		buf = buf[:0]
		for _, l := range lines {
			buf = append(buf, l.text...)
		}
		written, _ := q.out.Write(buf) // The count says which lines an error has cost.
		for _, l := range lines {
			written -= len(l.text)
			if written < 0 {
				l.from.dropped.Add(1)
			}
		}
	}
}

// take removes the lines for one write. If it returns nil, the writing goroutine must end.
func (q *Queue) take() (taken []line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	size := 0
	for _, l := range q.lines {
		size += len(l.text)
		if size > maxWrite && taken != nil {
			break
		}
		l.from.queued -= len(l.text)
		taken = append(taken, l)
	}
	q.lines = q.lines[len(taken):]
	if taken == nil {
		q.lines = nil
		close(q.done)
		q.done = nil
	}
	return taken
}

// Flush waits until all lines are written, but no longer than limit.
func (q *Queue) Flush(limit time.Duration) {
	q.mu.Lock()
	done := q.done
	q.mu.Unlock()
	if done == nil {
		return
	}
	select {
	case <-done:
	case <-time.After(limit):
	}
}
