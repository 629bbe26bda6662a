package spool

import (
	"errors"
	"os"
	"sync/atomic"
)

// FileSize is the size of one file in bytes. Capacity is reserved and released in whole files.
const FileSize = 16 << 20

// ErrFull says that a Store has reached its limit.
var ErrFull = errors.New("the spool is full")

// Store is a limited amount of disk space in os.TempDir. It is safe for concurrent use.
type Store struct {
	Limit int64 // bytes; not changed after the first use

	used atomic.Int64
}

// Used returns the bytes that queues have reserved.
func (s *Store) Used() int64 { return s.used.Load() }

// take reserves room bytes, and reports false if they would exceed the limit.
func (s *Store) take(room int64) bool {
	for used := s.Used(); used+room <= s.Limit; used = s.Used() {
		if s.used.CompareAndSwap(used, used+room) {
			return true
		}
	}
	return false
}

// Queue is a first-in, first-out queue of bytes. Only one goroutine may use it at a time.
//
// Invariant: until it is closed, it has reserved FileSize for each distinct file, and for at least
// one file; and read < FileSize.
type Queue struct {
	store         *Store
	files         []*os.File
	read, written int64 // offsets from the beginning of files[0]
}

// Open returns an empty queue with the capacity of one file reserved, or ErrFull. It does not touch
// the disk.
func (s *Store) Open() (*Queue, error) {
	if !s.take(FileSize) {
		return nil, ErrFull
	}
	return &Queue{store: s}, nil
}

// Len returns the number of bytes that were written and not yet read.
func (q *Queue) Len() int64 { return q.written - q.read }

// Write appends p. After an error, which is ErrFull or the file system's, the queue holds the first
// n bytes and may be written to again.
func (q *Queue) Write(p []byte) (n int, err error) {
	for n < len(p) {
		if q.written == int64(len(q.files))*FileSize {
			if err := q.grow(); err != nil {
				return n, err
			}
		}
		at := q.written % FileSize
		end := int64(FileSize)
		if q.wraps() {
			end = q.read
		}
		if at == end {
			return n, ErrFull
		}
		k, err := q.files[len(q.files)-1].WriteAt(p[n:min(len(p), n+int(end-at))], at)
		n += k
		q.written += int64(k)
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// wraps reports whether the first file is also the last. In a full store, a queue overwrites the
// part of its first file that was read, so it accepts bytes as steadily as they are read.
func (q *Queue) wraps() bool { return len(q.files) > 1 && q.files[0] == q.files[len(q.files)-1] }

func (q *Queue) grow() error {
	if len(q.files) > 0 && !q.store.take(FileSize) {
		if q.read == 0 {
			return ErrFull
		}
		q.files = append(q.files, q.files[0])
		return nil
	}
	f, err := nameless()
	if err != nil {
		q.giveBack()
		return err
	}
	q.files = append(q.files, f)
	return nil
}

// giveBack releases the capacity of a file that is not in q.files. If the queue has no files, it
// keeps the reservation.
func (q *Queue) giveBack() {
	if len(q.files) > 0 {
		q.store.used.Add(-FileSize)
	}
}

// Next moves some of the oldest bytes into buf, and returns them. The result is empty only if the
// queue or buf is.
func (q *Queue) Next(buf []byte) ([]byte, error) {
	buf = buf[:min(int64(len(buf)), q.Len(), FileSize-q.read)]
	if len(buf) == 0 {
		return nil, nil
	}
	if _, err := q.files[0].ReadAt(buf, q.read); err != nil {
		return nil, err
	}
	q.read += int64(len(buf))
	if q.read == FileSize {
		first := q.files[0]
		inUse := q.wraps()
		q.files = q.files[1:]
		q.read = 0
		q.written -= FileSize
		if !inUse {
			first.Close()
			q.giveBack()
		}
	}
	return buf, nil
}

// Close discards the remaining bytes, and releases the capacity. It must be called only once.
func (q *Queue) Close() {
	if q.wraps() {
		q.files = q.files[1:]
	}
	for _, f := range q.files {
		f.Close()
	}
	q.store.used.Add(-FileSize * int64(max(len(q.files), 1)))
}
