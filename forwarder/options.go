package forwarder

import (
	"log/slog"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Options configures a node. The zero value is usable, since a zero field takes its default.
type Options struct {
	// Name is the node's container id. The default is "fingerpost-" and the first 8 digits of ID.
	Name string
	// ID is the node id, as 16 lower-case hexadecimal digits. The default is random. Give a node that keeps
	// its ID a table with a state directory, which stores the secret that proves the ID to other routers. Otherwise,
	// after a power loss, it gets no replies through them until they have closed its old connection.
	ID string
	// LinkCredit is how many messages a sender may have in flight on one link. The default is 1000.
	LinkCredit int
	// LinkBytes is how many bytes a sender may have in flight on one link, judged by the mean size of its
	// messages. The default is 64 MiB.
	LinkBytes int
	// SoftQueue and SoftQueueBytes are the length and the size of a send queue at which its senders get no
	// more credit. The defaults are 800 and 16 MiB.
	SoftQueue, SoftQueueBytes int
	// HardQueue and HardQueueBytes are those at which it drops copies that no sender's credit covers, such
	// as optional copies. The defaults are 5000 and 64 MiB.
	HardQueue, HardQueueBytes int
	// DeliveryTimeout is how long a copy may wait for a hop that does not work. A copy waits longer for a
	// hop that is only slow, or if its sender has a store of its own, as a shovel has. The default is 30
	// seconds.
	DeliveryTimeout time.Duration
	// RouteWait is how long a message may wait for a route. The default is DeliveryTimeout, and a negative
	// value means no wait. It does not apply to a sender with a store of its own.
	RouteWait time.Duration
	// FanOutTimeout is how long each of a message's several receivers may take to settle its copy. The
	// default is 5 minutes. It does not apply to a required competing consumer, nor to a receiver that the
	// table leads the message of a source, or of a sender with a store, to.
	FanOutTimeout time.Duration
	// StalledAfter is how long a receiver may make no progress on a large message while other receivers wait
	// for the rest. Otherwise it has at least DeliveryTimeout. The default is 5 seconds.
	StalledAfter time.Duration
	// ReturnEvery is how often a hop that has failed over retries its primary address. The default is 15
	// seconds.
	ReturnEvery time.Duration
	// IdleLink is how long an unused link to a hop stays attached. The default is one minute.
	IdleLink time.Duration
	// ForgetAfter is how long the routes of a silent member of the cluster are kept. The default is 30
	// seconds, and a negative value removes them at once.
	ForgetAfter time.Duration
	// PreferLocal gives a message to a competing consumer at this node, if none at another member of the
	// cluster is less busy. By default, equally busy consumers take turns.
	PreferLocal bool
	// MaxFrame is the largest frame in bytes, from 512 to 16 MiB. The default is 64 KiB.
	MaxFrame uint32
	// MaxMessage is the largest message in bytes. The default is no limit.
	MaxMessage uint64
	// Spool is how many bytes of temporary files large messages may use. The default is 4 GiB, and a value
	// below 16 MiB disables the spool.
	Spool int64
	// Memory is the budget in bytes for the messages of all protocols, at least 16 MiB. The default is 60%
	// of the memory of the cgroup or the machine.
	Memory int64
	// Version is the product version that is announced to peers.
	Version string
	// DeadLetter is the name that failed messages are sent to. Empty means none. [Node.SetDeadLetter]
	// changes it.
	DeadLetter string
	// LenientFanOut lets a fan-out skip a required route that leads to a name without a receiver, so that
	// the other routes decide the message's outcome. Without it, an unsettled message waits for that
	// receiver, and then fails. A source's messages always wait. [Node.SetLenientFanOut] changes it.
	LenientFanOut bool
	// Access says who may connect. [Node.SetAccess] changes it.
	Access Access
	// Hops says how hops are dialled. [Node.SetHops] changes it.
	Hops Hops
	// Network carries the node's AMQP connections. Nil means TCP.
	Network Network
	// Log receives the node's log. If it is nil, nothing is logged.
	Log *slog.Logger
}

func (o Options) forCore() dataplane.Options {
	return dataplane.Options{
		Name:            o.Name,
		ID:              o.ID,
		LinkCredit:      o.LinkCredit,
		LinkBytes:       o.LinkBytes,
		SoftQueue:       o.SoftQueue,
		SoftQueueBytes:  o.SoftQueueBytes,
		HardQueue:       o.HardQueue,
		HardQueueBytes:  o.HardQueueBytes,
		DeliveryTimeout: o.DeliveryTimeout,
		RouteWait:       o.RouteWait,
		FanOutTimeout:   o.FanOutTimeout,
		StalledAfter:    o.StalledAfter,
		ReturnEvery:     o.ReturnEvery,
		IdleLink:        o.IdleLink,
		ForgetAfter:     o.ForgetAfter,
		PreferLocal:     o.PreferLocal,
		MaxFrame:        o.MaxFrame,
		MaxMessage:      o.MaxMessage,
		Spool:           o.Spool,
		Memory:          o.Memory,
		Version:         o.Version,
		DeadLetter:      o.DeadLetter,
		LenientFanOut:   o.LenientFanOut,
		Access:          o.Access.forCore(),
		Hops:            o.Hops.forCore(),
		Network:         o.Network,
		Log:             o.Log,
	}
}

// Network opens the sockets of a node. Addresses are host:port, and the node adds TLS and WebSocket. It is
// an interface with these methods:
//
//   - Listen(address string) (net.Listener, error) opens a listening socket.
//   - Dial(ctx context.Context, address string) (net.Conn, error) opens a connection, until ctx ends.
type Network = dataplane.Network

// AddressRule says whether the receivers of some addresses compete or each get a copy, unless they choose
// for themselves. [NewAddressRule] returns one.
type AddressRule = dataplane.AddressRule

// NewAddressRule returns the rule for the addresses that match a route pattern. With share, their receivers
// compete. Otherwise each gets a copy. It returns an error if the pattern is invalid.
func NewAddressRule(pattern string, share bool) (AddressRule, error) {
	return dataplane.NewAddressRule(pattern, share)
}
