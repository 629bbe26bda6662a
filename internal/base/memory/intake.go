package memory

import (
	"context"
	"io"
	"sync"
	"time"
)

const (
	// RetryEvery is how often a reader that was not admitted asks again.
	RetryEvery = 10 * time.Millisecond

	// turnLease is how long a turn keeps others waiting while the budget is not full. It keeps a
	// few senders that stop in the middle of a message from blocking all other large messages.
	turnLease = 2 * time.Second
)

// Intake counts the buffer in which one reader assembles a large message. While the budget is tight
// such buffers grow in turns, so that many half-read messages cannot fill the budget and block each
// other. Its owner's lock or goroutine guards it. With a nil Account it admits everything.
type Intake struct {
	Meter
	asked bool // the intake may have an entry in turns.of
}

// turns are the readers that may finish a large message though the budget is tight.
//
// Invariant: reserved is the sum of all sizes, and exceeds limit/16 by less than one of them.
type turns struct {
	mu       sync.Mutex
	of       map[*Intake]turn
	reserved int64
}

type turn struct {
	size  int64
	began time.Time
}

// Admit reports whether the buffer may grow for a message of up to size bytes. The reader asks
// before each growth, and calls Finish when the message is whole or abandoned.
func (in *Intake) Admit(size int) bool {
	if size <= Light || !in.Account.Tight() {
		return true
	}
	b := in.Account.budget
	t := &b.turns
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, has := t.of[in]; has {
		return true
	}
	if t.reserved >= b.limit/16 && !b.Full() {
		for other, x := range t.of {
			if time.Since(x.began) >= turnLease {
				t.end(other)
			}
		}
	}
	if t.reserved >= b.limit/16 {
		return false
	}
	if t.of == nil {
		t.of = map[*Intake]turn{}
	}
	t.of[in] = turn{int64(size), time.Now()}
	in.asked = true
	t.reserved += int64(size)
	return true
}

// Await waits until Admit is true. It gives up, and returns false, as soon as ended is true.
func (in *Intake) Await(size int, ended func() bool) bool {
	for !in.Admit(size) {
		if ended() {
			return false
		}
		time.Sleep(RetryEvery)
	}
	return true
}

// Finish ends the reader's turn, if it has one, and states the size of the buffer that it keeps.
func (in *Intake) Finish(kept int) {
	in.Set(kept)
	if in.asked {
		in.asked = false
		t := &in.Account.budget.turns
		t.mu.Lock()
		t.end(in)
		t.mu.Unlock()
	}
}

func (t *turns) end(in *Intake) {
	t.reserved -= t.of[in].size
	delete(t.of, in)
}

// ReadAll is [io.ReadAll] through an Intake, for a reader that gives at most size bytes. declared
// is the length that its sender stated, or negative. ReadAll returns the error of ctx if that ends
// during a wait. The result is no longer counted.
func (a *Account) ReadAll(ctx context.Context, r io.Reader, declared int64, size int) ([]byte, error) {
	if declared >= 0 {
		size = int(min(declared, int64(size)))
	}
	in := &Intake{Account: a}
	defer in.Finish(0)
	b := make([]byte, 0, 512)
	for {
		n, err := r.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
		if err == io.EOF {
			return b, nil
		} else if err != nil {
			return nil, err
		}
		if len(b) < cap(b) {
			continue
		}
		if (declared >= 0 || len(b) >= Light) && !in.Await(size, func() bool { return ctx.Err() != nil }) {
			return nil, ctx.Err()
		}
		next := 2 * len(b)
		if declared >= 0 {
			next = 16 * len(b) // fewer steps leave less garbage, and a false length still costs little
		}
		if len(b) <= size {
			next = min(next, size+1) // one byte more, in which to read the end
		}
		in.Set(next)
		b = append(make([]byte, 0, next), b...)
	}
}
