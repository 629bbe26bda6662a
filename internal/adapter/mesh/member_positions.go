package mesh

import (
	"maps"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// Each member stamps publishes independently, so a subscriber's position means nothing to other
// members. A member therefore sends the others a time, up to which the subscriber has acknowledged
// everything.
//
// A publish may be slow to reach the subscriber's member. Each member therefore also reports to
// every other member the time up to which it has forwarded all publishes to that member. The
// receiving member takes the earliest of these times. That time becomes a subscriber's replay start
// once the subscriber has acknowledged all publishes that its member held at the time of the
// report. No replay starts are sent until every member has reported its time.

const (
	positionsCommand = "fingerpost-positions"
	positionsEvery   = time.Second

	// replayMargin is how far before such a time a replay begins. It covers the difference of the
	// members' clocks.
	replayMargin = 5 * time.Second
)

// replayStart is the time from which a replay to a subscriber starts.
type replayStart struct {
	_       struct{} `cbor:",toarray"`
	Name    string
	Pattern string // the pattern of one subscription; empty for all
	Stamp   int64
}

// clusterPosition is what the members know of a subscriber. session.mu guards it.
type clusterPosition struct {
	acknowledged int64 // no member needs to replay up to this stamp
	// subscribed maps a pattern to the time when it was subscribed without a look-back, if that is
	// later than acknowledged.
	subscribed map[string]int64

	// Once the subscriber has acknowledged up to the stamp awaited, it has received all publishes
	// up to the time complete.
	awaited, complete int64
}

// SetMembers tells the mesh the node ids of the other members of its cluster.
func (m *Mesh) SetMembers(nodes []string) { m.memberNodes.Store(&nodes) }

func (m *Mesh) runPositions() {
	for range wake.Every(m.ctx.Done(), positionsEvery) {
		m.tellPositions()
	}
}

// tellPositions sends each member the time up to which this member has forwarded all publishes to
// it, and the replay starts of the local subscribers.
func (m *Mesh) tellPositions() {
	complete := m.receivedUpTo()
	now := time.Now().UnixNano()
	if delivered := m.retained.DeliveredUpTo(); delivered < m.retained.LastStamp() {
		now = delivered
	}
	var starts []replayStart
	for _, s := range m.allSessions() {
		if complete > 0 && s.named && !s.isRouter.Load() && s.connected.Load() && m.hasOwnRoutes(s.name) {
			starts = s.appendReplayStarts(starts, now, min(complete, now))
		}
	}
	perFrame := min(max(1, m.opts.MaxMessage/(4*wire.MaxName)), 1000)

	m.native.mu.Lock() // With this lock, every listed link has begun its replay.
	defer m.native.mu.Unlock()
	for _, x := range m.linkedMembers() {
		x.session.mu.Lock()
		passed := x.session.acknowledgedUpTo(now)
		x.session.mu.Unlock()
		x.session.sendPositions("passed", passed)
		for part := range slices.Chunk(starts, perFrame) {
			x.session.sendPositions("starts", part)
		}
	}
}

func (s *session) sendPositions(key string, value any) {
	data, _ := cbor.Marshal(map[string]any{"cmd": positionsCommand, key: value})
	s.send(nil, newAdminFrame(configTopic, data))
}

func (m *Mesh) hasOwnRoutes(name string) bool {
	return len(m.table.Snapshot().OfOrigin(originOf(name)+"c")) > 0
}

// receivedUpTo returns the time up to which this member has received the publishes of all other
// members, or 0 if that is unknown.
func (m *Mesh) receivedUpTo() int64 {
	nodes := m.memberNodes.Load()
	if nodes == nil {
		return 0
	}
	passed := map[string]int64{}
	for _, x := range m.linkedMembers() {
		if c := x.session.currentConn(); c != nil {
			passed[x.node] = c.member.passed.Load()
		}
	}
	upTo := time.Now().UnixNano()
	for _, node := range *nodes {
		upTo = min(upTo, passed[node])
	}
	return upTo
}

// acknowledgedUpTo returns the stamp, at most now, up to which the peer has acknowledged
// everything. It returns 0 if the stamp is not known. The caller holds s.mu.
func (s *session) acknowledgedUpTo(now int64) int64 {
	if !s.reactive || s.replay != nil || len(s.skipped) > 0 {
		return 0
	}
	for i := range s.out.waiting {
		if p := &s.out.waiting[i]; !p.isHandover {
			now = min(now, max(p.stamp-1, 0))
		}
	}
	return now
}

// appendReplayStarts appends the subscriber's replay starts, for the other members. The caller
// guarantees that at the stamp now, this member had all publishes up to the time complete.
func (s *session) appendReplayStarts(list []replayStart, now, complete int64) []replayStart {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := &s.inCluster
	upTo := s.acknowledgedUpTo(now)
	if upTo == now {
		x.awaited = now
		x.complete = complete
	}
	if upTo >= x.awaited {
		x.acknowledged = max(x.acknowledged, x.complete-int64(replayMargin))
		x.awaited = now
		x.complete = complete
	}
	if x.acknowledged == 0 {
		return list
	}
	x.forgetOldSubscriptions()
	for pattern, stamp := range x.subscribed {
		list = append(list, replayStart{Name: s.name, Pattern: pattern, Stamp: stamp})
	}
	return append(list, replayStart{Name: s.name, Stamp: x.acknowledged})
}

// handlePositions applies what another member's tellPositions has sent.
func (c *conn) handlePositions(_ *wire.Frame, cmd *command) (wire.Status, []byte) {
	if c.member == nil {
		return wire.StatusUnknownCommand, nil
	}
	if cmd.Passed > 0 {
		c.member.passed.Store(cmd.Passed)
	}
	for _, start := range cmd.Starts {
		if c.mesh.retained == nil || !c.mesh.hasOwnRoutes(start.Name) {
			continue
		}
		if s := c.mesh.loadSession(start.Name); s != nil && !s.placeholder.Load() {
			s.takeReplayStart(start)
		}
	}
	return wire.StatusOK, nil
}

func (s *session) takeReplayStart(start replayStart) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.conn != nil: // The subscriber is connected here, so the local state wins.
	case start.Pattern != "":
		s.inCluster.noteSubscription(start.Pattern, start.Stamp)
	default:
		s.inCluster.acknowledged = max(s.inCluster.acknowledged, start.Stamp)
		s.skipAcknowledged()
	}
}

// skipAcknowledged advances the position of a subscriber that is not connected here past what it
// has acknowledged elsewhere. The caller holds s.mu.
func (s *session) skipAcknowledged() {
	x := &s.inCluster
	if x.acknowledged == 0 {
		return
	}
	x.forgetOldSubscriptions()
	if stamp := min(x.acknowledged, s.mesh.retained.LastStamp()); stamp > s.position {
		s.position = stamp
		s.skipped = nil
		s.logPosition()
		s.commitLog()
	}
}

// forgetOldSubscriptions drops subscription times that are older than any replay.
func (x *clusterPosition) forgetOldSubscriptions() {
	maps.DeleteFunc(x.subscribed, func(_ string, stamp int64) bool { return stamp <= x.acknowledged })
}

func (x *clusterPosition) noteSubscription(pattern string, stamp int64) {
	if x.subscribed == nil {
		x.subscribed = map[string]int64{}
	}
	x.subscribed[pattern] = stamp
}

// noteSubscribe records the time of a new subscription without a look-back, before its route is written.
func (m *Mesh) noteSubscribe(s *session, r routetable.Route) {
	if !s.named || s.isRouter.Load() {
		return
	}
	isNew := !m.hasRoute(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if isNew && s.resume.point != 0 {
		s.saveResumePoint(m.retained.DeliveredUpTo())
	}
	if lookBackOf(&r) > 0 {
		delete(s.inCluster.subscribed, r.Pattern)
	} else if isNew && (m.opts.InCluster || s.resume.owed != 0) {
		s.inCluster.noteSubscription(r.Pattern, time.Now().UnixNano())
	}
}

func (s *session) noteUnsubscribe(r routetable.Route) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.inCluster.subscribed, r.Pattern)
}
