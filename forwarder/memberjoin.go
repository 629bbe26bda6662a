package forwarder

import (
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
)

// A member that has just started, or has woken from a pause, does not know the other members'
// receivers. It has joined once it knows the receivers of each member, or has given up on that
// member. Until then it does not accept a message on the grounds that the message has no receiver.
//
// The other direction matters to its own receivers, which miss what a member accepts before it has
// asked for them. That can take long if the member's DNS still has this router's old address. No
// message waits for it, but Joined tells the host to send no clients yet.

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

// joining tracks the node's progress in joining the cluster. cluster.mu guards it.
type joining struct {
	beatAt    int64 // the latest heartbeat; 0 outside a cluster
	isListed  bool  // the latest list of members was not empty
	listedAt  int64 // when isListed became true
	listUntil int64 // until when the node waits for a list that is not empty
	holdUntil int64 // until when all messages wait
	awaitedAt int64 // when AwaitMembers was called, or 0
	removedAt int64 // when an empty list starts to mean removal: see memberleave.go

	// reachUntil is the time until which a starting node waits for the others to reach it. It
	// becomes 0 once they have, so that a later restart of another member does not count.
	reachUntil int64
}

// AwaitMembers makes the node behave as a member that has not joined, until [Node.SetMembers] gives
// it a list that is not empty. It is for a node that has to listen before it knows the members. If
// the node gets no list at all, it gives up after [Options.ForgetAfter].
//
// After this call, an empty list means that the cluster does not include this router. The router
// then accepts no messages, and closes the connections of its senders and receivers.
func (n *Node) AwaitMembers() {
	x := &n.cluster
	x.mu.Lock()
	defer x.mu.Unlock()
	x.begin()
	if !x.isListed {
		x.awaitedAt = now()
		x.listUntil = x.beginJoining(now())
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

func (x *cluster) hasJoined(at int64) bool {
	for _, m := range x.members {
		if at < m.awaitedUntil {
			return false
		}
	}
	return at >= x.listUntil && x.standingAt(at) == listed
}

// beat records heartbeats, which show that the process is running. It has its own goroutine,
// because the node's clock may be busy.
func (x *cluster) beat() {
	t := time.NewTicker(heartbeatEvery)
	defer t.Stop()
	for {
		select {
		case <-x.node.ctx.Done():
			return
		case <-t.C:
			x.mu.Lock()
			x.noteRunning(now())
			x.noteReached(now())
			x.updateFastPath()
			x.dismissIfRemoved()
			x.mu.Unlock()
		}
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
				signal(m.changed)
			}
		}
	}
	x.beatAt = at
}

// These values of fastPathUntil are not times.
const (
	notInCluster int64 = iota
	fastPathOff        // compares as a time that has long passed
)

// updateFastPath sets the time until which messages may skip holdForMembers, because it would not
// hold them. Each heartbeat extends that time, so the first message after a pause of the process
// finds it expired. The caller holds x.mu.
func (x *cluster) updateFastPath() {
	until := fastPathOff
	if x.hasJoined(now()) && x.hasNotedRouting() {
		until = x.beatAt + int64(shortestPause)
	}
	x.fastPathUntil.Store(until)
}

// hasFastPath reports whether a message may skip holdForMembers. Any goroutine may call it.
func (x *cluster) hasFastPath(c *conn) bool {
	until := x.fastPathUntil.Load()
	return until == notInCluster || c.clock() < until
}

// holdForMembers holds or ends a message that has to wait, and reports whether it did. A message
// waits until the node has joined, and until any gap that it causes is on disk. The caller holds
// the lock.
func (l *inboundLink) holdForMembers(d *delivery, p *plan) bool {
	n := l.conn.node
	at := now()
	x := &n.cluster
	isUnread := p.quiet || p.hasFallback || p.declined != 0 || (!p.hasReceiver() && l.needsNoReceiver(d))
	// A message that would become a dead letter causes no gap, and may wait for a route first.
	isLetter := !p.hasReceiver() && n.deadLetterName(p.deadLetter) != ""
	isShared := x.isShared(l.addressOf(d))
	mayHold := !d.isUnthrottled() && l.mayHold(d)

	x.mu.Lock()
	x.noteRunning(at)
	s := x.standingAt(at)
	isBarred := s != listed && !isReplyPattern(l.addressOf(d)) && !d.isUnthrottled()
	holdsAll := at < x.holdUntil || (p.hops.receiver && !x.isListed && at < x.awaitedAt+int64(maxListWait))
	waits := isShared && mayHold && !x.hasJoined(at) && (holdsAll || isUnread || isLetter)
	isUnstored := !isBarred && !waits && (isUnread || p.hasReceiver()) && !x.noteRouting()
	cannotStore := x.cannotStore
	x.updateFastPath()
	x.mu.Unlock()

	switch {
	case isBarred && s == removed:
		d.fail(cause.Returned, nil)
	case isBarred, isUnstored && cannotStore && !d.Settled:
		l.holdWithinTimeout(d, heldForMembers)
	case waits && holdsAll, isUnstored && !cannotStore && mayHold:
		l.hold(heldMessage{delivery: d, why: heldForMembers})
	case waits:
		l.holdWithinTimeout(d, heldForReceiver)
	case isUnstored && !d.Settled: // A source's stream cannot be held, so its connection has to wait.
		x.storeMissed() // This call sets isStored or cannotStore.
		return l.holdForMembers(d, p)
	default:
		return false
	}
	return true
}

// holdWithinTimeout holds a message, or returns it to its sender if it cannot wait any longer.
func (l *inboundLink) holdWithinTimeout(d *delivery, why holdReason) {
	if l.mayHold(d) && now()-d.receivedAt < int64(l.conn.node.options.DeliveryTimeout) {
		l.hold(heldMessage{delivery: d, why: why})
	} else {
		d.fail(cause.Returned, nil)
	}
}
