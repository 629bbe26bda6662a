package dataplane

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// This file lists the senders whose address has never had a route, perhaps because it is mistyped.
// Package problem looks for the name that they may have meant.

// senderName identifies a connection to operators, also after it has ended.
type senderName struct {
	user string
	from net.Addr // nil for an inlet
}

// senderName does not allocate. The caller holds the lock.
func (c *conn) senderName() senderName {
	if c.transport == nil {
		return senderName{}
	}
	return senderName{c.userName(), c.transport.RemoteAddr()}
}

func (s senderName) String() string {
	switch {
	case s.from == nil:
		return ""
	case s.user == "":
		return s.from.String()
	}
	return fmt.Sprintf("%q at %s", s.user, s.from)
}

// UnroutedSenders returns those whose messages wait, and then those whose messages have failed.
func (o *routeObserver) UnroutedSenders() (all []admin.UnroutedSender) {
	for _, c := range o.node.connections() {
		if len(all) >= maxLost {
			break
		}
		all = c.appendUnroutedSenders(all)
	}
	t := &o.node.stats.lost
	t.mu.Lock()
	defer t.mu.Unlock()
	for e := t.recent.Front(); e != nil; e = e.Next() {
		if x := e.Value.(*lostEntry); x.Reason == reasonNotWired && !x.Accepted {
			all = append(all, admin.UnroutedSender{Address: x.Address, Sender: x.sender.String()})
		}
	}
	return all
}

func (c *conn) appendUnroutedSenders(all []admin.UnroutedSender) []admin.UnroutedSender {
	c.transport.Lock()
	defer c.transport.Mutex().Unlock()
	c.transport.Engine.Links(func(link *engine.Link) {
		l, ok := link.Context.(*inboundLink)
		if !ok {
			return
		}
		i := slices.IndexFunc(l.held.messages, func(h heldMessage) bool { return h.why == heldForRoute })
		if i < 0 {
			return
		}
		d := l.held.messages[i].delivery
		address := strings.Clone(l.addressOf(d)) // The address may be a view of the payload.
		if _, hadRoute := c.node.table.Snapshot().Emptied(address); !hadRoute {
			all = append(all, admin.UnroutedSender{Address: address, Sender: c.senderName().String(), Waited: time.Duration(now() - d.unroutedSince())})
		}
	})
	return all
}
