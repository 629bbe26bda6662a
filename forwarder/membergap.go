package forwarder

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A receiver of copies gets every accepted message, or is told of the gap. A gap arises when a member
// routes a message while it lacks another's routes. It remembers that, also across a restart. Once it has
// the routes again, it attaches a link to $gap there, and the other closes its receivers' connections.

// gapAddress is the source by which a member reports a gap. No message travels on that link.
const gapAddress = "$gap"

// earlierProperty marks the report of a gap that only an earlier process has made. It does not concern a
// member that no such process has met.
const earlierProperty = "fingerpost-earlier"

// missedValue names the value in the state directory that lists the members whose receivers have missed
// messages. It is a storedMissed as JSON.
const missedValue = "missed-members"

type storedMissed struct {
	Version int      `json:"version"` // 1
	Members []string `json:"members"` // their names
}

// gaps is what the node knows of the gaps that it has made, or may have suffered. cluster.mu guards it.
type gaps struct {
	hasRouted bool                 // this process has routed a message
	lacking   map[string]*lack     // the members whose routes the node lacks, by name
	observers map[string]*observer // the members that have asked for this node's receivers, by name
}

// lack describes a member whose routes the node lacks.
type lack struct {
	missed  bool // this process has routed a message without them
	earlier bool // an earlier process has
}

// observer is a member that has known this node's receivers.
type observer struct {
	nodeID   string
	meetings int // how often it has asked for them
}

// readMissed reads what earlier processes have left. The caller holds x.mu.
func (x *cluster) readMissed() {
	var stored storedMissed
	data, err := x.n.table.ReadValue(missedValue)
	if err == nil {
		if err = json.Unmarshal(data, &stored); err == nil && stored.Version != 1 {
			err = fmt.Errorf("it has the unknown version %d", stored.Version)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		x.n.log.Warn("the list of members whose receivers have missed messages cannot be read: all will be told of a gap", "error", err)
		x.hasRouted = true
	}
	x.lacking = map[string]*lack{}
	for _, name := range stored.Members {
		x.lacking[name] = &lack{earlier: true}
	}
}

// storeMissed writes the value that readMissed reads, if there is a state directory. The caller holds x.mu.
func (x *cluster) storeMissed() {
	missed := []string{}
	for name, l := range x.lacking {
		if l.missed || l.earlier {
			missed = append(missed, name)
		}
	}
	data, _ := json.Marshal(storedMissed{1, missed}) // Its types cannot fail.
	if err := x.n.table.WriteValue(missedValue, data); err != nil && !errors.Is(err, fs.ErrNotExist) {
		x.n.log.Error("the list of members whose receivers have missed messages cannot be written: after a restart they will not be told", "error", err)
	}
}

// noteLack records that the node lacks a member's routes from now on. The caller holds x.mu.
func (x *cluster) noteLack(name string) *lack {
	l := x.lacking[name]
	if l == nil {
		l = &lack{}
		x.lacking[name] = l
	}
	x.review()
	return l
}

// hasNotedRouting reports whether noteRouting would change nothing. The caller holds x.mu.
func (x *cluster) hasNotedRouting() bool {
	for _, l := range x.lacking {
		if !l.missed {
			return false
		}
	}
	return x.hasRouted
}

// noteRouting records that a message is about to be routed. The caller holds x.mu.
func (x *cluster) noteRouting() {
	if x.hasNotedRouting() {
		return
	}
	x.hasRouted = true
	for _, l := range x.lacking {
		l.missed = true
	}
	if len(x.lacking) > 0 {
		x.storeMissed()
	}
}

// endLack records that the node has the routes of a member. It returns false instead if that has
// yet to be told of a gap.
func (x *cluster) endLack(name string, isTold bool) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	l := x.lacking[name]
	if l == nil {
		return true
	}
	if !isTold && (l.missed || l.earlier) {
		return false
	}
	if delete(x.lacking, name); l.missed || l.earlier {
		x.storeMissed()
	}
	x.review()
	return true
}

// gapReport is the context of the link to $gap. It is signalled when the member has answered.
type gapReport chan struct{}

// reportGap tells the member if its receivers have missed messages, now that the node has their routes. It
// returns nil if they have not.
func (x *memberConn) reportGap() (told gapReport) {
	for _, c := range x.n.connections() { // A message that was looked up without the routes is noted after this.
		c.lock()
		c.release()
	}
	if x.n.cluster.endLack(x.name, x.process == "") { // A release without processes knows no $gap.
		return nil
	}
	told = make(gapReport, 1)
	x.n.cluster.mu.Lock()
	isEarlier := !x.n.cluster.lacking[x.name].missed
	x.n.cluster.mu.Unlock()
	x.conn.Do(func() {
		_, err := x.link.Session().Attach(engine.AttachOptions{
			Name: x.n.name + "/gap", Role: engine.RoleReceiver, Properties: wire.Map{{Key: wire.Symbol(earlierProperty), Value: isEarlier}},
			Source: &wire.Source{Address: gapAddress, HasAddress: true}, Target: &wire.Target{}, Context: told,
		})
		if err != nil { // The next connection reports it.
			x.conn.CloseLocked(&engine.ConnectionError{Condition: wire.CondResourceLimitExceeded, Text: "no link to report a gap: " + err.Error()})
		}
	})
	return told
}

// handleGapAttach takes a member's report. The caller holds the lock.
func (c *conn) handleGapAttach(l *engine.Link) *engine.LinkError {
	x, name := &c.n.cluster, c.member.name
	x.mu.Lock()
	wereKnown := x.observers[name] != nil && x.observers[name].meetings > 1
	x.mu.Unlock()
	if isEarlier, _ := l.Remote().Properties.Get(earlierProperty); wereKnown || isEarlier != true {
		c.n.tellGap(name, wereKnown)
	}
	l.Accept(l.Remote().Source, l.Remote().Target, 0, engine.AttachOptions{})
	return nil
}

// noteObserver records that a member asks for this node's receivers. If it cannot know whether it has made
// a gap, they are told of one. It cannot if it runs an older release, or replaces another router:
// what that has routed went with its state directory, and even an orderly end may not have been its last.
// The caller holds the lock.
func (c *conn) noteObserver() {
	x, name := &c.n.cluster, c.member.name
	x.mu.Lock()
	defer x.mu.Unlock()
	o := x.observers[name]
	if o == nil {
		o = &observer{}
		x.observers[name] = o
	} else if processOf(c) == "" || o.nodeID != c.peerID {
		c.n.tellGap(name, true)
	}
	*o = observer{nodeID: c.peerID, meetings: o.meetings + 1}
}

// meetingTakes is how long a new member's receivers may be unknown elsewhere without a gap. The
// promise begins when they are known, and members dial each other at least every 2 s.
const meetingTakes = 3 * time.Second

// tellGap has the connections of the receivers of copies closed. Those that the member has never known are
// spared if they are new.
func (n *Node) tellGap(member string, wereKnown bool) {
	at, conns := now(), map[*conn]bool{}
	x := &n.cluster.local
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, in := range x.byID {
		for _, r := range in.receivers {
			if c := r.receiver.c; in.getsCopies() && (wereKnown || at-c.since > int64(meetingTakes)) {
				conns[c] = true
			}
		}
	}
	if len(conns) == 0 {
		return
	}
	n.log.Warn("receivers may have missed messages that another member accepted: their connections are closed", "member", member, "connections", len(conns))
	n.runOnClock(func() {
		for c := range conns {
			c.c.Close(&engine.ConnectionError{
				Condition: wire.CondConnectionForced,
				Text:      fmt.Sprintf("fingerpost:gap: the member %s was out of reach, and may have accepted messages that this connection's receivers did not get", member),
			})
		}
	})
}

// getsCopies reports whether the promise covers the receivers of an interest.
func (in interest) getsCopies() bool { return in.Pick == routetable.PickAll && !in.Optional }
