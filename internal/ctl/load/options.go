package load

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// Options configure a run.
type Options struct {
	Dial amqp.DialOptions // the peer

	Size      int  // the size of a body in bytes; at least 33, the size of the stamp
	Settled   bool // send pre-settled, without outcomes or a window
	Window    int  // the most unsettled messages of a sender; 0 means 1000
	Credit    int  // the credit of each receiving link; 0 means 2000
	Senders   int  // the number of sending connections; 0 means 1
	Receivers int  // the number of receiving connections; 0 means 1
	// Consumers, unless 0, is the number of links that compete for messages. They are divided
	// among the receivers, and among the addresses.
	Consumers int
	// Addresses is the number of addresses; 0 means 1. With one address, every receiver gets a copy
	// of every message. Several addresses are divided among the receivers, and must be at least as
	// many, unless there are Consumers.
	Addresses int
	// Address is the name of the address, or the prefix before "/0", "/1" and so on if there are
	// several. If it is empty, a unique name is used.
	Address   string
	Anonymous bool // one link without a target for each sender, and the address in each message

	Routed *Routed // if nil, the messages go to the receivers' own addresses

	Rate float64 // messages per second of all senders together; 0 means no limit
	// the wait before the measurement, or before idle memory is read; 0 means 500 ms
	Warmup   time.Duration
	Duration time.Duration // the length of the measurement; 0 means 5 s
	Messages uint64        // ends the measurement once each sender has sent this many; 0 means no limit
	// how long the end of a run waits for a peer that makes no progress; 0 means 1 s
	Patience time.Duration
	PID      int // the process to measure; 0 for none

	RelayCommand []string // the command that runs Relay; if empty, no relay is measured

	relayed   bool // behind a relay, senders attach directly to receivers
	pulled    bool // the peer attaches to the one sender, as to a broker
	dialled   bool // the peer dials the receivers, as hops, and attaches to them
	awaitCopy bool // the measurement lasts until a copy has arrived, within Patience
	nextPID   int  // a second process, whose CPU time is added; 0 for none
}

// OptionError reports an invalid option.
type OptionError struct{ text string }

func (e *OptionError) Error() string { return e.text }

func optionErrorf(format string, a ...any) error { return &OptionError{fmt.Sprintf(format, a...)} }

func (o Options) withDefaults() (Options, error) {
	for _, v := range []*int{&o.Senders, &o.Receivers, &o.Addresses} {
		*v = cmp.Or(*v, 1)
	}
	o.Window = cmp.Or(o.Window, 1000)
	o.Credit = cmp.Or(o.Credit, 2000)
	o.Warmup = cmp.Or(o.Warmup, 500*time.Millisecond)
	o.Patience = cmp.Or(o.Patience, time.Second)
	o.Duration = cmp.Or(o.Duration, 5*time.Second)
	for name, v := range map[string]int{"senders": o.Senders, "receivers": o.Receivers} {
		if v < 1 || v > 10_000 {
			return o, optionErrorf("%s: %d is out of range: 1 to 10000", name, v)
		}
	}
	switch {
	case o.Size < 0 || o.Size > 64<<20:
		return o, optionErrorf("size: %d is out of range: 0 to 64 MiB", o.Size)
	case o.Window < 1 || o.Window > 1<<20 || o.Credit < 1 || o.Credit > 1<<20:
		return o, optionErrorf("window and credit: 1 to 1048576")
	case o.Addresses < 1 || o.Addresses > 1_000_000:
		return o, optionErrorf("addresses: %d is out of range: 1 to 1000000", o.Addresses)
	case o.Addresses > 1 && o.Addresses < o.Receivers && o.Consumers == 0:
		return o, optionErrorf("addresses: %d for %d receivers: 1, or at least as many as there are receivers", o.Addresses, o.Receivers)
	case o.Routed != nil && max(o.Senders, o.Receivers, o.Addresses) > 1:
		return o, optionErrorf("routed messages have one sender, one receiver and one address")
	case o.Rate < 0 || o.Rate > 1e9:
		return o, optionErrorf("rate: 0 to 1000000000 messages a second")
	case o.Duration < 0 || o.Warmup < 0:
		return o, optionErrorf("durations cannot be negative")
	}
	o.Size = max(o.Size, stampSize)
	return o, nil
}

// fan returns how many receivers get each message.
func (o *Options) fan() uint64 {
	if o.Addresses > 1 || o.Consumers > 0 {
		return 1
	}
	return uint64(o.Receivers)
}

// connect opens a connection for a sender or a receiver. Through a relay both ends are the
// benchmark's own, and the receiver acts as the server.
type connect func(ctx context.Context, receives bool, index int, newOwner func(*amqp.Conn) amqp.Owner) (*amqp.Conn, error)

// direct connects to the peer.
func direct(o amqp.DialOptions) connect {
	return func(ctx context.Context, _ bool, _ int, newOwner func(*amqp.Conn) amqp.Owner) (*amqp.Conn, error) {
		one := o
		one.Engine.ContainerID = "fingerpost-bench-" + randomName()
		return amqp.Dial(ctx, one, newOwner)
	}
}

// between connects senders to one peer and receivers to another.
func between(senders, receivers connect) connect {
	return func(ctx context.Context, receives bool, index int, newOwner func(*amqp.Conn) amqp.Owner) (*amqp.Conn, error) {
		if receives {
			return receivers(ctx, receives, index, newOwner)
		}
		return senders(ctx, receives, index, newOwner)
	}
}

// inTurn connects to each of the peers in turn.
func inTurn(peers ...connect) connect {
	return func(ctx context.Context, receives bool, index int, newOwner func(*amqp.Conn) amqp.Owner) (*amqp.Conn, error) {
		return peers[index%len(peers)](ctx, receives, index, newOwner)
	}
}

// viaRelay connects the two ends of each pair by way of a relay.
func viaRelay(address string) connect {
	return func(ctx context.Context, receives bool, index int, newOwner func(*amqp.Conn) amqp.Owner) (*amqp.Conn, error) {
		nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		if _, err := nc.Write(relayHello(receives, index)); err != nil {
			nc.Close()
			return nil, err
		}
		c := amqp.NewConn(nc, engine.Config{ContainerID: "fingerpost-bench", Client: !receives}, nil, newOwner)
		go c.Serve()
		return c, nil
	}
}
