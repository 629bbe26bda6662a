package admin

import (
	"crypto/rand"
	"encoding/hex"
	"net"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/routetable"
)

// The limits for loads in progress. A table of a million routes is about 100 MB of arrow text.
const (
	maxLoads      = 4
	maxChunkBytes = 1 << 20
	MaxLoadBytes  = 256 << 20 // the limit for one load
	maxLoadsBytes = 512 << 20 // the limit for all loads together
	maxLoadIdle   = 2 * time.Minute
	// applies if another load needs the slot, or the connection has closed
	spareLoadIdle = 15 * time.Second
)

// load is an upload of a table. Its text is only collected, and nothing changes before the commit.
type load struct {
	user    string      // the Identity that began the load; no other caller may use it
	mode    string      // replace, merge or diff
	source  string      // the name of the file, if the client gave it
	text    net.Buffers // stored in blocks, so that growing copies nothing
	size    int         // the length of text, in bytes
	ifRev   *uint64
	touched time.Time
	remote  string // the connection that used it last
	orphan  bool   // remote has closed; the user may continue over another connection
}

// append adds to the text, and may keep the slice. Small chunks share a block.
func (x *load) append(text []byte) {
	const leastBlock = 64 << 10
	x.size += len(text)
	if n := len(x.text); n > 0 {
		last := x.text[n-1]
		fits := min(len(text), cap(last)-len(last))
		x.text[n-1] = append(last, text[:fits]...)
		text = text[fits:]
	}
	if len(text) >= leastBlock {
		x.text = append(x.text, slices.Clip(text))
	} else if len(text) > 0 {
		x.text = append(x.text, append(make([]byte, 0, leastBlock), text...))
	}
}

// parse reads the text, and releases it.
func (x *load) parse(name string) (*routetable.File, error) {
	f, err := routetable.ScanTable(name, &x.text, int64(x.size))
	if err == nil {
		f.DropText()
	}
	return f, err
}

// NoRouteInFile returns the refusal of a file that would delete all routes, and does not say so.
func NoRouteInFile() error {
	return refuse(StatusBadRequest, `the file has no route, so the table stays as it is: to delete all routes, load the text "routes: []"`)
}

// limitGarbage keeps the heap small while the load is parsed and applied to a table, until stop is
// called.
func (x *load) limitGarbage(s *routetable.Snapshot) (stop func()) {
	const largeText = 16 << 20
	return collectOftenIf(x.size >= largeText || isLarge(s))
}

// isLarge reports whether work on all routes of a table leaves much garbage.
func isLarge(s *routetable.Snapshot) bool { return s.Len() >= 50_000 }

// collectAfterPage keeps the heap small while a client pages through a long list.
func collectAfterPage(rows int) {
	if rows >= maxPageRows/10 {
		memory.CollectIfDue()
	}
}

// limitGarbage keeps the heap small while commands may change all routes of a large table, until
// stop is called.
func (c *Core) limitGarbage(commands ...Command) (stop func()) {
	return collectOftenIf(isLarge(c.table.Snapshot()) && slices.ContainsFunc(commands, isSweeping))
}

// isSweeping reports whether a short command can change any number of configured routes.
func isSweeping(cmd Command) bool {
	switch cmd := cmd.(type) {
	case Apply:
		return slices.ContainsFunc(cmd.Commands, isSweeping)
	case Clear, Rollback, LoadFiles:
		return true
	}
	return false
}

func collectOftenIf(large bool) (stop func()) {
	if !large {
		return func() {}
	}
	return memory.CollectOften()
}

// Disconnected tells the Core that a caller's connection has closed. Its unfinished loads then
// expire early, and give way to new ones at once.
func (c *Core) Disconnected(caller Caller) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, x := range c.loads.byID {
		x.orphan = x.orphan || x.remote == caller.Remote
	}
}

// loads holds the loads in progress, by id.
type loads struct {
	byID  map[string]*load
	bytes int // the total size of their texts
}

// expire drops the loads that have been idle for too long.
func (l *loads) expire(now time.Time) {
	for id, x := range l.byID {
		if idle := now.Sub(x.touched); idle > maxLoadIdle || (x.orphan && idle > spareLoadIdle) {
			l.drop(id)
		}
	}
}

// spare frees a slot for a new load. Among the loads whose clients seem to be gone, it drops the
// load that has been idle the longest.
func (l *loads) spare(now time.Time) {
	idlest := ""
	for id, x := range l.byID {
		if (x.orphan || now.Sub(x.touched) > spareLoadIdle) && (idlest == "" || x.touched.Before(l.byID[idlest].touched)) {
			idlest = id
		}
	}
	l.drop(idlest)
}

func (l *loads) drop(id string) {
	if x := l.byID[id]; x != nil {
		l.bytes -= x.size
		delete(l.byID, id)
	}
}

func (l *loads) begin(now time.Time, caller Caller, mode, source string, ifRev *uint64) (id string, err error) {
	l.expire(now)
	if len(l.byID) >= maxLoads {
		l.spare(now)
	}
	if len(l.byID) >= maxLoads {
		return "", refuse(StatusTooLarge, "LOAD-BEGIN: too many loads in progress (%d): try again later", len(l.byID))
	}
	var b [16]byte
	rand.Read(b[:])
	id = hex.EncodeToString(b[:])
	if l.byID == nil {
		l.byID = map[string]*load{}
	}
	l.byID[id] = &load{user: caller.Identity(), remote: caller.Remote, mode: mode, source: source, ifRev: ifRev, touched: now}
	return id, nil
}

func (l *loads) find(now time.Time, user, id string) (*load, error) {
	l.expire(now)
	x := l.byID[id]
	if x == nil || x.user != user {
		return nil, refuse(StatusNotFound, "session: no load %q is in progress: it ended, or was idle for %v; start again", id, maxLoadIdle)
	}
	return x, nil
}

func (l *loads) chunk(now time.Time, caller Caller, id string, text []byte) (total int, err error) {
	x, err := l.find(now, caller.Identity(), id)
	if err != nil {
		return 0, err
	}
	switch {
	case len(text) > maxChunkBytes:
		return 0, refuse(StatusTooLarge, "LOAD-CHUNK: %d bytes: at most %d in one chunk", len(text), maxChunkBytes)
	case x.size+len(text) > MaxLoadBytes:
		l.drop(id)
		return 0, refuse(StatusTooLarge, "the table is over %d MiB, which is the most that a running router takes at once", MaxLoadBytes>>20)
	case l.bytes+len(text) > maxLoadsBytes:
		l.drop(id)
		return 0, refuse(StatusTooLarge, "the loads in progress are over %d MiB together: try again later", maxLoadsBytes>>20)
	}
	x.append(text)
	x.touched = now
	x.remote = caller.Remote
	x.orphan = false
	l.bytes += len(text)
	return x.size, nil
}

// take ends a load and returns it.
func (l *loads) take(now time.Time, user, id string) (*load, error) {
	x, err := l.find(now, user, id)
	if err != nil {
		return nil, err
	}
	l.drop(id)
	return x, nil
}
