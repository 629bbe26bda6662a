package retain

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// Log is a retention log. It is safe for concurrent use.
type Log struct {
	opts Options

	mu       sync.Mutex                // guards the fields below; it is a leaf
	window   *dedupWindow              // nil unless Contains was called recently
	indexes  map[int64]*topicIndex     // holds those in use, by the first stamp of their segment
	segments []*segment                // ordered oldest first
	meter    memory.Meter              // charges stats.Memory to the budget
	last     int64                     // the stamp of the newest record
	buffered []byte                    // holds records that are not yet written
	frame    []byte                    // scratch space
	inFlight map[*Publisher]struct{}   // lists publishers with undelivered records
	copies   dedup.Map[CopyKey, int64] // holds the stamps that AppendOnce has returned
	active   *segment                  // the last segment, if it can still grow
	failed   bool                      // an error has been logged
	stats    Stats
}

type Options struct {
	Dir      string // empty keeps the log in memory
	MaxAge   time.Duration
	MaxBytes int
	Salt     uint64          // distinguishes the ids of this router: see Log.IDAt
	Memory   *memory.Account // charged for a log in memory; may be nil
	Logger   *slog.Logger
}

// Stats are the counters of a Log.
type Stats struct {
	Appended, TooLarge uint64 // records
	Dropped            uint64 // segments
	Failures           uint64 // failed reads and writes
	LostUpTo           int64  // the latest stamp that was dropped, or could not be retained
	Bytes              int    // the size of all segments
	Memory             int    // bytes allocated for segments that are not files
}

// Publisher is a source of publishes that appends each before it delivers it.
type Publisher struct {
	first int64 // stamp of its oldest undelivered record, or 0; guarded by Log.mu
}

// segment is a file or a block of memory. Log.mu guards it, but written bytes never change.
type segment struct {
	first, last int64 // bound the stamps of its records
	size        int
	file        *os.File // nil if the records are in text
	text        []byte
}

const (
	segmentsPerLog  = 16      // divides both the size limit and the age limit
	maxRecentCopies = 1 << 14 // keys that AppendOnce remembers
	stampDigits     = 16
	maxBuffered     = 1 << 20 // bytes

	// maxRecord bounds the length of a stamp, an escaped name and an escaped frame.
	maxRecord = stampDigits + 3*wire.MaxName + 2*(wire.MaxMessage+wire.MaxName+64) + 3
)

// Open returns a log with the segments that are in o.Dir.
func Open(o Options) *Log {
	log := &Log{opts: o, inFlight: map[*Publisher]struct{}{}, indexes: map[int64]*topicIndex{}}
	log.meter.Account = o.Memory
	log.copies.Size = maxRecentCopies
	if o.Dir == "" {
		return log
	}
	entries, err := os.ReadDir(o.Dir) // name order is time order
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

// openSegment adds a segment file to the log, and ignores files with other names.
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
		err = errors.New(f.Name() + " is not a retention file")
	}
	if err != nil {
		f.Close()
		return err
	}
	log.segments = append(log.segments, &segment{first: first, last: first, size: int(info.Size()), file: f})
	log.stats.Bytes += int(info.Size())
	return nil
}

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

// report counts an I/O error and logs the first one.
func (log *Log) report(err error) {
	if err == nil {
		return
	}
	log.stats.Failures++
	if !log.failed {
		log.failed = true
		log.opts.Logger.Error("failed to retain a publish for disconnected subscribers", "error", err)
	}
}

// Append buffers a publish and returns its stamp, or 0 if it is too large to retain. from is the
// escaped name of the publisher. id is the id by which routers know the publish, if the frame has
// none. The caller must call Flush, deliver the publish, and then call Delivered.
func (log *Log) Append(by *Publisher, from string, f *wire.Frame, id wire.ID) int64 {
	log.mu.Lock()
	defer log.mu.Unlock()
	stamp := log.appendLocked(from, f, id)
	if stamp != 0 && by.first == 0 {
		by.first = stamp
		log.inFlight[by] = struct{}{}
	}
	return stamp
}

func (log *Log) appendLocked(from string, f *wire.Frame, id wire.ID) int64 {
	if 2*len(f.Data) > log.opts.MaxBytes/4 {
		log.stats.TooLarge++
		log.stats.LostUpTo = time.Now().UnixNano()
		return 0
	}
	log.last++
	if len(log.buffered) == 0 { // the clock is read once per batch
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

// AppendOnce appends the first copy of a message for a topic, and returns that stamp for all
// copies.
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

// CopyKey identifies the copies of one message for one topic.
type CopyKey struct {
	Message uint64
	Topic   string
}

// Flush writes the buffered records.
func (log *Log) Flush() {
	log.mu.Lock()
	defer log.mu.Unlock()
	log.flushLocked()
}

// Delivered notes that all records of a publisher have reached their subscribers.
func (log *Log) Delivered(by *Publisher) {
	log.mu.Lock()
	defer log.mu.Unlock()
	by.first = 0
	delete(log.inFlight, by)
}

// DeliveredUpTo returns the stamp up to which every record has been delivered.
func (log *Log) DeliveredUpTo() int64 {
	log.mu.Lock()
	defer log.mu.Unlock()
	low := log.last
	for p := range log.inFlight {
		low = min(low, p.first-1)
	}
	return low
}

// LastStamp returns the stamp of the newest record.
func (log *Log) LastStamp() int64 {
	log.mu.Lock()
	defer log.mu.Unlock()
	return log.last
}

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
		log.active = nil // a partial write stays beyond the segment's size
		log.stats.LostUpTo = log.last
	}
	log.report(err)
	log.buffered = log.buffered[:0]
	if cap(log.buffered) > 256<<10 {
		log.buffered = nil
	}
}

// rotate starts a new segment if there is no active one, or if that is too large or too old.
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
	log.segments = append(log.segments, seg)
	log.active = seg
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

func (log *Log) addMemory(bytes int) {
	log.stats.Memory += bytes
	log.meter.Set(log.stats.Memory)
}

// limit returns the current size limit. The memory budget can lower it, but not for files.
func (log *Log) limit() int {
	if log.opts.Dir != "" {
		return log.opts.MaxBytes
	}
	return log.meter.WindowLimit(log.opts.MaxBytes)
}

// dropSegments drops segments that are too old, or that leave no space for more bytes.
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
		delete(log.indexes, seg.first)
		log.segments[0] = nil
		log.segments = log.segments[1:]
		log.stats.Dropped++
		log.stats.LostUpTo = max(log.stats.LostUpTo, seg.last)
	}
}

// Expire drops what is beyond the limits of age and size.
func (log *Log) Expire(now time.Time) {
	log.mu.Lock()
	defer log.mu.Unlock()
	log.dropSegments(now.UnixNano(), 0)
	if log.window != nil && now.Sub(log.window.used) > windowIdle {
		log.window = nil
	}
	maps.DeleteFunc(log.indexes, func(_ int64, x *topicIndex) bool { return now.Sub(x.used) > windowIdle })
}

// Close flushes the log and closes its files.
func (log *Log) Close() {
	log.mu.Lock()
	defer log.mu.Unlock()
	log.flushLocked()
	for _, seg := range log.segments {
		if seg.file != nil {
			seg.file.Close()
		}
	}
	log.segments = nil
	log.active = nil
	log.meter.Close()
}

func (log *Log) Stats() Stats {
	log.mu.Lock()
	defer log.mu.Unlock()
	return log.stats
}
