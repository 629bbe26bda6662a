package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// A member that has just started, or has woken from a pause, does not know the other members'
// receivers. It has joined once it knows the receivers of each member, or has given up on that
// member. Until then it does not accept a message on the grounds that the message has no receiver.
//
// For example, a gets the list a, b, c. It learns b's receivers at once, but c is silent:
//
//	0 s          all messages wait
//	2 s          messages that have a receiver are routed; the others still wait
//	ForgetAfter  a gives up on c, and has joined
//
// If c's port refuses the connection, a gives up at once. member_hold.go applies this to each message.
// A message that is routed before c has answered causes a gap: c's receivers may have missed it.
//
// The other direction matters to a's own receivers, which miss what a member accepts before it has
// asked for them. That can take long if the member's DNS still has a's old address. No message waits
// for it, but the exported Joined, which is therefore stricter than hasJoined, tells the host to send
// no clients yet.

const (
	// maxJoinWait is how long a member that has not joined holds all messages, even those that have
	// a receiver. Routing a message would cause a gap, and joining usually takes milliseconds. The
	// wait is short because a member that starts alone must still route by its table.
	maxJoinWait = 2 * time.Second

	// maxListWait is how long messages for this router's own receivers are held while the router
	// has no list of members. A new member needs some seconds to get the list.
	maxListWait = 10 * time.Second

	// shortestPause is the shortest time without a heartbeat that counts as a pause. The other
	// members close a silent connection a little later.
	shortestPause = 2*memberIdleTimeout - heartbeatEvery

	heartbeatEvery = time.Second
)

// joining tracks the node's progress in joining the cluster. cluster.mu guards it, and only this file
// changes it.
type joining struct {
	list      listing
	beatAt    int64 // the latest heartbeat; 0 outside a cluster
	holdUntil int64 // until when all messages wait

	// reachUntil is the time until which a starting node waits for the others to reach it. It
	// becomes 0 once they have, so that a later restart of another member does not count.
	reachUntil int64
}

// AwaitMembers makes the node behave as a member that has not joined, until [Node.SetMembers] gives
// it a list that is not empty. It is for a node that has to listen before it knows the members. If
// the node gets no list at all, it gives up after [Options.ForgetAfter].
//
// After this call, an empty list means that the cluster does not include this router. Once it is
// sure of that, the router returns messages to their senders, and closes the connections of its
// senders and receivers. It still routes replies.
func (n *Node) AwaitMembers() {
	x := &n.cluster
	x.mu.Lock()
	defer x.mu.Unlock()
	x.begin()
	if x.list.state != onList {
		x.list.await(now(), x.beginJoining(now()))
		x.updateFastPath()
	}
}

// begin makes the node a member, unless it already is. The caller holds x.mu.
func (x *cluster) begin() {
	if x.members != nil {
		return
	}
	x.beatAt = now()
	x.storeWanted = make(chan struct{}, 1)
	x.writeValue = x.node.table.WriteValue
	x.members = map[string]*member{}
	x.remote = map[string]*remoteInterest{}
	x.absent = map[string]*absence{}
	x.met = map[string]meetings{}
	x.readMissed()
	x.node.start(x.beat)
	x.node.start(x.keepStored)
}

// noteList records a new list of members, and begins to join if that has put the router on the list.
// It returns until when the list's new members are awaited, which is 0 if they are not. The caller
// holds x.mu.
func (x *cluster) noteList(m *membership) (awaitedUntil int64) {
	switch {
	case m.isEmpty:
		x.list.noteEmpty(now())
	case x.list.state != onList:
		x.list.noteListed(now())
		awaitedUntil = x.beginJoining(now())
		x.reachUntil = awaitedUntil
	}
	return awaitedUntil
}

// holdsAll reports whether a node that has not joined holds even the messages that have a receiver.
// The caller holds x.mu.
func (x *cluster) holdsAll(at int64, isForOwnReceiver bool) bool {
	expectsList := x.list.state != onList && at < x.list.awaitedAt+int64(maxListWait)
	return at < x.holdUntil || (isForOwnReceiver && expectsList)
}

// beginJoining starts holding all messages, and returns the time at which the node gives up
// waiting. The caller holds x.mu.
func (x *cluster) beginJoining(at int64) (until int64) {
	x.holdUntil = at + int64(maxJoinWait)
	return at + int64(max(x.node.options.ForgetAfter, maxJoinWait))
}

// Joined reports whether the node knows the receivers of each other member, or has given up on that member.
// After its start, each connected member must also have asked for the node's own receivers. The node
// waits for that for at most [Options.ForgetAfter].
//
// Joined is false while the cluster does not list the node, and true outside a cluster.
func (n *Node) Joined() bool {
	x := &n.cluster
	x.mu.Lock()
	defer x.mu.Unlock()
	at := now()
	x.noteReached(at)
	return x.hasJoined(at) && at >= x.reachUntil
}

// noteReached ends the wait of a node that has joined, if each connected member has asked for its
// receivers. The caller holds x.mu.
func (x *cluster) noteReached(at int64) {
	for name, m := range x.members {
		if m.connected && x.met[name].count == 0 {
			return
		}
	}
	if x.hasJoined(at) {
		x.reachUntil = 0
	}
}

// hasJoined reports whether the node is listed, and awaits neither a list nor a member. The caller
// holds x.mu.
func (x *cluster) hasJoined(at int64) bool {
	for _, m := range x.members {
		if at < m.awaitedUntil {
			return false
		}
	}
	return !x.list.isWaiting(at) && x.enrolmentAt(at) == listed
}

// beat records heartbeats, which show that the process is running. It has its own goroutine,
// because the node's clock may be busy.
func (x *cluster) beat() {
	for range wake.Every(x.node.ctx.Done(), heartbeatEvery) {
		x.mu.Lock()
		x.noteRunning(now())
		x.noteReached(now())
		x.updateFastPath()
		x.dismissIfRemoved()
		x.mu.Unlock()
	}
}

// noteRunning records a heartbeat, and makes the node join again if it was paused. The caller holds
// x.mu.
func (x *cluster) noteRunning(at int64) {
	if pause := time.Duration(at - x.beatAt); pause > shortestPause {
		x.node.log.Warn("this router was paused, and asks the other members for their receivers again", "pause", pause.Round(time.Second))
		for _, m := range x.members {
			if x.absent[m.name] == nil || m.connected {
				m.awaitedUntil = x.beginJoining(at)
				m.isStale = true
				wake.Signal(m.changed)
			}
		}
	}
	x.beatAt = at
}
