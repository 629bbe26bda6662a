package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// sharing is the option "shares" of the step renew. Such a broker acts like Artemis: links to a topic that have the
// capability "shared" read one subscription if their names are equal up to "|". It ends with the last of them. Like Qpid
// Broker-J, it needs the expiry policy link-detach for that.
type sharing string

const (
	withAll     sharing = "all"
	withOneLink sharing = "one"    // the broker refuses a subscription's second link
	perMember   sharing = "member" // each connection reaches another member of a cluster, which has its own subscriptions
)

// keepsLinks reports whether a subscription has to stay on its first connection.
func (s sharing) keepsLinks() bool { return s == withOneLink || s == perMember }

func (s sharing) option() string {
	if s == "" {
		return ""
	}
	return "shares=" + string(s)
}

func (g *generator) sharing() sharing {
	return oneOf(g, "", "", "", withAll, withAll, oneOf(g, withOneLink, perMember))
}

// offer prepares a connection of the broker. Its container id names the member, which serial chooses.
func (s sharing) offer(config *engine.Config, broker string, serial int) {
	if s == "" {
		return
	}
	config.OfferedCapabilities = append(config.OfferedCapabilities, amqp.SharedSubscriptions)
	config.Properties = wire.Map{{Key: wire.Symbol("product"), Value: "apache-activemq-artemis"}}
	if s == perMember {
		config.ContainerID = fmt.Sprint(broker, "-", serial)
	}
}

// subscriptionOf names the subscription that a link shares, or returns "".
func (s sharing) subscriptionOf(a *wire.Attach, member string) string {
	if s == "" || a.Role != wire.RoleReceiver || a.Source == nil || !isTopic(a.Source.Address) {
		return ""
	}
	if !slices.Contains(a.Source.Capabilities, "shared") || a.Source.ExpiryPolicy != wire.ExpireLinkDetach {
		return ""
	}
	name, _, _ := strings.Cut(a.Name, "|")
	return member + "/" + name
}

// sharerOf returns the oldest link of a shared subscription, or nil.
func (b *broker) sharerOf(subscription string) *outlet {
	if i := slices.IndexFunc(b.outlets, func(o *outlet) bool { return o.shares == subscription }); i >= 0 && subscription != "" {
		return b.outlets[i]
	}
	return nil
}
