package linkroute

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// ActiveMQ Classic and Solace announce one prefix for queues and one for topics, which JMS clients
// put before each name. Other brokers distinguish the two by a capability. A prefix that was
// announced to a client is therefore not part of the name. It determines the link's kind, which the
// router expresses to each broker in that broker's own way.

// kind is the capability that says what a node is, or empty if that is not known.
type kind wire.Symbol

const (
	queueKind kind = "queue"
	topicKind kind = "topic"
)

func kindIn(capabilities []wire.Symbol) kind {
	for _, c := range capabilities {
		if k := kind(c); k == queueKind || k == topicKind {
			return k
		}
	}
	return ""
}

// addKindOf sets the kind of an anonymous message's destinations from its JMS annotation, unless a
// prefix or the route already gives a kind. For a link without a kind, Artemis would create a
// topic, and messages meant for a queue would be discarded there.
func (ch choice) addKindOf(head []byte) {
	k := kindIn([]wire.Symbol{wire.Symbol(survey.ReadMessage(head, true).Kind)})
	for i := range ch.all {
		if d := &ch.all[i]; d.kind == "" && !d.isSelf() && kindOfRoute(d.route) == "" {
			d.kind = k
		}
	}
}

// prefixes holds the address prefixes that a broker announces. Either may be empty.
type prefixes struct{ queue, topic string }

func prefixesIn(open *wire.Open) prefixes {
	text := func(key string) string {
		value, _ := open.Properties.Get(key)
		if symbol, ok := value.(wire.Symbol); ok {
			return string(symbol)
		}
		s, _ := value.(string)
		return s
	}
	return prefixes{text("queue-prefix"), text("topic-prefix")}
}

// recordedPrefixes returns the prefixes that the client may have learned from a retired broker of
// its home. They are not announced, because a new client would put them into each reply-to, which
// no route translates.
func (c *Client) recordedPrefixes() prefixes {
	if guard.HomeHasPrefixes(c.view.Snapshot, c.home.name) {
		return prefixes{guard.QueuePrefix, guard.TopicPrefix}
	}
	return prefixes{}
}

func (p prefixes) of(k kind) string {
	switch k {
	case queueKind:
		return p.queue
	case topicKind:
		return p.topic
	}
	return ""
}

// cut returns an address without its prefix, and the kind that the prefix denotes.
func (p prefixes) cut(address string) (name string, _ kind) {
	name = address
	found := kind("")
	for _, k := range [...]kind{queueKind, topicKind} {
		rest, has := strings.CutPrefix(address, p.of(k))
		if has && rest != "" && len(rest) < len(name) { // One prefix may begin with the other.
			name = rest
			found = k
		}
	}
	return name, found
}

// Naming describes how one client's addresses are interpreted.
type Naming struct {
	Home string // the home of the client's listener, or empty
	told prefixes
}

// Naming returns how the client's addresses are interpreted.
func (c *Client) Naming() Naming { return Naming{c.home.name, c.told} }

// subjectFor returns the subject for looking up an address as the client wrote it.
func (n Naming) subjectFor(address string, isSender bool) subject {
	s := subject{address: address, isSender: isSender}
	s.name, s.kind = n.told.cut(address)
	return s
}

// isAtFirstHome reports whether the far end is at a home broker whose prefixes are the ones
// announced to the client. The client's own spelling of an address is then valid there.
func (far *farEnd) isAtFirstHome() bool {
	return far.isHome && far.broker != nil && far.broker.prefixes == far.link.client.told
}

// translate returns the client's attach as the far end's broker needs it.
func (far *farEnd) translate() *wire.Attach {
	l := far.link
	address := far.address
	capabilities := capabilitiesOf(l.asked)
	isOrdinary := address != "" && !far.isSelf() && !l.belongsToConnection() && l.client.temporary[address] == nil
	hasRouteCapabilities := far.route != nil && far.route.Capabilities != ""
	if len(capabilities) == 0 && hasRouteCapabilities && (l.isSender || isOrdinary) {
		for name := range strings.SplitSeq(far.route.Capabilities, ",") {
			capabilities = append(capabilities, wire.Symbol(name))
		}
	}
	switch {
	case !isOrdinary: // The address is passed as it is.
	case far.isAtFirstHome() && !l.isAnonymous() && far.broker.prefixes != prefixes{}:
		address = l.address // The client has spelled it for this broker.
	default:
		capabilities = withKind(capabilities, cmp.Or(kindOfParent(far.route), far.kind))
		if _, k := far.broker.prefixes.cut(address); k == "" && !strings.Contains(address, "://") {
			address = far.broker.prefixes.of(kindIn(capabilities)) + address
		}
	}
	a := withAddress(l.asked, l.isSender, address)
	far.remote = address
	if !slices.Equal(capabilities, capabilitiesOf(a)) {
		setCapabilities(a, capabilities)
	}
	return a
}

// kindOfParent returns the route's kind if the route leads to an Artemis ADDRESS::QUEUE name, and
// otherwise "". That is the kind of the ADDRESS part, and it overrides the client's. A client may
// call a topic's subscription a queue, and Artemis would then create a queue that receives nothing.
func kindOfParent(route *routetable.Route) kind {
	if route == nil || !strings.Contains(strings.TrimPrefix(route.Address, survey.WithoutPath(route.Address)), survey.Qualifier) {
		return ""
	}
	return kindOfRoute(route)
}

// withKind returns capabilities with k as the only kind. If k is empty, they are unchanged.
func withKind(capabilities []wire.Symbol, k kind) []wire.Symbol {
	if k == "" || kindIn(capabilities) == k {
		return capabilities
	}
	others := slices.DeleteFunc(slices.Clone(capabilities), func(c wire.Symbol) bool { return kindIn([]wire.Symbol{c}) != "" })
	return append(others, wire.Symbol(k))
}

// capabilitiesOf returns the capabilities of the broker-side terminus in a client's attach.
func capabilitiesOf(a *wire.Attach) []wire.Symbol {
	switch {
	case a.Role == wire.RoleSender && a.Target != nil:
		return a.Target.Capabilities
	case a.Role == wire.RoleReceiver && a.Source != nil:
		return a.Source.Capabilities
	}
	return nil
}

// setCapabilities replaces the broker-side terminus of an attach with a copy that has the given
// capabilities.
func setCapabilities(a *wire.Attach, capabilities []wire.Symbol) {
	switch {
	case a.Role == wire.RoleSender && a.Target != nil:
		a.Target = new(*a.Target)
		a.Target.Capabilities = capabilities
	case a.Role == wire.RoleReceiver && a.Source != nil:
		a.Source = new(*a.Source)
		a.Source.Capabilities = capabilities
	}
}

// withAddress returns a copy of an attach with address set in the broker's terminus. An empty
// address leaves the terminus unchanged.
func withAddress(a *wire.Attach, isSender bool, address string) *wire.Attach {
	copied := *a
	switch {
	case address == "":
	case isSender:
		copied.Target = new(*cmp.Or(a.Target, &wire.Target{}))
		copied.Target.Address = address
	default:
		copied.Source = new(*cmp.Or(a.Source, &wire.Source{}))
		copied.Source.Address = address
	}
	return &copied
}
