package mesh

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/base/memory"
)

// A subscriber that was offline or slow catches up from the retention log. While it does, new
// publishes reach it through the log too, so that each arrives once and in order. A replay begins
// in one of three ways:
//
//	startDelivery   a component becomes reactive, and asks to look back (Rembus's msg_from)
//	switchToReplay  a subscriber's queue is full
//	replayToRouter  a native peer that was unreachable can be reached again
//
// Suppose that alice was last sent the stamp 100, which is her position. She returns at 900, with a
// look-back of 500. Her replay has after = 100 and since = 400, so it sends the records from 400 on.
// Records after live, the last stamp that had been delivered at 900, are sent whatever the look-back.
// The replay reads while her queues are at most half full, and ends at the end of the log. Then she
// gets publishes directly again. replay_filter.go says which records are read, and replay_record.go
// which of those are for her.

// replay is a session's progress through the log. session.mu guards it, except that cursor belongs
// to the goroutine that is reading.
type replay struct {
	state   replayState
	cursor  retain.Cursor
	after   int64   // the session's position at the start; newer stamps are wanted
	skipped []int64 // lists older stamps that are wanted too
	began   int64   // the time from which subscriptions look back
	since   int64   // the oldest stamp wanted
	live    int64   // newer stamps count as live publishes, and need no look-back

	origins map[uint64]string // holds the node names of the routers whose outage is replayed; nil for a component
	routed  int64             // the last stamp before their routes returned; later messages used them
	scratch []byte            // holds one frame
}

type replayState uint8

const (
	replayIdle    replayState = iota // the next ack or tick reads on
	replayReading                    // a goroutine is in catchUp
	replayHeld                       // the routes of the routers that it serves are not written yet
)

func (r *replay) isIdle() bool { return r.state == replayIdle }

// isOfOutage reports whether the replay serves routers that were unreachable.
func (r *replay) isOfOutage() bool { return r.origins != nil }

func (r *replay) wants(stamp int64) bool {
	if stamp <= r.after && !slices.Contains(r.skipped, stamp) {
		return false
	}
	return stamp > r.live || stamp >= r.since
}

// startDelivery makes a session reactive, and replays what it missed within lookBack or after the
// stamp heldSince, which may be notHeld.
func (m *Mesh) startDelivery(s *session, lookBack float64, heldSince int64) {
	far := 0.0
	mayLookBack := m.retained != nil && s.named && !s.isNative()
	if mayLookBack && lookBack > 0 {
		far = min(lookBack, m.maxLookBack(s))
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	mayHaveMissed := far > 0 || heldSince != notHeld
	if mayHaveMissed && s.replay == nil && s.conn != nil {
		r := &replay{after: s.position, skipped: s.skipped, began: now.UnixNano(), live: min(m.retained.DeliveredUpTo(), heldSince)}
		r.since = min(r.began-int64(min(far, float64(r.began))), heldSince)
		s.skipped = nil
		s.startReplay(r)
	}
	if s.mayResume() && !s.reactive {
		s.saveResumePoint(min(m.retained.DeliveredUpTo(), heldSince))
	}
	s.reactive = true
	s.heldUntil = time.Time{}
	s.pump(now)
}

// replayToRouter starts to replay what the router with the id origin has missed. The replay goes
// through this neighbour, which drops duplicates by its own log. The returned replay sends
// nothing until releaseReplay. The caller holds nativePeers.mu.
func (s *session) replayToRouter(since int64, origin uint64) *replay {
	origins := map[uint64]string{origin: s.mesh.native.database.NodeName(origin)}
	r := &replay{state: replayHeld, since: since, live: s.mesh.retained.DeliveredUpTo(), origins: origins}
	s.mu.Lock()
	if old := s.replay; old != nil {
		r.live = min(r.live, old.live)
		if old.isOfOutage() {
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

// releaseReplay lets a held replay send. hadAMQP means that the neighbour has missed no AMQP message.
func (s *session) releaseReplay(r *replay, hadAMQP bool) {
	s.mu.Lock()
	r.state = replayIdle
	s.needsClock = true
	if !hadAMQP {
		r.routed = s.mesh.retained.LastStamp()
	}
	s.mu.Unlock()
	s.flush(nil)
}

// dropReplayable removes from an offline router's send queue the publishes that a replay from the
// stamp since will send.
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

// startReplay positions the cursor and schedules the replay. The caller holds s.mu.
func (s *session) startReplay(r *replay) {
	from := max(r.after, r.since-1)
	if r.isOfOutage() {
		from = min(from, r.live)
	}
	if len(r.skipped) > 0 {
		from = min(from, slices.Min(r.skipped)-1)
	}
	s.mesh.retained.Seek(&r.cursor, from)
	s.replay = r
	s.needsClock = true
	s.replayed.noteStart(r.after, s.mesh.retained.DeliveredUpTo())
}

// switchToReplay serves a slow subscriber from the log, if that is possible. The caller holds s.mu.
func (s *session) switchToReplay() bool {
	switch {
	case s.mesh.retained == nil || !s.named:
		return false // There is no log, or the session keeps no position in it.
	case !s.reactive:
		return false // Its replay begins when it becomes reactive.
	case s.isBroker():
		return false // Another kind of router gets no replays.
	}
	if s.replay == nil {
		s.startReplay(&replay{after: s.position, live: s.position})
		s.mesh.count.behind.Add(1)
	}
	return true
}

// catchUp replays while the session has capacity. Acks and the clock call it again.
func (s *session) catchUp() {
	s.mu.Lock()
	r := s.replay
	if r == nil || !r.isIdle() {
		s.mu.Unlock()
		return
	}
	r.state = replayReading
	over := false
	for s.replay == r && s.hasReplayCapacity() && s.mesh.ctx.Err() == nil {
		s.mu.Unlock()
		lines := s.mesh.retained.ReadWanted(&r.cursor, func() retain.Filter { return s.replayFilter(r) })
		s.mu.Lock()
		if s.replay == r {
			s.replayRecords(r, lines)
			over = s.replay == nil
		}
		s.mu.Unlock()
		s.flush(nil)
		s.mu.Lock()
	}
	r.state = replayIdle
	if cap(r.scratch) > memory.Light { // the peer may stall for a long time
		r.scratch = nil
		r.cursor.Release()
	}
	s.needsClock = s.replay != nil
	s.mu.Unlock()
	s.flush(nil)
	if over && r.isOfOutage() {
		s.mesh.native.caughtUp(s, r.origins)
	}
}

// hasReplayCapacity reports whether the queues are at most half full. The caller holds s.mu.
func (s *session) hasReplayCapacity() bool {
	if s.conn == nil || len(s.out.waiting) > s.mesh.opts.HardCount/2 || s.out.bytes > s.mesh.opts.HardQueue/2 || !s.fits(0) {
		return false
	}
	s.conn.transport.Lock()
	defer s.conn.transport.Unlock()
	return s.conn.transport.Pending() <= s.mesh.opts.HardQueue/2
}

// replayRecords sends records, or ends the replay at the end of the log. The caller holds s.mu.
func (s *session) replayRecords(r *replay, lines []byte) {
	if len(lines) == 0 { // read again under s.mu: a publish is appended before it is delivered
		var last int64
		lines, last = s.mesh.retained.Read(&r.cursor)
		if len(lines) == 0 {
			s.replay = nil
			s.replayed.upTo = last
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
