package dataplane

import (
	"container/list"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A client that follows Qpid Messenger writes reply-to amqp://<its container id>/<name>, and expects
// the replies over its own connection. The node attaches a sender with the name as target. The first
// request with that reply-to adds the route amqp://<container id>/<name> → link:N, for that name
// only.

// These bound the number of such routes.
const (
	maxContainerRoutesOfConn = 64
	maxContainerRoutes       = 10_000 // beyond this, no route is added until another is removed
)

// containerReplies holds the routes for a client's container id.
type containerReplies struct {
	session *engine.Session
	of      map[string]*list.Element // keyed by address
	recent  list.List                // *receiver values, most recently used first
}

// learnContainerRoute adds the route for a reply-to that names the client's own container. The caller
// holds the lock.
func (c *conn) learnContainerRoute(to []byte) {
	const scheme = "amqp://"
	if len(to) < len(scheme) || string(to[:len(scheme)]) != scheme {
		return
	}
	if c.replies.container != nil {
		if e := c.replies.container.of[string(to)]; e != nil {
			c.replies.container.recent.MoveToFront(e)
			return
		}
	}
	address := string(to)
	container, name, hasName := strings.Cut(address[len(scheme):], "/")
	if container != c.transport.Engine.Remote().ContainerID || !isPlainContainer(container) {
		return
	}
	if !allowsNameIn(c.account.Receive, address) {
		c.node.log.Warn("replies denied: the client has no permission to receive from its reply-to",
			"user", c.account.Name, "address", fmt.Sprintf("%.200s", address))
		return
	}
	if !c.node.replies.claimContainer(c, container) {
		return
	}
	if err := c.attachContainerLink(address, name, hasName); err != nil {
		c.node.log.Debug("failed to add a reply route", "address", address, "error", err)
	}
}

// isPlainContainer reports whether a container id cannot be mistaken for a host. Otherwise a client
// could get the messages for that host.
func isPlainContainer(id string) bool {
	return id != "" && len(id) <= 256 && !strings.ContainsAny(id, `.:@[]%*\`) && !strings.EqualFold(id, "localhost")
}

// attachContainerLink attaches a sender at the client and adds its route.
func (c *conn) attachContainerLink(address, name string, hasName bool) error {
	x := c.replies.container
	s := c.node.table.Snapshot()
	if pick.Conditional(s, address) || slices.ContainsFunc(s.LookupInto(nil, address, nil), func(g routetable.Group) bool { return !g.Fallback }) {
		return fmt.Errorf("the table has a route for it")
	}
	if x.recent.Len() >= maxContainerRoutesOfConn {
		oldest := x.recent.Back().Value.(*receiver)
		if !oldest.isAnswered {
			return fmt.Errorf("the client does not accept links")
		}
		oldest.link.Detach(nil)
	}
	if x.session == nil || x.session.Ended() {
		s, err := c.transport.Engine.Begin()
		if err != nil {
			return err
		}
		x.session = s
	}
	if c.node.replies.containerRoutes.Load() >= maxContainerRoutes {
		return fmt.Errorf("there are too many")
	}
	r := c.newReceiver(nil, address)
	r.isContainerReply = true
	l, err := x.session.Attach(engine.AttachOptions{
		Name: fmt.Sprintf("%s/%d", c.node.name, r.id), Role: engine.RoleSender,
		Source:     wire.SendersSource(name, hasName),
		Target:     &wire.Target{Address: name, HasAddress: hasName},
		SenderMode: engine.SenderMixed, ReceiverMode: engine.ReceiverFirst, Context: r,
	})
	if err != nil {
		return err
	}
	r.link = l
	c.links++
	c.node.replies.containerRoutes.Add(1)
	c.node.stats.count.by.links[linkReceiver].Add(1)
	x.of[address] = x.recent.PushFront(r)
	r.addRoute(r.subscription())
	return nil
}

// containerLinkEnded forgets a link that attachContainerLink made. The caller holds the lock.
func (c *conn) containerLinkEnded(r *receiver) {
	if e := c.replies.container.of[r.address]; e != nil && e.Value == any(r) {
		c.replies.container.recent.Remove(e)
		delete(c.replies.container.of, r.address)
	}
	c.node.replies.containerRoutes.Add(-1)
}

// claimContainer reports whether the connection holds a container id. The first connection to claim
// an id gets it. A second client's requests are still forwarded, with one warning, but the replies
// go to the first client.
func (x *replyRoutes) claimContainer(c *conn, container string) bool {
	x.mu.Lock()
	holder := x.containers[container]
	if holder == nil {
		x.containers[container] = c
	}
	x.mu.Unlock()
	switch {
	case holder == nil:
		c.replies.container = &containerReplies{of: map[string]*list.Element{}}
	case holder != c:
		if !c.replies.warned {
			c.node.log.Warn("duplicate container id: replies go to the client that connected first",
				"container", container, "from", c.caller.Remote)
		}
		c.replies.warned = true
	}
	return holder == nil || holder == c
}

// releaseContainer frees the container id of a closed connection. The caller holds the lock.
func (x *replyRoutes) releaseContainer(c *conn) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if id := c.transport.Engine.Remote().ContainerID; x.containers[id] == c {
		delete(x.containers, id)
	}
}
