package admin

import (
	"fmt"
	"iter"
	"sync"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/routetable"
)

// These bound the number of watches, the changes that are queued for each, and one page of a
// snapshot.
const (
	maxWatches      = 64
	maxWatchChanges = 256
	maxWatchBytes   = 4 << 20
	watchPageRows   = 1000
	watchPageBytes  = 256 << 10
)

// Watch queues the table's changes for one watcher. Next returns them as fast as the watcher reads.
// A watcher that falls behind gets the event missed, then the pages of a snapshot of the table, and
// then the changes after that snapshot. No change is lost in between, and none is sent twice.
//
// The caller of Core.Answer waits for Ready, sends what Next returns, calls Missed if messages did
// not arrive, and finally calls Close.
type Watch struct {
	// Set at construction, never changed.
	core    *Core
	caller  Caller
	replyTo string
	id      any // correlation id
	start   uint64
	stop    func()
	ready   chan struct{}

	format func(event map[string]any) []byte // nil encodes events as AMQP messages

	// Owned by the goroutine that calls Next.
	pages    func() (*routetable.Route, bool) // the rest of the snapshot being sent; nil if none
	endPages func()
	of       *routetable.Snapshot // the snapshot that pages reads
	offset   int
	held     *routetable.Route // a route read from pages that begins the next page
	revision uint64            // the watcher's revision once it has all that Next has returned

	mu      sync.Mutex // guards the fields below; a leaf lock
	told    uint64     // the watcher's generation once it has all that Next has returned
	since   uint64     // changes up to this generation were sent, or are in the snapshot being sent
	waiting []waitingChange
	bytes   int
	behind  bool   // changes were dropped, so waiting is incomplete
	from    uint64 // if behind, the last generation that the watcher certainly has
	closed  bool
}

type waitingChange struct {
	change routetable.Change
	match  routetable.MatchMode
	size   int
}

// handleWatch begins a watch. The answer has the starting generation, and every later change is
// sent. With the argument snapshot, the table at that generation is sent first.
func (c *Core) handleWatch(caller Caller, q request) (answer, error) {
	a, err := q.arguments()
	if err != nil {
		return answer{}, err
	}
	snapshot, err := a.Flag("snapshot")
	if err != nil {
		return answer{}, err
	}
	if q.replyTo == "" {
		return answer{}, refuse(StatusBadRequest, "reply-to: missing: give the address that the changes go to")
	}
	c.mu.Lock()
	if c.watches >= maxWatches {
		c.mu.Unlock()
		return answer{}, refuse(StatusTooLarge, "WATCH: too many watches (%d): end one of them", maxWatches)
	}
	c.watches++
	c.mu.Unlock()
	w := &Watch{core: c, caller: caller, replyTo: q.replyTo, id: q.id, ready: make(chan struct{}, 1)}
	w.stop = c.table.OnPackedChange(w.note)
	s := c.table.Snapshot() // Taken after subscribing, so that no change is missed.
	w.start = s.Generation()
	w.told = s.Generation()
	w.begin(s, snapshot)
	return answer{status: StatusOK, watch: w, body: map[string]any{
		"revision": s.Revision(), "generation": s.Generation(), "match": s.Match().String(), "rows": uint64(s.Len()),
	}}.with("revision", s.Revision()), nil
}

// Watches returns the number of open watches.
func (c *Core) Watches() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.watches
}

// ReplyTo returns the address to which the messages go.
func (w *Watch) ReplyTo() string { return w.replyTo }

// Mark returns the generation at which the watch began.
func (w *Watch) Mark() uint64 { return w.start }

// Ready signals that Next may return a message. It is never closed.
func (w *Watch) Ready() <-chan struct{} { return w.ready }

// Close ends the watch. Call it from the goroutine that calls Next.
func (w *Watch) Close() {
	w.mu.Lock()
	was := w.closed
	w.closed = true
	w.waiting = nil
	w.mu.Unlock()
	if was {
		return
	}
	w.stop()
	w.dropPages()
	w.core.mu.Lock()
	w.core.watches--
	w.core.mu.Unlock()
}

// note queues a change. It runs on the goroutine of the table's writer.
func (w *Watch) note(ch routetable.Change) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || w.behind || ch.Generation <= w.since {
		return
	}
	size := changeSize(ch)
	if len(w.waiting) >= maxWatchChanges || w.bytes+size > maxWatchBytes {
		w.fallBehind(w.told)
		return
	}
	w.waiting = append(w.waiting, waitingChange{ch.Unpack(), w.core.table.Snapshot().Match(), size})
	w.bytes += size
	w.Wake()
}

// changeSize estimates the size of a change on the wire, in bytes. It stops counting beyond
// maxWatchBytes.
func changeSize(ch routetable.Change) int {
	size := 300
	for _, o := range ch.Objects {
		size += 60 + len(o.Name)
	}
	for r := range ch.Lists().All() {
		size += rowSize(r)
		if size > maxWatchBytes {
			break
		}
	}
	return size
}

// fallBehind drops the queued changes. The caller holds mu.
func (w *Watch) fallBehind(from uint64) {
	w.behind = true
	w.from = from
	w.waiting = nil
	w.bytes = 0
	w.Wake()
}

// Wake signals Ready, for a reader that stops before Next has returned nil.
func (w *Watch) Wake() { wake.Signal(w.ready) }

// Missed reports that the messages after this mark did not reach the watcher, although it is still
// connected.
func (w *Watch) Missed(mark uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fallBehind(mark)
}

// Next returns the next encoded message, or nil if there is none now. mark is the watcher's
// generation once it has that message.
func (w *Watch) Next() (message []byte, mark uint64) {
	w.mu.Lock()
	if w.behind {
		from := w.from
		w.behind = false
		w.mu.Unlock()
		w.begin(w.core.table.Snapshot(), true)
		return w.encode("missed", map[string]any{"generation": from}), from
	}
	if w.pages != nil {
		w.mu.Unlock()
		return w.page()
	}
	if len(w.waiting) == 0 {
		w.mu.Unlock()
		return nil, 0
	}
	x := w.waiting[0]
	w.waiting[0] = waitingChange{}
	w.waiting = w.waiting[1:]
	w.bytes -= x.size
	w.since = x.change.Generation
	w.told = x.change.Generation
	w.mu.Unlock()
	return w.change(x), x.change.Generation
}

// begin restarts the watch from a snapshot, and drops the queued changes that the snapshot
// contains. If tell is true, the snapshot's routes are sent first.
func (w *Watch) begin(s *routetable.Snapshot, tell bool) {
	w.dropPages()
	w.of = nil
	w.offset = 0
	if tell {
		w.of = s
		w.pages, w.endPages = iter.Pull(s.Routes())
	}
	w.revision = s.Revision() // Only later revisions are sent with their author.
	w.mu.Lock()
	defer w.mu.Unlock()
	w.since = s.Generation()
	if !tell {
		w.told = w.since
	}
	for len(w.waiting) > 0 && w.waiting[0].change.Generation <= w.since {
		w.bytes -= w.waiting[0].size
		w.waiting = w.waiting[1:]
	}
	if tell {
		w.Wake()
	}
}

func (w *Watch) dropPages() {
	if w.endPages != nil {
		w.endPages()
	}
	w.pages = nil
	w.endPages = nil
	w.held = nil
}

// page returns the next page of the snapshot. An empty table has one page too.
func (w *Watch) page() (message []byte, mark uint64) {
	rows := []any{}
	room := watchPageBytes
	take := func(r *routetable.Route) {
		room -= rowSize(r)
		rows = append(rows, w.core.rowMap(w.caller, r))
	}
	if w.held != nil {
		take(w.held)
		w.held = nil
	}
	last := false
	for {
		r, ok := w.pages()
		if !ok {
			last = true
			break
		}
		if len(rows) == watchPageRows || room < 0 {
			w.held = r
			break
		}
		take(r)
	}
	s := w.of
	body := map[string]any{
		"revision": s.Revision(), "generation": s.Generation(), "match": s.Match().String(),
		"offset": uint64(w.offset), "total": uint64(s.Len()), "last": last, "rows": rows,
	}
	w.offset += len(rows)
	w.mu.Lock()
	if last {
		w.told = s.Generation()
	}
	mark = w.told
	w.mu.Unlock()
	if last {
		w.dropPages()
		w.of = nil
	}
	return w.encode("snapshot", body), mark
}

// change returns the message for one change.
func (w *Watch) change(x waitingChange) []byte {
	ch := x.change
	maps := func(list []*routetable.Route) []any {
		out := make([]any, len(list))
		for i, r := range list {
			out[i] = w.core.rowMap(w.caller, r)
		}
		return out
	}
	updated := make([]any, len(ch.Updated))
	for i, r := range ch.Updated {
		updated[i] = map[string]any{"before": w.core.rowMap(w.caller, ch.Before[i]), "after": w.core.rowMap(w.caller, r)}
	}
	body := map[string]any{
		"revision": ch.Revision, "generation": ch.Generation,
		"added": maps(ch.Added), "removed": maps(ch.Removed), "updated": updated,
	}
	if len(ch.Objects) > 0 {
		body["objects"] = ObjectMaps(ch.Objects)
	}
	if ch.MatchSet {
		body["match"] = x.match.String()
	}
	// If the revision is unchanged, only learned routes changed, and the history has no entry.
	if ch.Revision != w.revision {
		if h := w.core.shared.History(ch.Revision+1, 1); len(h) == 1 && h[0].Revision == ch.Revision {
			body["author"] = map[string]any{
				"user": h[0].User, "from": h[0].From, "command": h[0].Command, "at": wire.Timestamp(h[0].At.UnixMilli()),
			}
		}
	}
	w.revision = ch.Revision
	return w.encode("change", body)
}

// encode returns the message for an event. The event's kind is in the application property event,
// which answers do not have.
func (w *Watch) encode(event string, body map[string]any) []byte {
	body["event"] = event
	w.caller.hideReplies(body)
	if w.format != nil {
		return w.format(body)
	}
	m := wire.Message{
		Properties:            &wire.Properties{To: w.replyTo, HasTo: true, CorrelationID: w.id},
		ApplicationProperties: wire.Map{{Key: "event", Value: event}},
		HasValue:              true, Value: toWire(body),
	}
	b, err := m.Append(nil)
	if err != nil { // The router built these values, so this is a bug.
		m.Properties.CorrelationID = nil
		m.Value = wire.Map{{Key: "event", Value: "missed"}, {Key: "why", Value: fmt.Sprintf("a %s cannot be encoded", event)}}
		b, _ = m.Append(nil)
	}
	return b
}
