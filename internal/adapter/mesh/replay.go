package mesh

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/routetable"
)

// A component that becomes reactive gets what it has missed from what is kept (rest.go): of the last msg_from nanoseconds, what is newer than its mark, the
// stamp of the newest publish that was sent to it, and of each topic what is within the msg_from of its subscription (rembus.md, 7.2). Until it has caught up
// what is published goes to it from there too, and not from the node, so that all comes in order and once. So it goes with a component that takes less than
// it is sent.

// replay is how far a twin has caught up. Guarded by the twin's lock, at by who has set busy.
type replay struct {
	cursor  retain.Cursor
	after   int64   // the mark when it began: what is newer is wanted
	skipped []int64 // and these
	began   int64   // from when it looks back
	since   int64   // what is older is not wanted
	live    int64   // what is newer was published since, and looks not back
	busy    bool    // somebody is at it

	origins map[uint64]bool // routers that have missed what is not newer than live; others have not
	scratch []byte          // a frame
}

// wants tells whether a line is to be looked at.
func (r *replay) wants(stamp int64) bool {
	if stamp <= r.after && !slices.Contains(r.skipped, stamp) {
		return false
	}
	return stamp > r.live || stamp >= r.since
}

// maxSkipped is how many publishes a twin can have missed that are older than its mark: those that were on their way when it went.
const maxSkipped = 1 << 12

// startDelivery has publishes sent to a twin, and what it has missed, as far as it looks back.
// Whatever was published after the stamp heldSince is sent too; notHeld is no such stamp.
func (m *Mesh) startDelivery(s *session, lookBack float64, heldSince int64) {
	far := 0.0
	if m.retained != nil && s.named && s.nativeID.Load() == 0 && lookBack > 0 {
		far = min(lookBack, m.maxLookBack(s))
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if (far > 0 || heldSince != notHeld) && s.replay == nil && s.conn != nil {
		r := &replay{after: s.position, skipped: s.skipped, began: now.UnixNano(), live: min(m.retained.DeliveredUpTo(), heldSince)}
		r.since = min(r.began-int64(min(far, float64(r.began))), heldSince)
		s.skipped = nil
		s.startReplay(r)
	}
	s.reactive = true
	s.pump(now)
}

// replayToRouter has a router be sent what one behind it, or itself, has missed since a time. It knows by its own log what it has had.
// The replay is returned busy: it sends nothing until the caller clears that.
func (s *session) replayToRouter(since int64, origin uint64) *replay {
	r := &replay{busy: true, since: since, live: s.m.retained.DeliveredUpTo(), origins: map[uint64]bool{origin: true}}
	s.mu.Lock()
	if old := s.replay; old != nil {
		if r.live = min(r.live, old.live); old.origins != nil {
			r.since = min(r.since, old.since)
		}
		maps.Copy(r.origins, old.origins)
	}
	if s.conn != nil {
		s.startReplay(r)
	}
	s.mu.Unlock()
	return r
}

// dropReplayable has what waits for a router that has gone, and is kept since a time, be sent from there when it is back.
func (s *session) dropReplayable(since int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != nil {
		return
	}
	for _, p := range s.out.removeRetained(since) {
		if p.isPersisted() {
			s.logRecord(recordAcked, p.id.Bytes())
		}
	}
	s.updateMeter()
	s.commitLog()
}

// startReplay has a twin catch up. Called under the lock.
func (s *session) startReplay(r *replay) {
	from := max(r.after, r.since-1)
	if r.origins != nil {
		from = min(from, r.live)
	}
	if len(r.skipped) > 0 {
		from = min(from, slices.Min(r.skipped)-1)
	}
	s.m.retained.Seek(&r.cursor, from)
	s.replay, s.needsClock = r, true
}

// switchToReplay has a component that takes less than it is sent get the rest when it does; false where it cannot. Called under the lock.
func (s *session) switchToReplay() bool {
	if s.m.retained == nil || !s.named || !s.reactive || s.isRouter.Load() && s.nativeID.Load() == 0 {
		return false
	}
	if s.replay == nil {
		s.startReplay(&replay{after: s.position, live: s.position})
		s.m.count.behind.Add(1)
	}
	return true
}

// shouldSendLive tells whether a publish goes out now: not where the twin is away, or gets it of what is kept. Called under the lock.
func (s *session) shouldSendLive(stamp int64, wanted bool) bool {
	switch {
	case !s.reactive:
		s.markSkipped(stamp)
		s.noteWithheld()
		return false
	case stamp == 0:
		return true
	case stamp <= s.replayedUpTo:
		return wanted // who waits for its outcome gets it twice rather than not
	case s.replay != nil:
		return stamp <= s.replay.after
	}
	return true
}

// markSkipped notes a publish that a twin does not get. Most are newer than its mark, which says so. Called under the lock.
func (s *session) markSkipped(stamp int64) {
	if !s.named || stamp == 0 || stamp > s.position || stamp <= s.replayedUpTo || slices.Contains(s.skipped, stamp) {
		return
	}
	if len(s.skipped) == maxSkipped {
		s.position = min(s.position, stamp-1)
		return
	}
	s.skipped = append(s.skipped, stamp)
	s.logRecord(recordSkipped, appendStamp(nil, stamp))
}

// advancePosition notes that a twin was sent a publish. Called under the lock.
func (s *session) advancePosition(stamp int64) { s.position = max(s.position, stamp) }

// logPosition has the mark kept. Called under the lock.
func (s *session) logPosition() {
	if s.position != s.loggedPosition {
		s.loggedPosition = s.position
		var scratch [8]byte
		s.logRecord(recordPosition, appendStamp(scratch[:0], s.position))
	}
}

// catchUp sends what a twin has missed, as much as there is room for. What is left the clock sees to, and acks.
func (s *session) catchUp() {
	s.mu.Lock()
	r := s.replay
	if r == nil || r.busy {
		s.mu.Unlock()
		return
	}
	r.busy = true
	over := false
	for s.replay == r && s.hasReplayCapacity() && s.m.ctx.Err() == nil {
		s.mu.Unlock()
		lines, _ := s.m.retained.Read(&r.cursor)
		s.mu.Lock()
		if s.replay == r {
			s.replayRecords(r, lines)
			over = s.replay == nil
		}
		s.mu.Unlock()
		s.flush(nil)
		s.mu.Lock()
	}
	r.busy = false
	if cap(r.scratch) > memory.Light { // the twin may take nothing more for long
		r.scratch = nil
		r.cursor.Release()
	}
	s.needsClock = s.replay != nil
	s.mu.Unlock()
	s.flush(nil)
	if over && r.origins != nil {
		s.m.native.caughtUp(s, r.origins)
	}
}

// hasReplayCapacity tells whether a twin can be sent what it has missed: half of what may wait is left for what comes otherwise. Called under the lock.
func (s *session) hasReplayCapacity() bool {
	if s.conn == nil || len(s.out.waiting) > s.m.opts.HardCount/2 || s.out.bytes > s.m.opts.HardQueue/2 || !s.fits(0) {
		return false
	}
	s.conn.transport.Lock()
	defer s.conn.transport.Unlock()
	return s.conn.transport.Pending() <= s.m.opts.HardQueue/2
}

// replayRecords sends lines, or ends the replay where there are none and there is nothing new. Called under the lock.
func (s *session) replayRecords(r *replay, lines []byte) {
	if len(lines) == 0 { // no publish is missed between this and the next: each has its stamp before it is here
		var last int64
		if lines, last = s.m.retained.Read(&r.cursor); len(lines) == 0 {
			s.replay, s.replayedUpTo = nil, last
			return
		}
	}
	used := 0
	for line := range bytes.Lines(lines) {
		if used > 0 && !s.hasReplayCapacity() {
			break
		}
		used += len(line)
		if stamp, ok := retain.StampOf(line); ok && r.wants(stamp) {
			s.replayRecord(r, line)
		}
	}
	r.cursor.Unread(len(lines) - used)
	s.trimScratch()
	s.logPosition()
	s.commitLog()
}

// replayRecord sends what a line has, where the twin is to get it. Called under the lock.
func (s *session) replayRecord(r *replay, line []byte) {
	var f wire.Frame
	stamp, from, frame, err := retain.ParseRecord(line, r.scratch, &f)
	if r.scratch = frame; err != nil || from == s.name || from != "" && (s.m.opts.Server || wire.TenantOf(from) != s.tenant) { // as reaches says
		return
	}
	topic := string(f.Name)
	if s.m.hasPrivateTopics.Load() && !s.m.mayReceive(s, topic) {
		return
	}
	native := s.nativeID.Load() != 0
	if native && from == "" && stamp <= r.live {
		return // of AMQP, which has its own way there
	}
	now := time.Time{}
	for _, k := range s.replayKeys(r, topic, stamp) {
		sub, e := &subscription{s, k}, envelope{id: f.ID.Bytes(), hasID: f.HasID, flags: f.Flags, data: f.Data}
		head := wire.Frame{Type: wire.Publish}
		if native {
			head = s.nativeHeader(r, line, &f)
		} else {
			sub.setHeader(&head, nil, &e, nil, false)
		}
		s.sendPublish(sub, &head, &e, nil, stamp, &now)
		s.advancePosition(stamp)
		s.m.count.replayed.Add(1)
	}
}

// nativeHeader is the head of a publish that a router is sent again.
func (s *session) nativeHeader(r *replay, line []byte, f *wire.Frame) wire.Frame {
	head := wire.Frame{Type: wire.Publish, HasID: true, Flags: cmp.Or(f.Flags, wire.FlagSlot)}
	head.ID, _ = s.m.retained.IDOf(line)
	if r.origins != nil {
		head.Flags |= wire.FlagReplayed
	}
	return head
}

// replayKeys gives the lanes by which a twin gets what was published on a topic at a time.
func (s *session) replayKeys(r *replay, topic string, stamp int64) (keys []subscriptionKey) {
	var scratch [4]routetable.Group
	name := "topic:" + topic
	for _, g := range s.m.table.Snapshot().LookupInto(scratch[:0], name, nil) {
		for i := range g.Matches {
			hop, route := g.Matches[i].Hop, g.Matches[i].Route
			if hop == nil || hop.Scheme != "peer" || hop.Name != s.name || stamp <= r.live && !r.covers(route, stamp) {
				continue
			}
			if k := subscriptionKeyOf(route.Pattern, name, isLearned(route.Origin)); !slices.Contains(keys, k) {
				keys = append(keys, k)
			}
		}
	}
	return keys
}

// covers tells whether a row has its twin get what was published at a time: as far as a subscription looks back, or since a router was away.
func (r *replay) covers(route *routetable.Route, stamp int64) bool {
	if r.origins == nil {
		return lookBackOf(route) > float64(r.began-stamp)
	}
	mark, ok := linkstate.ParseID(route.Origin[strings.LastIndexByte(route.Origin, '/')+1:])
	return ok && r.origins[mark]
}

// lookBackOf is how far back a subscription looks, in nanoseconds.
func lookBackOf(r *routetable.Route) float64 {
	text, ok := strings.CutPrefix(r.Note, notePrefix)
	if !ok || !strings.HasPrefix(r.Origin, "peer:") {
		return 0
	}
	far, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(far) {
		return 0
	}
	return far
}

// maxLookBack is how far back a twin looks on any topic.
func (m *Mesh) maxLookBack(s *session) (far float64) {
	for _, r := range m.table.Snapshot().OfOrigin(originOf(s.name)) {
		far = max(far, lookBackOf(r))
	}
	return far
}
