package survey

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"uuid"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Kind says what an address is. The zero value is treated as Unknown.
type Kind string

// The kinds.
const (
	Unknown   Kind = "unknown"
	Queue     Kind = "queue"
	Topic     Kind = "topic"
	Exchange  Kind = "exchange"
	Stream    Kind = "stream"
	Temporary Kind = "temporary"
)

// or returns the kind that needs more care in a move. Clients call a stream a queue, for example.
func (k Kind) or(other Kind) Kind {
	order := [...]Kind{Unknown, Queue, Topic, Exchange, Stream, Temporary}
	return order[max(0, slices.Index(order[:], k), slices.Index(order[:], other))]
}

// Uses is a set of features that not every broker has. In JSON it is a list of names.
type Uses uint8

// The features, in the order of useNames.
const (
	Transactions Uses = 1 << iota
	Selectors
	Groups
	Delays
	SharedSubscriptions
	ClassicDelays // the properties AMQ_SCHEDULED_…
	Topics        // only in Address.Needs
)

const useNames = "transactions selectors groups delays shared-subscriptions amq-scheduled-delays topics"

// Names returns the names of the features.
func (u Uses) Names() []string {
	names := []string{}
	for i, name := range strings.Fields(useNames) {
		if u&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// MarshalJSON writes the names.
func (u Uses) MarshalJSON() ([]byte, error) { return json.Marshal(u.Names()) }

// UnmarshalJSON reads the names that it knows.
func (u *Uses) UnmarshalJSON(text []byte) error {
	var names []string
	err := json.Unmarshal(text, &names)
	*u = 0
	for i, name := range strings.Fields(useNames) {
		if slices.Contains(names, name) {
			*u |= 1 << i
		}
	}
	return err
}

// Traits is what a link or a message shows of its address.
type Traits struct {
	Kind Kind
	Uses Uses
}

// ReadLink returns the traits that a client's attach and the broker's answer show.
func ReadLink(asked, answer *wire.Attach) Traits {
	if asked.Role == wire.RoleSender {
		return Traits{Kind: kindOfTarget(asked.Target).or(kindOfTarget(answer.Target))}
	}
	own := readSource(asked.Source)
	granted := readSource(answer.Source)
	t := Traits{Kind: own.Kind.or(granted.Kind), Uses: own.Uses | granted.Uses}
	copies := func(s *wire.Source) bool { return s != nil && s.DistributionMode == "copy" }
	if copies(answer.Source) && !copies(asked.Source) && IsRabbitMQ(answer.Source.Address) {
		t.Kind = t.Kind.or(Stream) // A client that browses a queue asks for the copies itself.
	}
	return t
}

func kindOfTarget(t *wire.Target) Kind {
	if t == nil {
		return Unknown
	}
	return kindOfTerminus(t.Dynamic, t.Capabilities)
}

func readSource(s *wire.Source) (t Traits) {
	if s == nil {
		return t
	}
	t.Kind = kindOfTerminus(s.Dynamic, s.Capabilities)
	if slices.Contains(s.Capabilities, "shared") {
		t.Uses |= SharedSubscriptions
	}
	for _, entry := range s.Filter {
		value, isSelector := wire.SelectorValue(entry)
		if isSelector && value != nil && value != any("") {
			t.Uses |= Selectors
		}
		described, _ := entry.Value.(wire.Described)
		if namesStreamFilter(entry.Key) || namesStreamFilter(described.Descriptor) {
			t.Kind = t.Kind.or(Stream)
		}
	}
	return t
}

func namesStreamFilter(name any) bool {
	symbol, _ := name.(wire.Symbol)
	return strings.HasPrefix(string(symbol), "rabbitmq:stream-")
}

func kindOfTerminus(isDynamic bool, capabilities []wire.Symbol) Kind {
	if isDynamic {
		return Temporary
	}
	k := Unknown
	for _, c := range capabilities {
		k = k.or(KindOfCapability(string(c)))
	}
	return k
}

// KindOfCapability returns the kind that a capability of a terminus indicates.
func KindOfCapability(name string) Kind {
	switch name {
	case "queue", "topic", "stream":
		return Kind(name)
	case "temporary-queue", "temporary-topic":
		return Temporary
	}
	return Unknown
}

// KindOfCapabilities returns the first kind that a route's list of capabilities names.
func KindOfCapabilities(list string) Kind {
	for name := range strings.SplitSeq(list, ",") {
		if k := KindOfCapability(name); k != Unknown {
			return k
		}
	}
	return Unknown
}

// KindOfName returns the kind that the form of an address shows.
func KindOfName(name string) Kind {
	begins := func(heads ...string) bool {
		return slices.ContainsFunc(heads, func(head string) bool { return strings.HasPrefix(name, head) })
	}
	switch {
	case begins("temp-queue://", "temp-topic://", "#P2P/QTMP/", "/queues/amq.gen-", "/queues/amq.dyn-", "/queues/amq.rabbitmq.reply-to"),
		strings.Contains(name, "$reply/"), isTemporaryAtBrokerJ(name):
		return Temporary
	case begins("/exchanges/", "/exchange/"):
		return Exchange
	case begins("/queues/", "/queue/", "/amq/queue/", "queue://"):
		return Queue
	case begins("/topic/", "topic://"):
		return Topic
	}
	return Unknown
}

// isTemporaryAtBrokerJ reports whether a name is TempQueue or TempTopic, followed by a UUID.
func isTemporaryAtBrokerJ(name string) bool {
	id, hasPrefix := strings.CutPrefix(name, "TempQueue")
	if !hasPrefix {
		id, hasPrefix = strings.CutPrefix(name, "TempTopic")
	}
	if !hasPrefix {
		return false
	}
	_, err := uuid.Parse(id)
	return err == nil
}

// IsRabbitMQ reports whether an address has a form that only RabbitMQ reads.
func IsRabbitMQ(address string) bool {
	return strings.HasPrefix(address, "/queues/") || strings.HasPrefix(address, "/exchanges/")
}

// WithoutRoutingKey returns "/exchanges/shop" for "/exchanges/shop/order.eu".
func WithoutRoutingKey(name string) string {
	parts := strings.SplitN(name, "/", 4)
	return strings.Join(parts[:min(len(parts), 3)], "/")
}

// ReadMessage returns the traits that the first frame of a message shows. It does not allocate,
// unless the message is malformed.
func ReadMessage(head []byte, isFromClient bool) (t Traits) {
	var s wire.Sections
	if wire.ScanHead(head, &s) != nil {
		return t
	}
	_, hasGroup, _ := wire.LookupProperty(head[s.Properties.Start:s.Properties.End], "group-id")
	if hasGroup {
		t.Uses |= Groups
	}
	annotations := head[s.MessageAnnotations.Start:s.MessageAnnotations.End]
	for _, key := range [...]string{"x-opt-delivery-time", "x-opt-delivery-delay", "x-opt-scheduled-enqueue-time"} {
		if digitOf(annotations, key) > 0 {
			t.Uses |= Delays
		}
	}
	if hasClassicDelay(head) {
		t.Uses |= ClassicDelays
	}
	if isFromClient { // A receiver's message may have been sent to another address first.
		// These are the values of the AMQP JMS mapping.
		kinds := [...]Kind{Queue, Topic, Temporary, Temporary}
		i := digitOf(annotations, "x-opt-jms-dest")
		if i >= 0 && i < len(kinds) {
			t.Kind = kinds[i]
		}
	} else if digitOf(annotations, "x-stream-offset") >= 0 || digitOf(annotations, "x-opt-offset") >= 0 {
		t.Kind = Stream
	}
	return t
}

// hasClassicDelay reports whether a message has one of the application properties AMQ_SCHEDULED_….
func hasClassicDelay(head []byte) bool {
	prefix := []byte("AMQ_SCHEDULED_")
	if !bytes.Contains(head, prefix) {
		return false
	}
	var s wire.Sections
	// The body may be cut short, but the earlier sections are still found.
	wire.ScanMessage(head, &s)
	return bytes.Contains(s.ApplicationProperties.Of(head), prefix)
}

// digitOf returns an annotation's value if that is one digit, 10 for any other value, and -1 if
// there is none.
func digitOf(annotations []byte, key string) int {
	const null, longestNumber, other = 0x40, 9, 10
	raw, found, _ := wire.LookupAnnotation(annotations, key)
	if !found || raw[0] == null {
		return -1
	}
	if len(raw) > longestNumber {
		return other
	}
	var buffer [64]byte
	text, _ := wire.AppendText(buffer[:0], raw)
	if len(text) != 1 || text[0] < '0' || text[0] > '9' {
		return other
	}
	return int(text[0] - '0')
}
