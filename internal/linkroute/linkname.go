package linkroute

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A far end normally has the name of the client's link. But one link can have two far ends at a
// broker, for example while it moves between two queues there, and a second attach with the same
// name would steal the first. So the second far end of the link "worker" is named "worker/17".
//
// A durable subscription is identified by its link's name. Its far end is never renamed, and waits
// until the name is free (farEnd.attach).

// isNameTaken reports whether the router's own doing would make an attach collide with another
// link. If the client itself uses a name in several sessions, the broker is to see that.
//
// Some brokers scope names to the container, so the session's other connections to the broker count
// too (AMQP 1.0 part 2, 2.6.1). A durable subscription must keep its name, so only its own
// connection is checked.
func (far *farEnd) isNameTaken(a *wire.Attach) bool {
	l := far.link
	if bs := l.session.far.Get(far.broker); bs != nil && l.isAnswered && bs.detaching.Get(a.Name) != nil {
		return true
	}
	for b, bs := range l.session.far.All {
		sharesNames := b == far.broker || (b.Key == far.broker.Key && !l.isDurable())
		if sharesNames && bs.engine.HasLink(a.Name, a.Role) {
			return true
		}
	}
	return l.isDurable() && far.broker.hasLeavingReceiver(a.Name)
}

// hasLeavingReceiver reports whether a receiver with the name is still attached, although its client
// has given it up. An attach in another session must not overtake its end.
func (b *broker) hasLeavingReceiver(name string) bool {
	if !b.conn.Engine.HasLink(name, wire.RoleReceiver) {
		return false
	}
	for far := range b.ends.All {
		hasName := !far.isSender && far.engine != nil && far.engine.Name() == name
		if hasName && (far.isDisowned() || far.link.isClosing()) {
			return true
		}
	}
	return false
}

// stemOf returns the prefix for an alternative link name. For a shared subscription, the part of
// the name before "|" is preserved.
func stemOf(a *wire.Attach) string {
	isShared := a.Role == wire.RoleReceiver && a.Source != nil && slices.Contains(a.Source.Capabilities, "shared")
	if isShared && !strings.Contains(a.Name, "|") {
		return a.Name + "|"
	}
	return a.Name
}

// freeName returns a link name that the broker has not seen. Reusing a name would steal the link
// that has it, and some brokers consider a name in use until they have answered its detach.
func (c *Client) freeName(b *broker, stem string, role wire.Role) string {
	for {
		if name := fmt.Sprintf("%s/%d", stem, c.nextSerial()); !b.conn.Engine.HasLink(name, role) {
			return name
		}
	}
}
