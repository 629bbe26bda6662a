package journal

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync"
)

// Options configures Open. The zero value is usable.
type Options struct {
	// reports files that were truncated, skipped or could not be removed; may be nil
	Log *slog.Logger
}

// Journal is a directory in use.
//
// Only one goroutine may call Recover, Append, AppendPieces, Commit, Rotate, Reclaim, Version and Upgrade.
// Other goroutines may call Size, Broken, ReadValue and WriteValue, and write a snapshot.
type Journal struct {
	// Set at construction, never changed.
	dir  string
	disk disk
	log  *slog.Logger

	// Owned by the goroutine that appends.
	file      file               // nil before Recover and after Close
	name      string             // the path of file
	number    uint64             // the number of file
	version   uint32             // the version of file, and of the files that follow it
	end       int64              // the offset after the last committed entry of file
	last      uint64             // generation of the last committed entry, in file or before it
	parts     []iter.Seq[[]byte] // large entries and what precedes them; they are written before buf
	partBytes int64              // the total size of parts
	// frames for the next Commit; their checksums assume that they are written at end
	buf       []byte
	appended  uint64 // the generation of the last buffered entry; equals last if there is none
	refused   error  // why the next Commit will fail, or nil
	recovered bool   // Recover was called

	writers sync.WaitGroup // snapshots being written; grows only while closed is false

	valuesMu sync.Mutex // held while values are written; taken before mu

	mu       sync.Mutex // guards what follows; a leaf: nothing is called while it is held
	closed   bool
	lock     held
	values   map[string][]byte // the values that were read or written, by file name; see Reclaim
	snapshot uint64            // number of the newest whole snapshot; 0: none
	sizes    map[uint64]int64  // bytes of each journal from that number on
	broken   error
	brokenAt uint64 // the journal that broke; a complete snapshot with a later number clears broken
}

// Open locks the directory dir, and removes temporary files that a crash left. It creates dir with
// mode 0700 if necessary. If another process has the directory, the error wraps ErrInUse and names
// that process's pid. Call Recover next.
func Open(dir string, o Options) (*Journal, error) { return open(system{}, dir, o) }

func open(d disk, dir string, o Options) (*Journal, error) {
	log := o.Log
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if err := d.mkdir(dir); err != nil {
		return nil, fmt.Errorf("make directory %s: %w", dir, err)
	}
	lock, err := take(d, dir)
	if err != nil {
		return nil, err
	}
	j := &Journal{dir: dir, disk: d, log: log, lock: lock, sizes: map[uint64]int64{}, values: map[string][]byte{}}
	if err := j.tidy(); err != nil {
		lock.Close()
		return nil, err
	}
	return j, nil
}

// take takes the lock of dir.
func take(d disk, dir string) (held, error) {
	name := join(dir, lockName)
	lock, err := d.lock(name)
	switch {
	case errors.Is(err, ErrInUse):
		if pid, held := d.holder(name); held && pid != 0 {
			return nil, fmt.Errorf("%s %w (pid %d)", dir, ErrInUse, pid)
		}
		return nil, fmt.Errorf("%s %w", dir, ErrInUse)
	case err != nil:
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	return lock, nil
}

const lockName = "lock"

// tidy removes temporary files. Nothing reads them, so one that stays does no harm.
func (j *Journal) tidy() error {
	names, err := j.disk.list(j.dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", j.dir, err)
	}
	for _, name := range holdingsOf(names).temporaries {
		j.discard(name)
	}
	return nil
}

// gone returns an error if the directory was removed, moved or replaced. It is called before every
// write, because data in an unlinked file is lost when the process ends. It costs two system calls,
// or a few microseconds.
func (j *Journal) gone() error {
	j.mu.Lock()
	lock := j.lock
	j.mu.Unlock()
	if !lock.named(join(j.dir, lockName)) {
		return fmt.Errorf("%s was removed, moved or replaced while in use", j.dir)
	}
	return nil
}

// discard removes a file that is not needed.
func (j *Journal) discard(name string) {
	if err := j.disk.remove(join(j.dir, name)); err != nil {
		j.log.Warn("failed to delete an obsolete file", "file", join(j.dir, name), "err", err)
	}
}

// Size returns the total bytes of the journals after the newest complete snapshot, including 32 for
// each header. A recovery must read that much in addition to the snapshot.
func (j *Journal) Size() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	var total int64
	for _, size := range j.sizes {
		total += size
	}
	return total
}

// Broken returns the reason why nothing can be committed, or nil. Only a rotation with its snapshot
// mends a broken journal.
func (j *Journal) Broken() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.broken
}

// breakOff makes every Commit fail until there is a complete snapshot that does not need the
// current journal.
func (j *Journal) breakOff(cause error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.broken = cause
	j.brokenAt = j.number
}

// Close waits for snapshots that are being written, and releases the directory. Buffered data was
// never committed, and is dropped.
func (j *Journal) Close() error {
	j.mu.Lock()
	closed := j.closed
	j.closed = true
	j.mu.Unlock()
	if closed {
		return nil
	}
	j.writers.Wait()
	var err error
	if j.file != nil {
		err = j.file.Close()
		j.file = nil
		j.parts = nil
		j.partBytes = 0
		j.buf = nil
	}
	if released := j.lock.Close(); err == nil {
		err = released
	}
	if err != nil {
		return fmt.Errorf("close %s: %w", j.dir, err)
	}
	return nil
}

// Holder reports whether a process has the directory open. pid is 0 if it is not known.
func Holder(dir string) (pid int, held bool) { return system{}.holder(join(dir, lockName)) }
