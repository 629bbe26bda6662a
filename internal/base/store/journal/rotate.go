package journal

import (
	"bufio"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
)

// SnapshotWriter writes the snapshot of one rotation.
type SnapshotWriter struct {
	journal *Journal
	version uint32
	number  uint64
	base    uint64
}

// Rotate begins a new journal file, which receives all later entries. The caller then passes the
// state as of this moment to the SnapshotWriter's Write, on any goroutine. Until that succeeds, a
// recovery reads the older snapshot and all later journals.
//
// Nothing may be buffered. On an error the old file stays in use.
func (j *Journal) Rotate() (*SnapshotWriter, error) { return j.rotate(j.version) }

// Version returns the format version under which entries are appended. A new directory has version 1.
func (j *Journal) Version() uint32 { return j.version }

// Upgrade begins a journal file of a later format version, which all later files have too. From then
// on a program that does not know the version refuses the directory. Existing files are not changed.
//
// Nothing may be buffered. On an error the old file stays in use.
func (j *Journal) Upgrade(version uint32) error {
	if version <= j.version || !readable(version) {
		return fmt.Errorf("upgrade %s: version %d cannot follow version %d", j.dir, version, j.version)
	}
	_, err := j.rotate(version)
	return err
}

func (j *Journal) rotate(version uint32) (*SnapshotWriter, error) {
	if j.file == nil {
		return nil, fmt.Errorf("rotate %s: %w", j.dir, errNotRecovered)
	}
	if j.buffered() > 0 || j.refused != nil {
		return nil, fmt.Errorf("rotate %s: entries are not committed", j.dir)
	}
	if err := j.gone(); err != nil {
		return nil, err
	}
	next := j.number + 1
	f, named, err := j.begin(version, next, j.last)
	if err != nil {
		err = fmt.Errorf("rotate: begin %s: %w", join(j.dir, fileName(kindJournal, next)), err)
		if named {
			// A recovery that finds the new file ignores later entries of the old file. So either
			// the new file is removed, or the old file must take no more entries.
			if undo := j.unname(next); undo != nil {
				err = errors.Join(err, undo)
				j.breakOff(err)
			}
		}
		return nil, err
	}
	if err := j.file.Close(); err != nil {
		j.log.Warn("failed to close an old journal", "file", j.name, "err", err)
	}
	j.file = f
	j.name = join(j.dir, fileName(kindJournal, next))
	j.number = next
	j.end = headerSize
	j.version = version
	j.mu.Lock()
	defer j.mu.Unlock()
	j.sizes[next] = headerSize
	return &SnapshotWriter{journal: j, version: version, number: next, base: j.last}, nil
}

// begin creates and opens journal number, which follows generation base. named reports that the
// file may exist, even if there is an error.
func (j *Journal) begin(version uint32, number, base uint64) (f file, named bool, err error) {
	name := fileName(kindJournal, number)
	named, err = place(j.disk, j.dir, name, func(f file) error {
		_, err := f.WriteAt(header(kindJournal, version, number, base), 0)
		return err
	})
	if err != nil {
		return nil, named, err
	}
	f, err = j.disk.open(join(j.dir, name), os.O_RDWR)
	return f, true, err
}

func (j *Journal) unname(number uint64) error {
	if err := j.disk.remove(join(j.dir, fileName(kindJournal, number))); err != nil {
		return err
	}
	return j.disk.syncDir(j.dir)
}

// Write stores what f writes as a durable, checksummed snapshot. It then removes the older
// snapshots and journals, and mends a journal that was broken before the rotation. On an error,
// including an error of f, the directory's state is unchanged, and Write may be called again. It
// does nothing if a later snapshot is already complete.
func (s *SnapshotWriter) Write(f func(w io.Writer) error) error {
	j := s.journal
	name := fileName(kindSnapshot, s.number)
	j.mu.Lock()
	closed := j.closed
	overtaken := j.snapshot >= s.number
	if !closed {
		j.writers.Add(1)
	}
	j.mu.Unlock()
	if closed {
		return fmt.Errorf("write %s: %w", join(j.dir, name), errClosed)
	}
	defer j.writers.Done()
	if overtaken {
		return nil
	}
	if err := j.gone(); err != nil {
		return err
	}
	// If the rename is not durable, the file is still complete and holds the same state. It may
	// stay, whether or not it survives a crash.
	if _, err := place(j.disk, j.dir, name, func(out file) error { return writeSnapshot(out, s.version, s.number, s.base, f) }); err != nil {
		return fmt.Errorf("write %s: %w", join(j.dir, name), err)
	}
	j.mu.Lock()
	newest := max(j.snapshot, s.number) // a later snapshot may have finished first
	j.snapshot = newest
	maps.DeleteFunc(j.sizes, func(number uint64, _ int64) bool { return number < newest })
	if j.brokenAt < newest {
		j.broken = nil
	}
	j.mu.Unlock()
	j.removeBefore(newest)
	return nil
}

// writeSnapshot writes a whole snapshot file.
func writeSnapshot(out file, version uint32, number, base uint64, f func(w io.Writer) error) error {
	sum := &summing{writer: io.NewOffsetWriter(out, 0)}
	w := bufio.NewWriterSize(sum, 64<<10)
	_, _ = w.Write(header(kindSnapshot, version, number, base)) // Flush reports any error
	if err := f(w); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	length := le.AppendUint64(nil, uint64(sum.size-headerSize))
	if _, err := sum.Write(length); err != nil {
		return err
	}
	_, err := sum.writer.Write(le.AppendUint32(nil, sum.crc))
	return err
}

// summing counts and checksums the bytes that are written through it.
type summing struct {
	writer io.Writer
	size   int64
	crc    uint32
}

func (s *summing) Write(b []byte) (int, error) {
	n, err := s.writer.Write(b)
	s.size += int64(n)
	s.crc = crc32.Update(s.crc, castagnoli, b[:n])
	return n, err
}

// removeBefore removes the files that a snapshot makes obsolete. A file that cannot be removed is
// ignored by a recovery, and tried again at the next snapshot.
func (j *Journal) removeBefore(snapshot uint64) {
	names, err := j.disk.list(j.dir)
	if err != nil {
		j.log.Warn("failed to delete old state files", "dir", j.dir, "err", err)
		return
	}
	h := holdingsOf(names)
	for _, number := range h.snapshots {
		if number < snapshot {
			j.discard(fileName(kindSnapshot, number))
		}
	}
	for _, number := range h.journals {
		if number < snapshot {
			j.discard(fileName(kindJournal, number))
		}
	}
}
