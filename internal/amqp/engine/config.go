package engine

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Config configures one end of a connection. The zero value is a usable server end that accepts
// connections without SASL.
type Config struct {
	ContainerID string // ours, sent in open
	Hostname    string // client: open.hostname and the SASL hostname

	MaxFrameSize   uint32 // the largest frame that we accept, in bytes; 0 means 65536
	MaxMessageSize uint64 // the largest message that we accept, in bytes; 0 means no limit
	ChannelMax     uint16 // highest channel; 0 is 8191
	HandleMax      uint32 // highest handle; 0 is 65535
	Window         uint32 // session incoming window, frames; 0 is 4096
	// no transfer is encoded while this many bytes of output are pending; 0 means 256 KiB
	OutLimit int
	// IdleTimeout is announced to the peer, and silence for twice as long closes the connection. 0
	// means 60 s, and a negative value disables it.
	IdleTimeout time.Duration
	// MaxSilence, if not 0, is the silence that closes the connection, whatever is announced.
	MaxSilence time.Duration

	// AllFields writes every performative with all its fields; see [wire.PadFrame].
	AllFields bool

	OfferedCapabilities []wire.Symbol
	DesiredCapabilities []wire.Symbol
	Properties          wire.Map

	// Server end.
	Mechanisms  []Mechanism      // the SASL mechanisms to offer, in order; if empty, SASL is refused
	RequireSASL bool             // refuse a client that sends the plain AMQP header
	Refuse      *ConnectionError // if not nil, the answer to the client's open after its login
	Exempt      wire.Symbol      // the mechanism to whose logins Refuse does not apply, if any
	Claimer     Claimer          // if nil, none of the peer's links is relayed

	// Answer, if not nil, is called when the client's open has arrived, and may change ours. If it returns
	// a *ConnectionError, a close follows the open. After any other error the connection ends without an
	// open. Like Exchange.Step, it may release the lock while it waits.
	Answer func(ours *Answer) error

	// Client end.
	Client bool
	SASL   ClientSASL // nil: no SASL layer

	// HasLoginExpired, if not nil, is called when the peer refuses a delivery, a link or a session
	// with amqp:unauthorized-access. If it returns true, the connection ends with
	// [ErrLoginExpired], and the handler does not see that refusal.
	HasLoginExpired func() bool
}

// Answer holds the values that a server end sends in its open, and then enforces. MaxFrameSize and
// ChannelMax may only be lowered.
type Answer struct {
	wire.Open
	MaxSilence time.Duration // the client is closed after so long without a frame; 0 is twice IdleTimeout
}

// Mechanism is one SASL mechanism of a server end.
type Mechanism struct {
	Name  wire.Symbol
	Start func() Exchange

	IdleTimeout time.Duration // if not 0, it replaces Config.IdleTimeout for a client that chooses the mechanism
}

// Exchange is the server side of one authentication. Step receives the client's response, the first
// of which may be nil. It returns the next challenge, or the authenticated user. A failure is
// [ErrAuthentication] or an error that wraps it.
type Exchange interface {
	Step(response []byte) (challenge []byte, user string, done bool, err error)
}

// ClientSASL is the client side: it chooses among the mechanisms offered and answers challenges.
type ClientSASL interface {
	// Choose returns the mechanism and its initial response. ok is false if no offered mechanism is
	// suitable.
	Choose(offered []wire.Symbol) (mechanism wire.Symbol, initial []byte, ok bool)
	Respond(challenge []byte) (response []byte, err error)
}

// SASLFinisher is a ClientSASL that also verifies the server. Finish receives the additional data
// of a successful outcome, and returns an error if the server has not proven its identity.
type SASLFinisher interface{ Finish(additional []byte) error }

// Handler receives the events of a connection. Its methods run inside calls into the Conn, under
// the owner's lock.
type Handler interface {
	// Opened reports that the peer's open has arrived. Conn.Remote is then set.
	Opened()

	// Attached reports a link that the peer asked for, which the handler must answer with Accept or
	// Refuse, now or later. If Link.Local is true, it reports the peer's answer to our attach
	// instead.
	Attached(l *Link)

	// Detached reports that the link has ended, whichever end ended it or its session or
	// connection. err is nil for an orderly detach. The link's deliveries were already reported to
	// InDropped and OutDropped.
	Detached(l *Link, err error)

	// Transfer reports that a part of a delivery has arrived. payload is valid until the owner's
	// Input batch is done. d.First marks the first part. The handler must not keep a settled
	// delivery after its last part. It may keep an unsettled delivery until Settle, RemoteSettled
	// or InDropped.
	Transfer(d *InDelivery, payload []byte, last bool)

	// Aborted reports that the sender aborted a delivery that it had begun. d must not be kept.
	Aborted(d *InDelivery)

	// RemoteSettled reports that the sender settled a delivery. state is the encoded state, or nil.
	// d must not be kept.
	RemoteSettled(d *InDelivery, state []byte)

	// Sent reports that the last byte of a delivery for which Send returned Partial is encoded. The
	// engine no longer reads its payload.
	Sent(d *OutDelivery)

	// Settled reports the receiver's outcome for a delivery. state is the encoded outcome, or nil
	// if the receiver settled without one. d may then be reused.
	Settled(d *OutDelivery, kind wire.StateKind, state []byte)

	// Flow reports that a sending link may be able to send more, because credit, window or output
	// capacity has become available. For a receiving link, it reports that the sender has used up
	// or returned its credit, or has announced messages that wait for more. Link.Credit is then 0.
	Flow(l *Link)

	// InDropped and OutDropped report a delivery that ended because its link did. begun says
	// whether any byte of it was sent to the peer.
	InDropped(d *InDelivery)
	OutDropped(d *OutDelivery, begun bool)

	// Closed reports that the connection has ended, after every link was reported to Detached. It
	// is called once.
	Closed(err error)
}

// Progress is an optional interface of a Handler.
type Progress interface {
	// Received reports the encoded state "received", by which the receiver says how much of a
	// delivery it has. That state is not an outcome.
	Received(d *OutDelivery, state []byte)
}

// QueueConsumer is an optional interface of a Handler.
type QueueConsumer interface {
	// TakenBack reports that the sender has released a whole delivery without settling it (AMQP 1.0
	// part 2, 2.6.12). RabbitMQ 4.3 does so when it requeues a message that was held too long, and
	// sends nothing more until the handler calls GiveBack.
	TakenBack(d *InDelivery)
}

// Deferrer is a handler that may have work to finish before the peer learns that a link has begun or ended.
type Deferrer interface {
	// Defer arranges for f to be called under the connection's lock when that work is done. If
	// there is no such work, it returns false and does not call f.
	Defer(f func()) bool
}

// NoHandler is a Handler that ignores all events, and refuses the links that the peer asks for.
type NoHandler struct{}

func (NoHandler) Opened() {}
func (NoHandler) Attached(l *Link) {
	l.Refuse(&LinkError{Condition: wire.CondNotAllowed, Text: "this connection does not accept links"})
}
func (NoHandler) Detached(*Link, error)                        {}
func (NoHandler) Transfer(*InDelivery, []byte, bool)           {}
func (NoHandler) Aborted(*InDelivery)                          {}
func (NoHandler) RemoteSettled(*InDelivery, []byte)            {}
func (NoHandler) Sent(*OutDelivery)                            {}
func (NoHandler) Settled(*OutDelivery, wire.StateKind, []byte) {}
func (NoHandler) Flow(*Link)                                   {}
func (NoHandler) InDropped(*InDelivery)                        {}
func (NoHandler) OutDropped(*OutDelivery, bool)                {}
func (NoHandler) Closed(error)                                 {}

const (
	defaultMaxFrame = 64 << 10
	minMaxFrame     = 512 // AMQP 1.0 part 2, 2.8.18
	defaultWindow   = 4096
	defaultOutLimit = 256 << 10
	defaultIdle     = 60 * time.Second

	// minIdleTimeout is the shortest idle timeout, in ms, that a peer may ask for. Heartbeats for a
	// timeout of 1 ms on 300 idle connections took half a core.
	minIdleTimeout = 100
)

func (c Config) withDefaults() Config {
	if c.MaxFrameSize == 0 {
		c.MaxFrameSize = defaultMaxFrame
	}
	c.MaxFrameSize = max(c.MaxFrameSize, minMaxFrame)
	if c.ChannelMax == 0 {
		c.ChannelMax = 8191
	}
	if c.HandleMax == 0 {
		c.HandleMax = 65535
	}
	if c.Window == 0 {
		c.Window = defaultWindow
	}
	if c.OutLimit == 0 {
		c.OutLimit = defaultOutLimit
	}
	if c.IdleTimeout == 0 {
		c.IdleTimeout = defaultIdle
	}
	return c
}
