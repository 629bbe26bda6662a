package dataplane

import "time"

// Senders can invent targets, so queues, links and connections must go away when they are no longer
// used. At each tick the node's clock applies these rules to a peer:
//
//	a queue without traffic for Options.IdleLink  is retired, and its link is detached
//	a connection without traffic for idlePeer     is closed; one that returns replies, after pathLife
//	a peer without queues and without connection  is removed
//
// A plan may still point to a retired queue, and its next copy brings the queue back: see
// peer.reinstate. But nothing would end the drain of a retired queue, or the outage of a removed peer, and the copies
// that wait at a standby would never return. So a queue stays while it is drained, and a peer while it is unreachable.
// The node forgets a hop's failure with the hop's last route.

// idlePeer is how long a connection to a peer is kept without traffic.
const idlePeer = 5 * time.Minute

// tick retries refused links, retires idle queues, detects blocked links, closes an idle
// connection, and removes the peer once it is unused.
func (p *peer) tick(at int64) {
	p.mu.Lock()
	queues := p.allQueues()
	p.tickQueues(queues, at)
	isHop := p.isHop() // Neighbours and members stay until they leave.
	var blocked []*sendQueue
	if isHop {
		p.checkSilence(at)
		blocked = p.checkBlocked(queues, at)
		p.checkIllNode(at)
	}
	c := p.conn
	isLeaving := p.leaving != 0
	isIdle := isHop && !p.isHub() && at-p.lastUse > int64(p.idleLimit())
	if c != nil {
		p.attachReplyLink(at)
		c.release()
	} else {
		if isHop && !p.running {
			p.followAddresses()
			if !p.isUnreachable() {
				p.removeIfUnused()
			}
		}
		p.mu.Unlock()
	}
	for _, q := range blocked {
		q.failOver(hopIsInterrupted)
	}
	if isLeaving {
		p.leave(at)
	} else if isIdle && c != nil {
		c.transport.Close(nil)
	}
}

// idleLimit returns how long the connection is kept without traffic. The return routes at another
// router end with it, so it must last as long as they do. The caller holds the lock.
func (p *peer) idleLimit() time.Duration {
	if p.replies.link != nil {
		return pathLife
	}
	return idlePeer
}

// maxQueueWeight is the total weight of a peer's queues above which idle ones are retired early. A
// route with a capture lets senders choose any number of targets.
const maxQueueWeight = 32 << 10

// weight returns 1, plus 1 for every 256 bytes of the target.
func (q *sendQueue) weight() int { return 1 + len(q.target)/256 }

// excessOf returns the total weight of idle queues to retire early. All idle queues are retired if
// copies wait because the peer allows no more links.
func excessOf(queues []*sendQueue) int {
	weight := 0
	kept := maxQueueWeight
	for _, q := range queues {
		weight += q.weight()
		if q.attachment.problem == tooManyLinks && q.link == nil && q.Busy() > 0 {
			kept = 0
		}
	}
	return weight - kept
}

// tickQueues attaches busy queues and retires idle ones. The caller holds the lock.
func (p *peer) tickQueues(queues []*sendQueue, at int64) {
	used := false
	excess := excessOf(queues)
	for _, q := range queues {
		q.isAbandoned = q.isAbandoned && !q.used
		if q.Busy() > 0 {
			q.attach()
		}
		switch {
		// A merged shard is retired with the shard that it joined.
		case q.merged != nil || q.retired:
		case q.used || q.Busy() > 0:
			q.used = false
			q.usedAt = at
			used = true
		case q.usedAt > 0 && (excess > 0 || q.isAbandoned || (at-q.usedAt > int64(q.idleLimit()) && !q.isDrained())):
			excess -= q.weight()
			p.retire(q)
		case q.usedAt == 0:
			q.usedAt = at
		}
	}
	if used && p.conn != nil {
		p.lastUse = at
	}
}

// idleLimit returns how long the queue is kept without traffic. A queue whose link is held up gets
// no traffic. It is kept as long as an idle connection, since a new link would make copies wait
// again.
func (q *sendQueue) idleLimit() time.Duration {
	if q.facts.HeldUpSince != 0 {
		return max(q.node.options.IdleLink, idlePeer)
	}
	return q.node.options.IdleLink
}
