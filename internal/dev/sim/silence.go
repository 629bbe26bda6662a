package sim

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	tcp "github.com/fingerpost/fingerpost/internal/net/socket"
)

// A silent peer is mute, unless its silence has the option "dead". A node may abandon a connection
// to either, which then counts as cut. Doing so without a long enough silence has no such excuse.

// These are the shortest silences after which the manual lets a node close a connection. A mute
// peer may have owed its heartbeat for 10 s already.
const (
	shortestDeath    = 6 * time.Second
	shortestMuteness = 10 * time.Second
)

// silentFor returns how long the connections that one actor dials to another have been silent, and
// for how much of that time a host has been dead. The caller holds the lock.
func (n *network) silentFor(from, to string) (silent, dead time.Duration) {
	now := n.now()
	for range n.silent { // One silence may overlap the next.
		for x := range n.silent {
			if !x.affects(from, to, x.isOneWay) {
				continue
			}
			if x.contains(now - silent) {
				silent = now - x.from
			}
			if x.isDead && n.silent[x] {
				dead = max(dead, now-x.from)
			}
		}
	}
	return silent, dead
}

func (s *socket) diallingEnd() *socket {
	if s.isNear {
		return s
	}
	return s.other
}

// TCPState reports an unanswered keep-alive for each second of a dead host.
func (s *socket) TCPState() tcp.TCPState {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	near := s.diallingEnd()
	_, dead := s.net.silentFor(near.owner, near.other.owner)
	return tcp.TCPState{Quiet: dead, Repeats: int(dead / time.Second)}
}

// SetLinger is how a node abandons a connection. A dead host never gets the bytes on their way.
func (s *socket) SetLinger(int) error {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	near := s.diallingEnd()
	silent, dead := s.net.silentFor(near.owner, near.other.owner)
	if dead > 0 {
		s.other.unread.Reset()
	}
	if dead >= shortestDeath || silent >= shortestMuteness {
		*s.fuse = 0
		now := s.net.now()
		s.net.abandoned = append(s.net.abandoned, linkBreak{between{near.owner, near.other.owner}, span{now, now}})
	}
	return nil
}

// hasAbandoned reports whether a node has abandoned a connection to another actor during a period.
func (n *network) hasAbandoned(x between, during span) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range n.abandoned {
		if b.between == x && b.overlaps(during) {
			return true
		}
	}
	return false
}

// expectAccepted checks that every message so far has been accepted. Only kept scenarios use it,
// since the model does not say when a standby has to take over.
func (w *world) expectAccepted(Step) {
	for _, m := range w.messages {
		for _, a := range m.attempts {
			if a.outcome != wire.Accepted {
				w.violate(oneOutcome, "expected", m, "is not accepted yet")
			}
		}
	}
}

// takeover silences a broker or a competing consumer that has work, and offers a replacement.
func (g *generator) takeover() {
	node := g.node()
	sender := name(&g.senders, "s")
	address := "to-" + sender
	route := func(broker string) {
		g.routes = append(g.routes, g.add("route", node, address, "amqp://"+broker+"/q1", "pick=first"))
	}
	var peers [2]string
	var offer func(string)
	if g.IntN(3) == 0 {
		peers = [2]string{name(&g.receivers, "r"), name(&g.receivers, "r")}
		offer = func(receiver string) { g.add("receiver", receiver, node, address, "share", g.appetite()) }
	} else {
		peers = [2]string{name(&g.brokers, "b"), name(&g.brokers, "b")}
		offer = func(broker string) {
			g.add("broker", broker, oneOf(g, "known", "known", ""), g.appetite())
			route(broker)
		}
	}
	offer(peers[0])
	isLate := g.IntN(2) == 0
	if !isLate {
		offer(peers[1])
	}
	g.add("sender", sender, node, "target="+address)
	g.add("send", sender, "n=2")
	g.add("wait 1s")
	g.add("silence", peers[0], oneOf(g, "dead", ""), oneOf(g, "for=7s", "for=22s", "for=40s"))
	g.add("send", sender, "n=4")
	g.add("wait 3s")
	if isLate {
		offer(peers[1])
		if g.IntN(2) == 0 {
			g.add("unroute", node, address, "amqp://"+peers[0]+"/q1")
		}
	}
	g.add("wait", oneOf(g, "4s", "18s"))
	g.add("send", sender, "n=4", g.maybe("settled"))
	g.add("wait", oneOf(g, "1ms", "20s"))
}
