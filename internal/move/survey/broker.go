package survey

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Product is a broker product whose behaviour the router knows. It is empty for any other product.
type Product = product.Name

// The products.
const (
	Artemis  = product.Artemis
	Classic  = product.Classic
	RabbitMQ = product.RabbitMQ
)

// Features is what is known of a broker and of its hop before links go there.
type Features struct {
	Product Product `json:"product,omitempty"`
	Lacks   Uses    `json:"lacks"` // features that the broker certainly lacks

	HasOpen bool `json:"hasOpen,omitempty"` // the router has seen the broker's open, which Offers is read from
	Offers  Uses `json:"offers"`

	HasUser bool `json:"hasUser,omitempty"` // the hop has a login of its own
	// the virtual host configured for the hop
	VirtualHost      string `json:"virtualHost,omitempty"`
	KeepsVirtualHost bool   `json:"keepsVirtualHost,omitempty"` // the client's virtual host wins

	Server     string   `json:"server,omitempty"`     // the host and port that the hop dials
	Neighbours []string `json:"neighbours,omitempty"` // the other hops that dial Server

	// DownAddresses has the host and port of each address of the hop that does not answer.
	DownAddresses []string `json:"downAddresses,omitempty"`

	IsUnlisted    bool   `json:"unlisted,omitempty"`    // nothing was asked: see Node.IsNoted
	IsUnreachable bool   `json:"unreachable,omitempty"` // Warning says why
	Warning       string `json:"warning,omitempty"`     // a warning about the hop's settings
}

// FeaturesOfRabbitMQ returns what is known of RabbitMQ without its open frame. Brokers do not
// announce what they lack.
func FeaturesOfRabbitMQ() Features {
	return Features{Product: RabbitMQ, Lacks: Transactions | Selectors | Groups | Delays | SharedSubscriptions | Topics}
}

// ReadOpen returns the features that a broker's open shows.
func ReadOpen(open *wire.Open) (f Features) {
	f.Product = product.Of(open)
	switch f.Product {
	case RabbitMQ:
		f = FeaturesOfRabbitMQ()
	case Classic:
		f.Offers = ClassicDelays
	}
	f.HasOpen = true
	if slices.Contains(open.OfferedCapabilities, "SHARED-SUBS") {
		f.Offers |= SharedSubscriptions
	}
	if slices.Contains(open.OfferedCapabilities, "DELAYED_DELIVERY") {
		f.Offers |= Delays
	}
	return f
}

// Missing returns which of uses clients would lose by moving from an old broker to this one. It
// omits features that the old broker lacks too, since the applications already work without them.
func (f Features) Missing(uses Uses, old Features) Uses {
	unoffered := old.Offers &^ f.Offers
	if !f.HasOpen {
		unoffered &= ClassicDelays
	}
	return uses & (f.Lacks&^old.Lacks | unoffered)
}

const defaultVirtualHost = "vhost:/"

// HasVirtualHostOf reports whether two hops name the same virtual host of RabbitMQ, or none.
func (f Features) HasVirtualHostOf(other Features) bool {
	return cmp.Or(f.VirtualHost, defaultVirtualHost) == cmp.Or(other.VirtualHost, defaultVirtualHost)
}

// IsOwnVirtualHost reports whether the virtual host of an end is the one in which the hop's own user works.
func (f Features) IsOwnVirtualHost(name string) bool {
	return name == "" || name == cmp.Or(f.VirtualHost, defaultVirtualHost)
}

// VirtualHostName returns RabbitMQ's name for the virtual host in which the hop's own user works.
func (f Features) VirtualHostName() string {
	if name, isNamed := strings.CutPrefix(f.VirtualHost, "vhost:"); isNamed {
		return name
	}
	return "/"
}

// Listing is what a broker says of its queues.
type Listing struct {
	Queues []ListedQueue   `json:"queues"`
	Kinds  map[string]Kind `json:"kinds,omitempty"` // keyed by address; omits addresses of both kinds

	Diverts []Divert `json:"diverts,omitempty"`

	// IsComplete means that the broker has listed all its queues. Otherwise only named queues were
	// asked for: Queues has the ones that exist, and Missing has the others.
	IsComplete bool     `json:"complete,omitempty"`
	Missing    []string `json:"missing,omitempty"`
	Reason     string   `json:"reason,omitempty"` // why the broker has said nothing, or less than it can

	// Undescribed has the queues that RabbitMQ has failed to describe, for a reason other than their
	// absence or the user's rights.
	Undescribed []string `json:"undescribed,omitempty"`

	// ClusterNodes has the ids of the nodes of an Artemis cluster, including the one that has
	// answered. It is empty for a broker that knows no other node.
	ClusterNodes []string `json:"clusterNodes,omitempty"`
	HasMirror    bool     `json:"mirror,omitempty"` // Artemis copies its messages to another broker
}

// ListedQueue is a queue, or a subscription of a topic.
type ListedQueue struct {
	Name string `json:"name"`
	// the address that feeds the queue; at RabbitMQ, the same as Name
	Address   string `json:"address"`
	Consumers int    `json:"consumers,omitempty"`

	IsSubscription bool `json:"subscription,omitempty"`
	IsStream       bool `json:"stream,omitempty"`
	IsTransient    bool `json:"transient,omitempty"` // ends with its clients, or belongs to the broker

	// single active consumer: Consumers may omit the inactive ones
	HasOneActive bool `json:"oneActive,omitempty"`

	// Only Artemis reports these.
	IsLastValue bool   `json:"lastValue,omitempty"`
	IsRing      bool   `json:"ring,omitempty"`
	Filter      string `json:"filter,omitempty"`
	IsOutgoing  bool   `json:"outgoing,omitempty"` // holds messages for another node of the cluster

	// These say where RabbitMQ has the queue. Every node of a cluster gives the same answer.
	Leader      string `json:"leader,omitempty"`
	VirtualHost string `json:"virtualHost,omitempty"`

	// Only RabbitMQ reports these, and not if a policy has set them.
	IsQuorum            bool `json:"quorum,omitempty"`
	HasTTL              bool `json:"ttl,omitempty"`
	DeadLettersByOwnKey bool `json:"deadLettersByOwnKey,omitempty"` // a dead-letter exchange without a routing key
}

// Divert is a rule of Artemis that sends the messages of an address to another.
type Divert struct {
	Name        string `json:"name"`
	Address     string `json:"address"` // may have wildcards
	Forwarding  string `json:"forwarding"`
	IsExclusive bool   `json:"exclusive,omitempty"` // otherwise it sends a copy
}

// Trial is a link that the router attaches to a node with the hop's own user, to test whether it
// can.
type Trial struct {
	Node
	IsSender   bool `json:"sender,omitempty"`
	Capability Kind `json:"capability"`

	// MustAttach makes every failure a refusal, even that a receiver is refused by a queue that may
	// only be busy.
	MustAttach bool `json:"mustAttach,omitempty"`
}

// Refusal says why a broker has refused a trial. It is zero if the trial succeeded.
type Refusal struct {
	Reason    string `json:"reason,omitempty"`
	IsMissing bool   `json:"missing,omitempty"` // the broker has no such node
}
