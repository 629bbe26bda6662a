package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A copied disk gives two routers one node id. Each then takes the other's messages for its own, and a
// copy that only leads back is no failure: see loop_echo.go. Their processes differ, so a node can see
// that a hop has the id of the node itself, or of a message's sender, and is another router. A copy
// for that hop is sent, and fails if the hop rejects it as a loop. A node also sees two processes that
// both ask it for the replies of one id: see reply_successor.go.

// routerProcess identifies the other end of a connection, if that is a router. It never changes.
type routerProcess struct {
	nodeID, process string
	conn            *conn
	address, name   string
}

// sharesID reports whether another process has the same node id.
func (r *routerProcess) sharesID(nodeID, process string) bool {
	return r != nil && r.nodeID == nodeID && r.process != process
}

// identifyRouter records which router the other end is. The caller holds the lock.
func (c *conn) identifyRouter() {
	r := &routerProcess{c.peerID, processOf(c), c, c.transport.RemoteAddr().String(), c.container()}
	c.router.Store(r)
	if r.sharesID(c.node.id, c.node.cluster.process) {
		c.node.noteSameID(r, r)
	}
}

// namesake returns the router that shares its id with a dialled hop, or nil. That is the sender of the
// message, or else this node, for which the result is the hop.
func (d *delivery) namesake(p *peer) *routerProcess {
	n := d.conn.node
	hop := p.router.Load()
	if hop.sharesID(n.id, n.cluster.process) {
		return hop
	}
	if sender := d.conn.router.Load(); sender != nil && hop.sharesID(sender.nodeID, sender.process) {
		return sender
	}
	return nil
}

// noteSameID makes a shared id a problem until the connection of either router ends.
func (n *Node) noteSameID(r, namesake *routerProcess) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.conns[r.conn.id] != nil {
		n.namesakes[r.conn.id] = [2]*routerProcess{r, namesake}
	}
}

// SameIDs lists the routers that share a node id.
func (n *Node) SameIDs() (all []problem.Problem) {
	n.mu.Lock()
	defer n.mu.Unlock()
	listed := map[string]bool{}
	for _, pair := range n.namesakes {
		r, namesake := pair[0], pair[1]
		if n.conns[namesake.conn.id] == nil || listed[r.nodeID] {
			continue
		}
		listed[r.nodeID] = true
		p := problem.Problem{
			Severity: problem.SeverityError, Type: problem.TypePeer, Name: r.nodeID, State: "same-id", Client: r.address,
			Reason: "another router has this router's node id, so their messages to each other fail",
			Advice: "stop one of them, delete value.node in its state directory, and start it again",
		}
		if r != namesake {
			p.Reason = "two routers have this node id, so their messages to each other fail, and the second to connect may lose replies"
			p.AddDetail("the other connects from " + namesake.address)
		}
		all = append(all, p)
	}
	return all
}
