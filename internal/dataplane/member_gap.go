package dataplane

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// A receiver of copies (pick all) gets every accepted message, or is notified that it may have
// missed some. Such a loss is called a gap.
//
// A member causes a gap when it routes a message while it lacks another member's routes. It records
// that in its state directory first. Once it has the routes again, it attaches a link to $gap at
// the other member, which then closes the connections of its receivers of copies. Taps are not told, nor
// is a receiver that the others had not learned of.
//
// On a full disk the record cannot be written, but an empty file usually can. An empty file means
// "unknown", so after a restart the member reports a gap to all others. If even that write fails, a
// message that would cause a gap waits.
//
// The record is lost when a member is replaced or removed, so the others then assume a gap. Even an
// orderly shutdown proves nothing, since the member may have restarted where they could not reach
// it.

// gapAddress is the source by which a member reports a gap. No message travels on that link.
const gapAddress = "$gap"

// earlierProperty is true on that link if the gap was made before the reporting member last started.
const earlierProperty = "fingerpost-earlier"

// missedValue names the value in the state directory that lists the members whose receivers have missed
// messages. It is a storedMissed as JSON, or empty if any member may have.
const missedValue = "missed-members"

type storedMissed struct {
	Version int      `json:"version"` // 1
	Members []string `json:"members"` // their names
}

// gaps tracks the gaps that the node has caused, or may have suffered. cluster.mu guards it.
type gaps struct {
	hasRouted bool                // this process has routed a message
	absent    map[string]*absence // the members whose routes the node does not have, by name
	met       map[string]meetings // the members that have asked for this node's receivers, by name

	cannotStore bool // a gap is not yet persisted, and the latest write failed
}

// absence lasts from the loss of a member's routes until the node has them again and has reported the gap.
type absence struct {
	missed        bool // this process has routed a message meanwhile
	missedEarlier bool // an earlier process has routed a message meanwhile
	isStored      bool // the state directory lists the member, or has the empty file

	// arrivingUntil is 0 unless the member's routes are being added to the table. It is then the time
	// until which messages wait for the rest of them.
	arrivingUntil int64
}

func (a *absence) isGap() bool { return a.missed || a.missedEarlier }

// meetings records how often one member has asked for this node's receivers, and who asked last.
type meetings struct {
	count  int
	nodeID string // the node id of the router that made the latest request
	// key is the key of the router with nodeID. A restored backup may keep the node id, but not the
	// key.
	key string
}

// readMissed loads the gaps that earlier processes have recorded. The caller holds x.mu.
func (x *cluster) readMissed() {
	var stored storedMissed
	data, err := x.node.table.ReadValue(missedValue)
	if err == nil && len(data) == 0 {
		err = errors.New("it is empty, since the disk was full")
	} else if err == nil {
		if err = json.Unmarshal(data, &stored); err == nil && stored.Version != 1 {
			err = fmt.Errorf("it has the unknown version %d", stored.Version)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		x.node.log.Warn("failed to read the list of members whose receivers missed messages: a gap will be reported to all", "error", err)
		x.hasRouted = true
	}
	for _, name := range stored.Members {
		x.absent[name] = &absence{missedEarlier: true, isStored: true}
	}
}

// storeRetry is the pause before a failed write is retried.
const storeRetry = time.Second

// keepStored calls storeMissed when the list has changed, so that no connection waits for the disk.
func (x *cluster) keepStored() {
	var failure error
	for x.node.ctx.Err() == nil || len(x.storeWanted) > 0 {
		var retry <-chan time.Time
		if failure != nil {
			retry = time.After(storeRetry)
		}
		select {
		case <-x.storeWanted:
		case <-retry:
		case <-x.node.ctx.Done():
			continue
		}
		err := x.storeMissed()
		if err != nil && (failure == nil || err.Error() != failure.Error()) {
			x.node.log.Error("failed to persist the list of members whose receivers missed messages", "error", err)
		}
		failure = err
	}
}

// storeMissed writes the value that readMissed reads, if there is a state directory. Its error also
// states the consequence.
func (x *cluster) storeMissed() error {
	x.storeMu.Lock()
	defer x.storeMu.Unlock()
	x.mu.Lock()
	gapped := maps.Clone(x.absent)
	maps.DeleteFunc(gapped, func(_ string, a *absence) bool { return !a.isGap() })
	isStored := !slices.ContainsFunc(slices.Collect(maps.Values(gapped)), func(a *absence) bool { return !a.isStored })
	x.mu.Unlock()

	// Marshal cannot fail for these types.
	data, _ := json.Marshal(storedMissed{1, slices.Sorted(maps.Keys(gapped))})
	err := x.writeValue(missedValue, data)
	switch {
	case err == nil || errors.Is(err, fs.ErrNotExist):
		isStored = true
		err = nil
	case isStored || x.writeValue(missedValue, nil) == nil:
		isStored = true
		err = fmt.Errorf("%w: a restart now may report gaps that there were not", err)
	default:
		err = fmt.Errorf("%w: no message is accepted without those receivers", err)
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	for _, a := range gapped {
		a.isStored = a.isStored || isStored
	}
	x.cannotStore = !isStored
	if isStored {
		x.node.clock.scheduleRecheck()
	}
	return err
}

// beginAbsence records that the node does not have a member's routes. The caller holds x.mu.
func (x *cluster) beginAbsence(name string) *absence {
	if x.absent[name] == nil {
		x.absent[name] = &absence{}
	}
	x.updateFastPath()
	return x.absent[name]
}

// noteRoutesArriving records that a member's routes are about to enter the table. That change wakes the
// messages that have waited for them. If one were routed before reportGap has ended the absence, it
// would count as a gap, although no receiver has missed it.
func (x *cluster) noteRoutesArriving(name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if a := x.absent[name]; a != nil {
		a.arrivingUntil = now() + int64(maxJoinWait)
	}
}

// canAvoidGap reports whether a short wait would keep a message from being the first that a member's
// receivers miss. The caller holds x.mu.
func (x *cluster) canAvoidGap(at int64) bool {
	for _, a := range x.absent {
		if !a.missed && at < a.arrivingUntil {
			return true
		}
	}
	return false
}

// endAbsence records that the node has a member's routes, and no gap to report. The caller holds x.mu.
func (x *cluster) endAbsence(name string) {
	a := x.absent[name]
	delete(x.absent, name)
	if a != nil && a.isGap() {
		wake.Signal(x.storeWanted)
	}
	x.updateFastPath()
}

// hasNotedRouting reports whether every gap that routing a message would cause is already
// persisted. The caller holds x.mu.
func (x *cluster) hasNotedRouting() bool {
	for _, a := range x.absent {
		if !a.missed || !a.isStored {
			return false
		}
	}
	return x.hasRouted
}

// noteRouting records that a message is about to be routed. It reports whether the resulting gaps
// are already persisted. If not, the message has to wait for storeMissed. The caller holds x.mu.
func (x *cluster) noteRouting() (isStored bool) {
	x.hasRouted = true
	for _, a := range x.absent {
		a.missed = true
		if !a.isStored && !x.cannotStore { // Otherwise keepStored tries again by itself.
			wake.Signal(x.storeWanted)
		}
	}
	return x.hasNotedRouting()
}

// gapReport is the context of the link to $gap. It is signalled when the member has answered.
type gapReport chan struct{}

// reportGap notifies the member if its receivers have missed messages, now that the node has their
// routes again. It returns nil if they have not.
func (x *memberConn) reportGap() gapReport {
	x.node.awaitLookups() // A message may have been looked up before the routes arrived.
	x.node.cluster.mu.Lock()
	a := x.node.cluster.absent[x.name]
	if a == nil || !a.isGap() {
		x.node.cluster.endAbsence(x.name)
		x.node.cluster.mu.Unlock()
		return nil
	}
	told := make(gapReport, 1)
	isEarlier := !a.missed
	a.arrivingUntil = 0
	x.node.cluster.mu.Unlock()
	x.conn.Do(func() {
		_, err := x.link.Session().Attach(engine.AttachOptions{
			Name: x.node.name + "/gap", Role: engine.RoleReceiver, Properties: wire.Map{{Key: wire.Symbol(earlierProperty), Value: isEarlier}},
			Source: &wire.Source{Address: gapAddress, HasAddress: true}, Target: &wire.Target{}, Context: told,
		})
		if err != nil { // The next connection reports it.
			x.conn.CloseLocked(&engine.ConnectionError{
				Condition: wire.CondResourceLimitExceeded,
				Text:      "no link to report a gap: " + err.Error(),
			})
		}
	})
	return told
}

// The other members need a moment to learn of a router that has just started, and the guarantee
// begins after that. Its first clients are not notified of what they missed in that moment, so that
// a plain restart causes no gap.
const (
	meetingTakes = 3 * time.Second        // members dial each other at least every 2 s
	listingTakes = 500 * time.Millisecond // a router listens just before it reads its stored list of members
)

// handleGapAttach handles a member's report of a gap. The caller holds the lock.
func (c *conn) handleGapAttach(l *engine.Link) *engine.LinkError {
	x := &c.node.cluster
	name := c.member.name
	x.mu.Lock()
	defer x.mu.Unlock()
	switch isEarlier, _ := l.Remote().Properties.Get(earlierProperty); {
	case x.met[name].count > 1: // The member knew this node's receivers on an earlier connection.
		c.node.cluster.tellGap(name, now())
	// A gap from before the member's restart would concern only receivers that it knew then.
	case isEarlier != true:
		c.node.cluster.tellGap(name, max(now()-int64(meetingTakes), x.list.listedAt-int64(listingTakes)))
	}
	l.Accept(l.Remote().Source, l.Remote().Target, 0, engine.AttachOptions{})
	return nil
}

// noteMeeting records that a member asks for this node's receivers. If the member has asked before,
// it may have caused a gap since. If a router with another state directory has taken its name, that
// router cannot report the gap, so the node assumes one. The caller holds the lock.
func (c *conn) noteMeeting() {
	x := &c.node.cluster
	name := c.member.name
	x.mu.Lock()
	defer x.mu.Unlock()
	before := x.met[name]
	key := string(c.client.members.Others[name])
	if before.count > 0 && (before.nodeID != c.peerID || before.key != key) {
		c.node.cluster.tellGap(name, now())
	}
	x.met[name] = meetings{before.count + 1, c.peerID, key}
}

// assumeGapsOfFormer assumes a gap for each member that has left the list, since that member can no
// longer report one. The caller holds x.mu.
func (x *cluster) assumeGapsOfFormer(list *membership) {
	for name := range x.met {
		if list.Others[name] != nil {
			continue
		}
		delete(x.met, name)
		if x.enrolmentAt(now()) != removed { // A removed router gives its own reason.
			x.tellGap(name, now())
		}
	}
}

// tellGap closes the connections that have receivers of copies, and that opened no later than
// openBy.
func (x *cluster) tellGap(member string, openBy int64) {
	x.node.scheduleGap(x.originsOfCopies(openBy), "the member "+member)
}

// originsOfCopies returns the origins of the routes to receivers of copies, whose connections opened no
// later than openBy.
func (x *cluster) originsOfCopies(openBy int64) (origins []string) {
	x.local.with(func(s *interestSet) {
		for _, in := range s.Groups {
			for _, r := range in.Receivers {
				if in.GetsCopies() && (r.receiver == nil || r.receiver.conn.since <= openBy) {
					origins = append(origins, r.route.Origin)
				}
			}
		}
	})
	return origins
}
