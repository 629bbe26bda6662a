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
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/internal/net/socket"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A component that becomes reactive is sent what it has missed from the retention log: publishes
// that are newer than its position and within the msg_from of both the reactive command and the
// subscription. Until it has caught up, new publishes reach it through the log too, so that each
// arrives once and in order. A component that reads too slowly is switched to the log as well.

// replay is a session's progress through the log. session.mu guards it, except that cursor belongs
// to the goroutine that set busy.
type replay struct {
	cursor  retain.Cursor
	after   int64   // the session's position at the start; newer stamps are wanted
	skipped []int64 // lists older stamps that are wanted too
	began   int64   // the time from which subscriptions look back
	since   int64   // the oldest stamp wanted
	live    int64   // newer stamps count as live publishes, and need no look-back
	busy    bool    // a goroutine is reading, or the replay is held

	origins map[uint64]string // holds the node names of the routers whose outage is replayed; nil for a component
	routed  int64             // the last stamp before their routes returned; later messages used them
	scratch []byte            // holds one frame
}

func (r *replay) wants(stamp int64) bool {
	if stamp <= r.after && !slices.Contains(r.skipped, stamp) {
		return false
	}
	return stamp > r.live || stamp >= r.since
}

// maxSkipped bounds the missed stamps below a position, which were in flight at a disconnection.
const maxSkipped = 1 << 12

// startDelivery makes a session reactive, and replays what it missed within lookBack or after the
// stamp heldSince, which may be notHeld.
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
	if s.mayResume() && !s.reactive {
		s.saveResumePoint(min(m.retained.DeliveredUpTo(), heldSince))
	}
	s.reactive = true
	s.heldUntil = time.Time{}
	s.pump(now)
}

// replayToRouter starts to replay what the router with the id origin has missed. The replay goes
// through this neighbour, which drops duplicates by its own log. The returned replay has busy set,
// and sends nothing until busy is cleared. The caller holds nativePeers.mu.
func (s *session) replayToRouter(since int64, origin uint64) *replay {
	origins := map[uint64]string{origin: s.mesh.native.database.NodeName(origin)}
	r := &replay{busy: true, since: since, live: s.mesh.retained.DeliveredUpTo(), origins: origins}
	s.mu.Lock()
	if old := s.replay; old != nil {
		r.live = min(r.live, old.live)
		if old.origins != nil {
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
	if r.origins != nil {
		from = min(from, r.live)
	}
	if len(r.skipped) > 0 {
		from = min(from, slices.Min(r.skipped)-1)
	}
	s.mesh.retained.Seek(&r.cursor, from)
	s.replay = r
	s.needsClock = true

	// Another publisher may have moved the position past a publish that has not reached the session
	// yet.
	delivered := s.mesh.retained.DeliveredUpTo()
	s.unreplayed = slices.DeleteFunc(s.unreplayed, func(x stampRange) bool { return x.upTo <= delivered })
	if x := (stampRange{max(delivered, s.replayedUpTo), r.after}); x.after < x.upTo {
		s.unreplayed = append(s.unreplayed, x)
	}
}

type stampRange struct{ after, upTo int64 }

// wasReplayed reports whether a finished replay has already read the stamp. The caller holds s.mu.
func (s *session) wasReplayed(stamp int64) bool {
	return stamp <= s.replayedUpTo && !slices.ContainsFunc(s.unreplayed, func(x stampRange) bool { return x.after < stamp && stamp <= x.upTo })
}

// switchToReplay serves a slow subscriber from the log, if that is possible. The caller holds s.mu.
func (s *session) switchToReplay() bool {
	if s.mesh.retained == nil || !s.named || !s.reactive || (s.isRouter.Load() && s.nativeID.Load() == 0) {
		return false
	}
	if s.replay == nil {
		s.startReplay(&replay{after: s.position, live: s.position})
		s.mesh.count.behind.Add(1)
	}
	return true
}

// shouldSendLive reports whether a publish is to be sent now. If not, the publish is left to a
// replay or dropped. wanted means that an AMQP sender awaits the outcome. The caller holds s.mu.
func (s *session) shouldSendLive(stamp int64, wanted bool) bool {
	switch {
	case !s.reactive:
		s.markSkipped(stamp)
		s.noteWithheld()
		return false
	case stamp == 0:
		return true
	case s.wasReplayed(stamp):
		return wanted // a sender that awaits the outcome prefers a duplicate to a loss
	case s.replay != nil:
		return stamp <= s.replay.after
	}
	return true
}

// markSkipped records that the session missed a publish whose stamp is not above its position, so
// that a replay still sends it. The caller holds s.mu.
func (s *session) markSkipped(stamp int64) {
	if !s.named || stamp == 0 || stamp > s.position || s.wasReplayed(stamp) || slices.Contains(s.skipped, stamp) {
		return
	}
	if len(s.skipped) == maxSkipped {
		s.position = min(s.position, stamp-1)
		return
	}
	s.skipped = append(s.skipped, stamp)
	s.logRecord(recordSkipped, appendStamp(nil, stamp))
}

func (s *session) advancePosition(stamp int64) { s.position = max(s.position, stamp) }

// rewindIfDead lets a replay send what was written to a dead connection, which the session is about
// to lose. If the send queue has held publishes back, the position stays, because a replay would
// repeat them. The caller holds s.mu.
func (s *session) rewindIfDead() {
	v := s.verdict()
	if s.conn == nil || v.State != silence.Dead {
		return
	}
	socket.DiscardOnClose(s.conn.socket.NetConn())
	if len(s.out.waiting) == 0 && s.nativeID.Load() == 0 {
		s.position = min(s.position, v.Since.UnixNano())
	}
}

// logPosition adds the position to the ack log if it has changed. The caller holds s.mu.
func (s *session) logPosition() {
	if s.position != s.loggedPosition {
		s.loggedPosition = s.position
		var scratch [8]byte
		s.logRecord(recordPosition, appendStamp(scratch[:0], s.position))
	}
}

// catchUp replays while the session has capacity. Acks and the clock call it again.
func (s *session) catchUp() {
	s.mu.Lock()
	r := s.replay
	if r == nil || r.busy {
		s.mu.Unlock()
		return
	}
	r.busy = true
	over := false
	for s.replay == r && s.hasReplayCapacity() && s.mesh.ctx.Err() == nil {
		s.mu.Unlock()
		lines, _ := s.mesh.retained.Read(&r.cursor)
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
	if cap(r.scratch) > memory.Light { // the peer may stall for a long time
		r.scratch = nil
		r.cursor.Release()
	}
	s.needsClock = s.replay != nil
	s.mu.Unlock()
	s.flush(nil)
	if over && r.origins != nil {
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
			s.replayedUpTo = last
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

// replayRecord sends one record if the session may and should get it. The caller holds s.mu.
func (s *session) replayRecord(r *replay, line []byte) {
	var f wire.Frame
	stamp, from, frame, err := retain.ParseRecord(line, r.scratch, &f)
	from, isForRouters := strings.CutSuffix(from, forRouters)
	r.scratch = frame
	if err != nil || (isForRouters && stamp > r.routed) || !s.mayBeReplayed(from) || s.isStandby() {
		return
	}
	topic := string(f.Name)
	if s.mesh.hasPrivateTopics.Load() && !s.mesh.mayReceive(s, topic) {
		return
	}
	native := s.nativeID.Load() != 0
	if native && from == "" && !isForRouters && s.hasByAMQP(r, stamp) {
		return
	}
	now := time.Time{}
	covered := func(route *routetable.Route) bool {
		if stamp < s.inCluster.subscribed[route.Pattern] {
			return false
		}
		return (stamp > r.live && !isForRouters) || r.covers(route, stamp, &s.mesh.native.interests)
	}
	for _, k := range s.replayKeys(topic, covered) {
		sub := &subscription{s, k}
		e := envelope{id: f.ID.Bytes(), hasID: f.HasID, flags: f.Flags, data: f.Data}
		e.sender = cmp.Or(from, foreignSender)
		head := wire.Frame{Type: wire.Publish}
		if native {
			head = s.nativeHeader(r, line, &f)
		} else {
			sub.setHeader(&head, nil, &e, nil, false)
		}
		s.sendPublish(sub, &head, &e, nil, stamp, &now)
		s.advancePosition(stamp)
		s.mesh.count.replayed.Add(1)
	}
}

// hasByAMQP reports whether a native peer needs no replay of a message from another protocol,
// because such messages are sent over AMQP. Only a cluster member gets a replay of such messages
// that it has missed, because it needs them for its retention log.
func (s *session) hasByAMQP(r *replay, stamp int64) bool {
	if s.isMember.Load() {
		return stamp > r.routed
	}
	return stamp <= r.live
}

// mayBeReplayed is like mayRelayTo, but takes a publisher's name from the log. The name is empty
// for another protocol.
func (s *session) mayBeReplayed(from string) bool {
	if from == "" || s.isMember.Load() {
		return true
	}
	return from != s.name && !s.mesh.opts.Server && wire.TenantOf(from) == s.tenant
}

// nativeHeader returns the flags and id of a publish that is replayed to a native peer.
func (s *session) nativeHeader(r *replay, line []byte, f *wire.Frame) wire.Frame {
	head := wire.Frame{Type: wire.Publish, HasID: true, Flags: cmp.Or(f.Flags, wire.FlagSlot)}
	head.ID, _ = s.mesh.retained.IDOf(line)
	// A member may already have the publishes of other members.
	if r.origins != nil || s.isMember.Load() {
		head.Flags |= wire.FlagReplayed
	}
	return head
}

// replayKeys returns the subscriptions through which a topic's publishes are replayed to the
// session. keep, unless nil, filters the routes. The log holds neither the properties of a publish
// nor the route that a group picked for it. Routes with a predicate are therefore left out, and
// send delivers their copies at once. In a "pick any" group, every route of the active tier is
// included.
func (s *session) replayKeys(topic string, keep func(*routetable.Route) bool) (keys []subscriptionKey) {
	if s.isMember.Load() {
		return []subscriptionKey{memberKey(topic)}
	}
	var scratch [4]routetable.Group
	var static pick.Static
	name := "topic:" + topic
	peers := pick.Resolver{WholeTier: true, Hop: func(m *routetable.Match) pick.Hop {
		if m.Hop.Scheme != "peer" {
			return pick.Hop{Status: pick.Missing}
		}
		return pick.Hop{Status: pick.Up}
	}}
	for _, g := range s.mesh.table.Snapshot().LookupInto(scratch[:0], name, static.Property) {
		g = static.Unconditional(g)
		for _, m := range peers.Choose(&g) {
			if m.Hop.Name != s.name || (keep != nil && !keep(m.Route)) {
				continue
			}
			if k := s.keyOf(m.Route, name); !slices.Contains(keys, k) {
				keys = append(keys, k)
			}
		}
	}
	return keys
}

// covers reports whether a route looks back to the stamp, or leads to a router being replayed to.
func (r *replay) covers(route *routetable.Route, stamp int64, wanted *interests) bool {
	if r.origins == nil {
		return lookBackOf(route) > float64(r.began-stamp)
	}
	id, ok := linkstate.ParseID(route.Origin[strings.LastIndexByte(route.Origin, '/')+1:])
	node, isReplayedTo := r.origins[id]
	return ok && isReplayedTo && stamp > wanted.since(node, route.Pattern)
}

// lookBackOf returns the msg_from of a subscription, in nanoseconds.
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

func (m *Mesh) maxLookBack(s *session) (far float64) {
	for _, r := range m.table.Snapshot().OfOrigin(originOf(s.name)) {
		far = max(far, lookBackOf(r))
	}
	return far
}
