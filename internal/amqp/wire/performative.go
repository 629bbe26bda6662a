package wire

// Role is the role of a link's end: true for the receiver (AMQP 1.0 part 2, 2.8.1).
type Role bool

// The two roles.
const (
	RoleSender   Role = false
	RoleReceiver Role = true
)

func (r Role) String() string {
	if r == RoleReceiver {
		return "receiver"
	}
	return "sender"
}

// Open negotiates a connection (AMQP 1.0 part 2, 2.7.1).
type Open struct {
	ContainerID         string
	Hostname            string
	MaxFrameSize        uint32 // bytes; 4294967295 if absent; Append treats 0 as absent
	ChannelMax          uint16 // 65535 if absent
	IdleTimeout         uint32 // milliseconds; 0 means no timeout
	OutgoingLocales     []Symbol
	IncomingLocales     []Symbol
	OfferedCapabilities []Symbol
	DesiredCapabilities []Symbol
	Properties          Map
}

// EstablishmentFailed is the property that marks an open which is sent only because a close must be
// preceded by an open.
const EstablishmentFailed Symbol = "amqp:connection-establishment-failed"

// IsRefusal reports whether the open has the EstablishmentFailed property.
func (o *Open) IsRefusal() bool {
	hasFailed, _ := o.Properties.Get(string(EstablishmentFailed))
	return hasFailed == true
}

// Begin begins a session on a channel (AMQP 1.0 part 2, 2.7.2).
type Begin struct {
	RemoteChannel       uint16 // if HasRemoteChannel, the channel of the begin that this answers
	HasRemoteChannel    bool
	NextOutgoingID      uint32
	IncomingWindow      uint32 // frames
	OutgoingWindow      uint32 // frames
	HandleMax           uint32 // 4294967295 if absent
	OfferedCapabilities []Symbol
	DesiredCapabilities []Symbol
	Properties          Map
}

// Attach attaches a link to a session (AMQP 1.0 part 2, 2.7.3).
type Attach struct {
	Name                    string
	Handle                  uint32
	Role                    Role
	SndSettleMode           uint8 // SenderMixed if absent
	RcvSettleMode           uint8 // ReceiverFirst if absent
	Source                  *Source
	Target                  *Target
	Coordinator             bool // the target is a transaction coordinator (part 4, 4.5.1); Target is nil
	CoordinatorCapabilities []Symbol
	Unsettled               []byte // a copy of the encoded map; nil if absent
	IncompleteUnsettled     bool
	InitialDeliveryCount    uint32
	HasInitialDeliveryCount bool   // Append always writes the count for a sender, as AMQP requires
	MaxMessageSize          uint64 // bytes; 0 means no limit
	OfferedCapabilities     []Symbol
	DesiredCapabilities     []Symbol
	Properties              Map
}

// Source is where a link takes messages from (AMQP 1.0 part 3, 3.5.3).
type Source struct {
	Address               string
	HasAddress            bool
	Durable               uint32 // 0 none, 1 configuration, 2 unsettled state
	ExpiryPolicy          Symbol // ExpireSessionEnd if absent; Append treats "" as absent
	Timeout               uint32 // seconds
	Dynamic               bool
	DynamicNodeProperties Map
	DistributionMode      Symbol
	Filter                Map
	DefaultOutcome        []byte // a copy of the encoded outcome; nil if absent
	Outcomes              []Symbol
	Capabilities          []Symbol
}

// These symbols name the outcomes in [Source.Outcomes].
const (
	OutcomeAccepted Symbol = "amqp:accepted:list"
	OutcomeRejected Symbol = "amqp:rejected:list"
	OutcomeReleased Symbol = "amqp:released:list"
	OutcomeModified Symbol = "amqp:modified:list"
)

// SendersSource returns the source of a sending link that understands all four outcomes. If a link
// lists none, Qpid Broker-J ends it in place of a rejection. The source has no default outcome, since
// that broker leaves out a state which equals it.
func SendersSource(address string, hasAddress bool) *Source {
	outcomes := []Symbol{OutcomeAccepted, OutcomeRejected, OutcomeReleased, OutcomeModified}
	return &Source{Address: address, HasAddress: hasAddress, Outcomes: outcomes}
}

// TemporarySource returns the request for a temporary queue, in the form that RabbitMQ insists on. Without
// the lifetime policy, Qpid Broker-J would keep the queue until the connection ends.
func TemporarySource() *Source {
	return &Source{
		Dynamic: true, ExpiryPolicy: ExpireLinkDetach, DynamicNodeProperties: DeleteOnClose(),
		Capabilities: []Symbol{"temporary-queue"},
	}
}

// DeleteOnClose returns the properties of a dynamic node that ends with its link.
func DeleteOnClose() Map {
	return Map{{Key: Symbol("lifetime-policy"), Value: Described{Descriptor: uint64(CodeDeleteOnClose), Value: List{}}}}
}

// Target is where a link puts messages (AMQP 1.0 part 3, 3.5.4).
type Target struct {
	Address               string
	HasAddress            bool
	Durable               uint32 // 0 none, 1 configuration, 2 unsettled state
	ExpiryPolicy          Symbol // ExpireSessionEnd if absent; Append treats "" as absent
	Timeout               uint32 // seconds
	Dynamic               bool
	DynamicNodeProperties Map
	Capabilities          []Symbol
}

// Flow carries the flow state of a session and, if HasHandle is set, of a link (AMQP 1.0 part 2,
// 2.7.4).
type Flow struct {
	NextIncomingID uint32
	IncomingWindow uint32 // frames
	NextOutgoingID uint32
	OutgoingWindow uint32 // frames
	Handle         uint32
	DeliveryCount  uint32
	LinkCredit     uint32 // messages
	Available      uint32 // messages
	Properties     Map

	HasNextIncomingID, HasHandle, HasDeliveryCount, HasLinkCredit, HasAvailable bool

	Drain, Echo bool
}

// Transfer begins or continues a delivery. The payload follows it in the frame (AMQP 1.0 part 2,
// 2.7.5). The struct is copied for every relayed frame, so its fields are ordered by size to avoid
// padding.
type Transfer struct {
	Tag           []byte // after Parse, aliases the input
	State         []byte // encoded delivery state, or nil; after Parse, aliases the input
	Handle        uint32
	DeliveryID    uint32
	MessageFormat uint32
	RcvSettleMode uint8

	HasDeliveryID, HasTag, HasMessageFormat, HasSettled, HasRcvSettleMode bool

	Settled, More, Resume, Aborted, Batchable bool
}

// Disposition carries the state of the deliveries First to Last (AMQP 1.0 part 2, 2.7.6).
type Disposition struct {
	Role      Role
	First     uint32
	Last      uint32 // equal to First if absent
	Settled   bool
	State     []byte // encoded delivery state, or nil; after Parse, aliases the input
	Batchable bool
}

// Detach detaches a link (AMQP 1.0 part 2, 2.7.7).
type Detach struct {
	Handle uint32
	Closed bool
	Error  *Error
}

// End ends a session (AMQP 1.0 part 2, 2.7.8).
type End struct{ Error *Error }

// Close closes a connection (AMQP 1.0 part 2, 2.7.9).
type Close struct{ Error *Error }

// SASLMechanisms lists the mechanisms that the server offers (AMQP 1.0 part 5, 5.3.3.1).
type SASLMechanisms struct{ Mechanisms []Symbol }

// SASLInit carries the mechanism that the client has chosen (AMQP 1.0 part 5, 5.3.3.2).
type SASLInit struct {
	Mechanism          Symbol
	InitialResponse    []byte
	HasInitialResponse bool
	Hostname           string
}

// SASLChallenge carries a challenge from the server (AMQP 1.0 part 5, 5.3.3.3).
type SASLChallenge struct{ Challenge []byte }

// SASLResponse answers a challenge (AMQP 1.0 part 5, 5.3.3.4).
type SASLResponse struct{ Response []byte }

// SASLOutcome ends the exchange (AMQP 1.0 part 5, 5.3.3.5).
type SASLOutcome struct {
	Code           uint8 // SASLOK or a failure code
	AdditionalData []byte
}
