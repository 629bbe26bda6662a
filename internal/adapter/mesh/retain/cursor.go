package retain

import (
	"bytes"
	"errors"
	"io/fs"
	"sort"
)

// Cursor is a place in what is kept.
type Cursor struct {
	segment int64 // its first stamp
	offset  int
	buf     []byte // what was read last
}

// Unread moves the cursor back over the last n bytes that Read returned.
func (c *Cursor) Unread(n int) { c.offset -= n }

// Release frees the read buffer of the cursor.
func (c *Cursor) Release() { c.buf = nil }

// Seek has the cursor stand before all lines of later stamps than after.
func (log *Log) Seek(c *Cursor, after int64) {
	log.mu.Lock()
	defer log.mu.Unlock()
	log.flushLocked()
	i := sort.Search(len(log.segments), func(i int) bool { return log.segments[i].last > after })
	switch {
	case i < len(log.segments):
		c.segment, c.offset = log.segments[i].first, 0
	case log.active != nil:
		c.segment, c.offset = log.active.first, log.active.size
	default:
		c.segment, c.offset = after+1, 0
	}
}

// Read gives whole lines, and has the cursor stand behind them. There are none at the end: then last is the stamp of the last line ever. They are valid until
// the next call.
func (log *Log) Read(c *Cursor) (lines []byte, last int64) {
	for {
		seg, last := log.find(c)
		if seg.size == 0 {
			return nil, last
		}
		lines, err := seg.read(c)
		if len(lines) > 0 {
			c.offset += len(lines)
			return lines, 0
		}
		c.offset = seg.size // the rest has no end, or cannot be read
		if err != nil && !errors.Is(err, fs.ErrClosed) {
			log.mu.Lock()
			log.report(err)
			log.mu.Unlock()
		}
	}
}

// find gives the part that the cursor stands in, as it is now; of size 0 at the end.
func (log *Log) find(c *Cursor) (seg segment, last int64) {
	log.mu.Lock()
	defer log.mu.Unlock()
	log.flushLocked()
	for _, seg := range log.segments {
		if seg.first > c.segment { // that of the cursor was read, or forgotten
			c.segment, c.offset = seg.first, 0
		}
		if seg.first == c.segment && c.offset < seg.size {
			return *seg, 0
		}
	}
	return segment{}, log.last
}

// readSize is what is read at a time; a longer line is read whole.
const readSize = 64 << 10

// read gives whole lines at the cursor; none where there is no end of one.
func (seg *segment) read(c *Cursor) ([]byte, error) {
	if seg.file == nil {
		b := seg.text[c.offset:seg.size]
		b = b[:min(len(b), max(readSize, bytes.IndexByte(b, '\n')+1))]
		return b[:bytes.LastIndexByte(b, '\n')+1], nil
	}
	for n := readSize; ; n *= 2 {
		n = min(n, seg.size-c.offset)
		if cap(c.buf) < n {
			c.buf = make([]byte, n)
		}
		b := c.buf[:n]
		if _, err := seg.file.ReadAt(b, int64(c.offset)); err != nil {
			return nil, err
		}
		if end := bytes.LastIndexByte(b, '\n'); end >= 0 || n == seg.size-c.offset || n > maxRecord {
			return b[:end+1], nil
		}
	}
}
