package spool

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

func open(t *testing.T, s *Store) *Queue {
	t.Helper()
	q, err := s.Open()
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// wants reads as many bytes as are wanted.
func wants(t *testing.T, q *Queue, want []byte) {
	t.Helper()
	for buf := make([]byte, 100_003); len(want) > 0; {
		got, err := q.Next(buf[:min(len(buf), len(want))])
		if err != nil || len(got) == 0 || !bytes.HasPrefix(want, got) {
			t.Fatalf("%d bytes before the end: got %d others, %v", len(want), len(got), err)
		}
		want = want[len(got):]
	}
}

func TestAQueueKeepsItsOrderAndTheLimit(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	all := make([]byte, 3*FileSize)
	rand.NewChaCha8([32]byte{}).Read(all)
	s := &Store{Limit: 2*FileSize + 1}
	q := open(t, s)
	n, err := q.Write(all)
	if n != 2*FileSize || !errors.Is(err, ErrFull) {
		t.Fatalf("wrote %d bytes, %v", n, err)
	}
	if _, err := s.Open(); !errors.Is(err, ErrFull) {
		t.Errorf("a second queue: %v", err)
	}
	if names, _ := os.ReadDir(os.TempDir()); len(names) > 0 {
		t.Errorf("files have names: %v", names)
	}
	wants(t, q, all[:FileSize+7])
	if _, err := q.Write(all[n:]); err != nil {
		t.Fatalf("when a file was read: %v", err)
	}
	wants(t, q, all[FileSize+7:])
	if q.Len() != 0 || s.Used() != FileSize {
		t.Errorf("%d bytes are left, in room for %d", q.Len(), s.Used())
	}
	if q.Close(); s.Used() != 0 {
		t.Errorf("%d bytes are taken by no queue", s.Used())
	}
}

func TestAQueueOutlivesAFileThatCannotBeMade(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "later")
	t.Setenv("TMPDIR", dir)
	s := &Store{Limit: FileSize}
	q := open(t, s)
	if n, err := q.Write([]byte("lost")); n != 0 || !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("wrote %d bytes, %v", n, err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := q.Write([]byte("kept")); err != nil {
		t.Fatal(err)
	}
	wants(t, q, []byte("kept"))
	if q.Close(); s.Used() != 0 {
		t.Errorf("%d bytes are taken by no queue", s.Used())
	}
}

func TestAFullQueueTakesAsMuchAsItGives(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	const step = FileSize/3 + 7
	all := make([]byte, 4*FileSize)
	rand.NewChaCha8([32]byte{}).Read(all)
	for _, limit := range []int{FileSize, 2 * FileSize} {
		s := &Store{Limit: int64(limit)}
		q := open(t, s)
		for read, written := 0, 0; read+step <= len(all); read += step {
			n, err := q.Write(all[written:])
			if written += n; written != min(read+limit, len(all)) {
				t.Fatalf("%d bytes were read and %d written, in room for %d: %v", read, written, limit, err)
			}
			wants(t, q, all[read:read+step])
		}
		q.Write(all) // it is closed while it wraps
		if q.Close(); s.Used() != 0 {
			t.Errorf("%d bytes are taken by no queue", s.Used())
		}
	}
}
