package retain

import (
	"bytes"
	"errors"
	"io/fs"
	"sort"
)

// Cursor is a read position in a Log.
type Cursor struct {
	segment int64 // the first stamp of the segment
	offset  int
	buf     []byte // holds the result of the last Read
}

// Unread moves the cursor back over the last n bytes that Read returned.
func (c *Cursor) Unread(n int) { c.offset -= n }

// Release frees the read buffer of the cursor.
func (c *Cursor) Release() { c.buf = nil }

// Seek puts the cursor before every record whose stamp is later than after.
func (log *Log) Seek(c *Cursor, after int64) {
	log.mu.Lock()
	defer log.mu.Unlock()
	log.flushLocked()
	i := sort.Search(len(log.segments), func(i int) bool { return log.segments[i].last > after })
	switch {
	case i < len(log.segments):
		c.segment = log.segments[i].first
		c.offset = 0
	case log.active != nil:
		c.segment = log.active.first
		c.offset = log.active.size
	default:
		c.segment = after + 1
		c.offset = 0
	}
}

// Read returns whole records, valid until the next call, and advances the cursor. At the end of the
// log it returns none, and last is the stamp of the newest record.
func (log *Log) Read(c *Cursor) (lines []byte, last int64) {
	for {
		seg, last := log.find(c)
		if seg.size == 0 {
			return nil, last
		}
		if lines = log.readSegment(&seg, c); len(lines) > 0 {
			return lines, 0
		}
	}
}

// readSegment returns the records at the cursor, and advances it. If there are none, it moves the cursor
// to the segment's end.
func (log *Log) readSegment(seg *segment, c *Cursor) []byte {
	lines, err := seg.read(c)
	if len(lines) > 0 {
		c.offset += len(lines)
		return lines
	}
	c.offset = seg.size // the remainder is torn or unreadable
	if err != nil && !errors.Is(err, fs.ErrClosed) {
		log.mu.Lock()
		log.report(err)
		log.mu.Unlock()
	}
	return nil
}

// find returns a copy of the cursor's segment. Its size is 0 at the end of the log.
func (log *Log) find(c *Cursor) (seg segment, last int64) {
	log.mu.Lock()
	defer log.mu.Unlock()
	log.flushLocked()
	for _, seg := range log.segments {
		if seg.first > c.segment { // the cursor's segment is finished or has expired
			c.segment = seg.first
			c.offset = 0
		}
		if seg.first == c.segment && c.offset < seg.size {
			return *seg, 0
		}
	}
	return segment{}, log.last
}

// readSize is the number of bytes read at a time. A longer record is still read whole.
const readSize = 64 << 10

// read returns the complete records at the cursor.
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
