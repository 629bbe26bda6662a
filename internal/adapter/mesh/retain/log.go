package retain

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	"github.com/fingerpost/fingerpost/internal/dedup"
	"github.com/fingerpost/fingerpost/internal/memory"
)

// Data at rest: every publish that is taken is kept for a while, so that a component that comes later, or comes back, gets what it has missed (rembus.md, 7.2).
// As in the files of twins (acks.go) it is lines, in the order that it happened:
//
//	STAMP NAME FRAME       NAME has published. STAMP is nanoseconds since 1970 in 16 hexadecimal digits, more than that of the line before. The
//	                       frame has "\e" for its escape characters (1b) and "\n" for its ends of line, each behind an escape character
//	STAMP NAME ID FRAME    the same, where routers know it by an id that the frame has not: hexadecimal digits, which begin no frame
//
// They are in parts: files, each of the name of its first stamp; only the last grows, and what is too old or too much is forgotten by the part. A line is
// written before its publish is acknowledged, and outlives the process then; a crash of the machine may take the last ones away. Without a directory parts
// are in memory.
type Log struct {
	opts Options

	mu       sync.Mutex                // guards what follows; a leaf
	window   *dedupWindow              // nil: nobody asks
	segments []*segment                // the oldest first
	meter    memory.Meter              // counts held
	last     int64                     // stamp of the last line
	buffered []byte                    // that are to be written
	frame    []byte                    // scratch
	inFlight map[*Publisher]struct{}   // the stamp of the first publish of each link that may not have reached who gets it
	copies   dedup.Map[CopyKey, int64] // of what did not come by a link
	active   *segment                  // the last part, where it takes more
	failed   bool                      // that was logged
	stats    Stats
}

// Options configure a Log.
type Options struct {
	Dir      string // empty keeps the log in memory
	MaxAge   time.Duration
	MaxBytes int
	Salt     uint64          // distinguishes the ids of this router: see Log.IDAt
	Memory   *memory.Account // is charged for a log in memory; may be nil
	Logger   *slog.Logger
}

// Stats are the counters of a Log.
type Stats struct {
	Appended, TooLarge uint64 // records
	Dropped            uint64 // segments
	Failures           uint64 // of reads and writes
	Bytes              int    // in all segments
	Memory             int    // allocated for segments that are not files
}

// Publisher is a source of publishes that appends each before it delivers it.
type Publisher struct {
	first int64 // stamp of its oldest undelivered record, or 0; guarded by Log.mu
}

// segment is one file, or as much memory. Guarded by the lock of its rest, but for what was written, which does not change.
type segment struct {
	first, last int64 // no stamp is outside
	size        int
	file        *os.File // nil: in memory
	text        []byte
}

const (
	segmentsPerLog  = 16      // what is kept is in about as many parts, by size and by age
	maxRecentCopies = 1 << 14 // keys that AppendOnce remembers
	stampDigits     = 16
	maxBuffered     = 1 << 20 // bytes that wait to be written

	// maxRecord bounds a line: a stamp, the name of who sent it, a frame.
	maxRecord = stampDigits + 3*wire.MaxName + 2*(wire.MaxMessage+wire.MaxName+64) + 3
)

// Open takes what a directory has.
func Open(o Options) *Log {
	log := &Log{opts: o, inFlight: map[*Publisher]struct{}{}}
	log.meter.Account, log.copies.Size = o.Memory, maxRecentCopies
	if o.Dir == "" {
		return log
	}
	entries, err := os.ReadDir(o.Dir) // sorted by name, and so by time
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.report(err)
	}
	for _, e := range entries {
		log.report(log.openSegment(e.Name()))
	}
	for i, seg := range log.segments {
		if i+1 < len(log.segments) {
			seg.last = log.segments[i+1].first
		} else {
			seg.last = log.lastOf(seg)
		}
		log.last = seg.last
	}
	log.dropSegments(time.Now().UnixNano(), 0)
	return log
}

// openSegment takes a file; one that is not ours is left alone.
func (log *Log) openSegment(name string) error {
	first, err := strconv.ParseInt(name, 16, 64)
	if err != nil || len(name) != stampDigits {
		return nil
	}
	f, err := os.Open(filepath.Join(log.opts.Dir, name))
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = errors.New(f.Name() + " is no file of publishes")
	}
	if err != nil {
		f.Close()
		return err
	}
	log.segments = append(log.segments, &segment{first: first, last: first, size: int(info.Size()), file: f})
	log.stats.Bytes += int(info.Size())
	return nil
}

// lastOf finds the last stamp of a part.
func (log *Log) lastOf(seg *segment) int64 {
	last := seg.first
	for c := (Cursor{segment: seg.first}); ; {
		lines, _ := log.Read(&c)
		if len(lines) == 0 {
			return last
		}
		for line := range bytes.Lines(lines) {
			if stamp, ok := StampOf(line); ok {
				last = max(last, stamp)
			}
		}
	}
}

// report logs that something cannot be read or written, once.
func (log *Log) report(err error) {
	if err == nil {
		return
	}
	log.stats.Failures++
	if !log.failed {
		log.failed = true
		log.opts.Logger.Error("what was published cannot be kept for those who are away", "error", err)
	}
}

// Append keeps a publish, and gives its stamp. write has it written. by is the link whose reader sends it on, and says landed when that is done. from is the
// name of who sent it, escaped, id by which routers know it where the frame has none, if any.
func (log *Log) Append(by *Publisher, from string, f *wire.Frame, id wire.ID) int64 {
	log.mu.Lock()
	defer log.mu.Unlock()
	stamp := log.appendLocked(from, f, id)
	if stamp != 0 && by.first == 0 {
		by.first, log.inFlight[by] = stamp, struct{}{}
	}
	return stamp
}

// appendLocked is record with the lock. What would take a quarter of the room is not kept: its stamp is 0.
func (log *Log) appendLocked(from string, f *wire.Frame, id wire.ID) int64 {
	if 2*len(f.Data) > log.opts.MaxBytes/4 {
		log.stats.TooLarge++
		return 0
	}
	if log.last++; len(log.buffered) == 0 { // else the clock was just looked at
		log.last = max(time.Now().UnixNano(), log.last)
	}
	log.frame = wire.AppendFrame(log.frame[:0], f)
	log.buffered = appendRecord(log.buffered, log.last, from, id, log.frame)
	log.stats.Appended++
	switch {
	case log.window == nil:
	case f.HasID:
		log.remember(f.ID)
	case id.Len() == 0:
		log.remember(log.IDAt(log.last))
	default:
		log.remember(id)
	}
	if cap(log.frame) > 64<<10 {
		log.frame = nil
	}
	if len(log.buffered) > maxBuffered {
		log.flushLocked()
	}
	return log.last
}

// AppendOnce is record for a copy of what did not come by a link, or that a row has led to another topic: the first of its message is recorded.
func (log *Log) AppendOnce(k CopyKey, from string, f func() (*wire.Frame, wire.ID)) int64 {
	log.mu.Lock()
	defer log.mu.Unlock()
	stamp, _ := log.copies.Get(k)
	if stamp == 0 {
		frame, id := f()
		stamp = log.appendLocked(from, frame, id)
		log.copies.Put(k, stamp)
	}
	return stamp
}

// CopyKey is what copies of a message for one topic have in common.
type CopyKey struct {
	Message uint64
	Topic   string
}

// Flush writes what was recorded.
func (log *Log) Flush() {
	log.mu.Lock()
	defer log.mu.Unlock()
	log.flushLocked()
}

// Delivered tells that what a link's reader has sent on is with who gets it.
func (log *Log) Delivered(by *Publisher) {
	log.mu.Lock()
	defer log.mu.Unlock()
	by.first = 0
	delete(log.inFlight, by)
}

// DeliveredUpTo gives the stamp up to which everything is with who gets it.
func (log *Log) DeliveredUpTo() int64 {
	log.mu.Lock()
	defer log.mu.Unlock()
	low := log.last
	for p := range log.inFlight {
		low = min(low, p.first-1)
	}
	return low
}

// LastStamp is the stamp of the last line.
func (log *Log) LastStamp() int64 {
	log.mu.Lock()
	defer log.mu.Unlock()
	return log.last
}

// flushLocked is write with the lock.
func (log *Log) flushLocked() {
	if len(log.buffered) == 0 {
		return
	}
	log.dropSegments(log.last, len(log.buffered))
	err := log.rotate()
	if err == nil {
		before := cap(log.active.text)
		err = log.active.append(log.buffered)
		log.addMemory(cap(log.active.text) - before)
	}
	if err == nil {
		log.active.last = log.last
		log.stats.Bytes += len(log.buffered)
	} else {
		log.active = nil // whatever of it is in the file is behind its end
	}
	log.report(err)
	if log.buffered = log.buffered[:0]; cap(log.buffered) > 256<<10 {
		log.buffered = nil
	}
}

// rotate has a part that takes lines.
func (log *Log) rotate() error {
	first, _ := StampOf(log.buffered)
	if seg := log.active; seg != nil && seg.size < log.limit()/segmentsPerLog && first-seg.first < int64(log.opts.MaxAge)/segmentsPerLog {
		return nil
	}
	seg := &segment{first: first, last: first}
	if log.opts.Dir == "" {
		seg.text = make([]byte, 0, log.limit()/segmentsPerLog+readSize)
		log.addMemory(cap(seg.text))
	} else {
		err := os.MkdirAll(log.opts.Dir, 0o700)
		if err == nil {
			seg.file, err = os.OpenFile(filepath.Join(log.opts.Dir, fmt.Sprintf("%016x", first)), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
		}
		if err != nil {
			return err
		}
	}
	log.segments, log.active = append(log.segments, seg), seg
	return nil
}

func (seg *segment) append(lines []byte) error {
	if seg.file == nil {
		seg.text = append(seg.text, lines...)
	} else if _, err := seg.file.Write(lines); err != nil {
		return err
	}
	seg.size += len(lines)
	return nil
}

// addMemory counts the memory by which the parts have grown.
func (log *Log) addMemory(bytes int) {
	log.stats.Memory += bytes
	log.meter.Set(log.stats.Memory)
}

// limit is how many bytes may be kept now. The memory budget does not bound files.
func (log *Log) limit() int {
	if log.opts.Dir != "" {
		return log.opts.MaxBytes
	}
	return log.meter.WindowLimit(log.opts.MaxBytes)
}

// dropSegments drops parts that are too old, or too much with more bytes.
func (log *Log) dropSegments(now int64, more int) {
	for len(log.segments) > 0 {
		seg := log.segments[0]
		if seg.last >= now-int64(log.opts.MaxAge) && log.stats.Bytes+more <= log.limit() {
			return
		}
		if seg.file != nil {
			seg.file.Close()
			log.report(os.Remove(seg.file.Name()))
		}
		if log.active == seg {
			log.active = nil
		}
		log.stats.Bytes -= seg.size
		log.addMemory(-cap(seg.text))
		log.segments[0] = nil
		log.segments = log.segments[1:]
		log.stats.Dropped++
	}
}

// Expire drops what is too old.
func (log *Log) Expire(now time.Time) {
	log.mu.Lock()
	defer log.mu.Unlock()
	log.dropSegments(now.UnixNano(), 0)
	if log.window != nil && now.Sub(log.window.used) > windowIdle {
		log.window = nil
	}
}

// Close writes what was recorded, and lets go of the files.
func (log *Log) Close() {
	log.mu.Lock()
	defer log.mu.Unlock()
	log.flushLocked()
	for _, seg := range log.segments {
		if seg.file != nil {
			seg.file.Close()
		}
	}
	log.segments, log.active = nil, nil
	log.meter.Close()
}

// Stats returns the counters of the log.
func (log *Log) Stats() Stats {
	log.mu.Lock()
	defer log.mu.Unlock()
	return log.stats
}
