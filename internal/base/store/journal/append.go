package journal

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"slices"
)

// keepBuffer is the largest buffer that is reused between commits. It holds 20 000 typical entries.
const keepBuffer = 8 << 20

var errNotRecovered = errors.New("the journal was not recovered")

// Append buffers an entry for the next Commit. The payload is copied, unless it is over 8 MiB: then it
// must not change before the Commit. Generations begin above 0 and strictly increase, also across
// files. The generation of an entry whose Commit failed may be used again. The Commit reports an
// entry that cannot be written, such as one whose generation does not increase.
func (j *Journal) Append(generation uint64, payload []byte) {
	if len(payload) > keepBuffer {
		j.AppendPieces(generation, payload, slices.Values([][]byte{}))
	} else if j.accept(generation, len(payload)) {
		j.buf = appendFrame(j.buf, j.number, j.end+j.buffered(), j.end, generation, payload)
	}
}

// AppendPieces is Append for a large payload that consists of first and the pieces of rest. Nothing is
// copied. rest is read three times, and must yield the same bytes until the Commit has returned.
func (j *Journal) AppendPieces(generation uint64, first []byte, rest iter.Seq[[]byte]) {
	payload := func(yield func([]byte) bool) {
		if yield(first) {
			rest(yield)
		}
	}
	size := 0
	for piece := range payload {
		size += len(piece)
	}
	if !j.accept(generation, size) {
		return
	}
	head, padding := frameAround(j.number, j.end+j.buffered(), j.end, generation, payload, size)
	before := append(j.buf, head...)
	j.parts = append(j.parts, slices.Values([][]byte{before}), payload)
	j.buf = padding
	j.partBytes += int64(len(before) + size)
}

// accept reports whether an entry of size bytes may be appended. It records the entry's generation,
// or the reason for the refusal.
func (j *Journal) accept(generation uint64, size int) bool {
	switch {
	case j.refused != nil:
	case j.file == nil:
		j.refused = errNotRecovered
	case generation <= j.appended:
		j.refused = fmt.Errorf("append to %s: generation %d does not follow %d", j.name, generation, j.appended)
	case size > maxPayload:
		j.refused = fmt.Errorf("append to %s: an entry of %d bytes, at most %d fit", j.name, size, maxPayload)
	default:
		j.appended = generation
	}
	return j.refused == nil
}

// buffered returns the number of bytes that the next Commit writes.
func (j *Journal) buffered() int64 { return j.partBytes + int64(len(j.buf)) }

// writeParts writes parts and then last to the file, directly after the committed entries.
func (j *Journal) writeParts(parts []iter.Seq[[]byte], last []byte) error {
	if len(parts) == 0 {
		_, err := j.file.WriteAt(last, j.end)
		return err
	}
	w := bufio.NewWriterSize(io.NewOffsetWriter(j.file, j.end), 256<<10)
	for _, part := range parts {
		for piece := range part {
			w.Write(piece) // Flush returns the first error.
		}
	}
	w.Write(last)
	return w.Flush()
}

// Commit writes the buffered entries with one write (more for a large entry) and one sync. If it
// returns nil, the entries survive a crash.
//
// On an error no entry is committed, the buffer is emptied, and any partial write is truncated. If
// the sync or the truncation fails, or the file has disappeared, the file cannot be trusted. The
// journal is then broken until Rotate and the Write of its snapshot succeed. If the process ends
// before that, a recovery may still find the entries of the failed commit.
//
// Framing an entry of 150 bytes costs about 110 ns, or about 1 µs including the disk in a group of
// 10 000. The sync takes a millisecond or a few.
func (j *Journal) Commit() error {
	parts := j.parts
	buf := j.buf
	size := j.buffered()
	appended := j.appended
	refused := j.refused
	j.parts = nil
	j.partBytes = 0
	j.buf = j.buf[:0]
	j.appended = j.last
	j.refused = nil
	if cap(j.buf) > keepBuffer {
		j.buf = nil
	}
	if broken := j.Broken(); broken != nil {
		return fmt.Errorf("commit to %s: nothing is written until a new snapshot is: %w", j.name, broken)
	}
	switch {
	case refused != nil:
		return refused
	case j.file == nil:
		return errNotRecovered
	case size == 0:
		return nil
	}
	if err := j.gone(); err != nil {
		return err
	}
	if !j.file.named(j.name) {
		err := fmt.Errorf("%s was removed or replaced while in use", j.name)
		j.breakOff(err)
		return err
	}
	if err := j.writeParts(parts, buf); err != nil {
		err = fmt.Errorf("write %s: %w", j.name, reason(err))
		if cut := j.cut(); cut != nil {
			err = errors.Join(err, fmt.Errorf("cut %s at %d: %w", j.name, j.end, reason(cut)))
			j.breakOff(err)
		}
		return err
	}
	if err := j.file.Datasync(); err != nil {
		// The kernel may have dropped the pages and would report the next sync as successful, so
		// the file is abandoned. The truncation only helps a restart.
		err = fmt.Errorf("sync %s: %w", j.name, reason(err))
		j.breakOff(err)
		_ = j.cut()
		return err
	}
	j.end += size
	j.last = appended
	j.appended = appended
	j.mu.Lock()
	defer j.mu.Unlock()
	j.sizes[j.number] = j.end
	return nil
}

// reason strips the operation and the file name from a file system error, because the caller's
// message has them already.
func reason(err error) error {
	if of, ok := errors.AsType[*fs.PathError](err); ok {
		return of.Err
	}
	return err
}

// cut durably truncates the file to what was committed, so that unacknowledged entries cannot
// reappear.
func (j *Journal) cut() error {
	if err := j.file.Truncate(j.end); err != nil {
		return err
	}
	return j.file.Sync()
}
