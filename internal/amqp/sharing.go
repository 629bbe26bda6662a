package amqp

import (
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A broker that offers SharedSubscriptions lets several links read one subscription, and deletes that with the last of
// them. The links have the capability "shared", and their names are equal up to "|". With "global" their container ids
// may differ. This is how JMS maps its shared subscriptions to AMQP. The expiry policy must be link-detach: with the
// default, Qpid Broker-J deletes the subscription with the session that has made it.
//
// So where a renewal changes connections, the router subscribes in this way, under a name that only one receiver has.
// The new link is attached before the old one ends. The subscription then keeps its backlog, and the messages that
// publishers have yet to commit. For the changeover it is a queue.
//
// If the new link cannot join it, the receiver stays where it is. These brokers let a connection outlive its token, so that
// loses nothing, while a second subscription would miss the late commits.

// ErrOtherMember says why a receiver cannot go on at a new connection.
var ErrOtherMember = errors.New("the new connection has reached another member of the broker's cluster, which does not have its subscription; " +
	"if the address is a queue, declare it by the capability queue")

// SharedSubscriptions is the capability of such a broker.
const SharedSubscriptions wire.Symbol = "SHARED-SUBS"

// Subscription identifies a subscription that a link can leave to the next. The zero value is none. Two links read the
// same one if their values are equal.
type Subscription struct {
	name, address string
	broker        string // its container id: another member of a broker's cluster has another backlog
	isNamed       bool   // the router has changed the attach
	isTopic       bool   // the source declares a topic; otherwise it may name a queue, where sharing changes nothing
}

// Exists reports whether s is not the zero value.
func (s Subscription) Exists() bool { return s.name != "" }

// IsPrivate reports whether no other receiver can get the messages.
func (s Subscription) IsPrivate() bool { return s.isNamed && s.isTopic }

// IsAt reports whether a link on a connection can join the subscription.
func (s Subscription) IsAt(c *Conn) bool {
	return s.broker == c.Engine.Remote().ContainerID
}

// Subscribe returns the Subscription of a receiver that is about to attach, and the name and the source for that
// attach. The link joins previous if it can.
func (c *Conn) Subscribe(name string, source *wire.Source, previous Subscription) (Subscription, string, *wire.Source) {
	isNeeded := previous.Exists() || c.WillBeReplaced()
	if !isNeeded || source == nil || !c.mayShare(source) {
		return Subscription{}, name, source
	}
	s := Subscription{address: source.Address, broker: c.Engine.Remote().ContainerID, isTopic: slices.Contains(source.Capabilities, "topic")}
	if slices.Contains(source.Capabilities, "shared") {
		if source.ExpiryPolicy != wire.ExpireLinkDetach {
			return Subscription{}, name, source
		}
		s.name, _, _ = strings.Cut(name, "|")
		return s, name, source
	}
	if s.name, s.isNamed = previous.name, true; s != previous {
		s.name = "fingerpost-" + rand.Text()
	}
	shared := *source
	shared.ExpiryPolicy = wire.ExpireLinkDetach
	shared.Capabilities = slices.Concat(source.Capabilities, []wire.Symbol{"shared", "global"})
	return s, s.name + "|" + rand.Text(), &shared
}

// mayShare reports whether the broker would give links with this source one backlog, which ends with the last of them.
// JMS defines that only for a declared topic. Artemis and Qpid Broker-J also look an undeclared address up.
func (c *Conn) mayShare(s *wire.Source) bool {
	isLookedUp := (c.isProduct("artemis") || c.isProduct("broker-j")) && s.DistributionMode != "copy"
	return slices.Contains(c.Engine.Remote().OfferedCapabilities, SharedSubscriptions) && !s.Dynamic && !outlastsLinks(s) && !NamesQueue(s) &&
		(slices.Contains(s.Capabilities, "topic") || isLookedUp)
}

// Conceal returns a broker's source without the capabilities that Subscribe has added.
func (s Subscription) Conceal(answer *wire.Source) *wire.Source {
	if !s.isNamed || answer == nil {
		return answer
	}
	plain := *answer
	plain.Capabilities = slices.DeleteFunc(slices.Clone(answer.Capabilities), func(c wire.Symbol) bool { return c == "shared" || c == "global" })
	return &plain
}
