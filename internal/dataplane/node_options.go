package dataplane

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
)

// These are the default limits of a hop's send queue.
const (
	// DefaultSoftQueue is the default of [Options.SoftQueue], in copies.
	DefaultSoftQueue = 800
	// DefaultSoftQueueBytes is the default of [Options.SoftQueueBytes].
	DefaultSoftQueueBytes = 16 << 20
	// DefaultHardQueue is the default of [Options.HardQueue], in copies.
	DefaultHardQueue = 5000
	// DefaultHardQueueBytes is the default of [Options.HardQueueBytes].
	DefaultHardQueueBytes = 64 << 20
)

// Options configures a node. forwarder.Options documents its fields.
type Options struct {
	Name string
	ID   string

	LinkCredit      int
	LinkBytes       int
	SoftQueue       int
	SoftQueueBytes  int
	HardQueue       int
	HardQueueBytes  int
	DeliveryTimeout time.Duration
	RouteWait       time.Duration
	FanOutTimeout   time.Duration
	StalledAfter    time.Duration
	ReturnEvery     time.Duration
	IdleLink        time.Duration
	ForgetAfter     time.Duration
	PreferLocal     bool
	MaxFrame        uint32
	MaxMessage      uint64
	Spool           int64
	Memory          int64
	Version         string
	DeadLetter      string
	LenientFanOut   bool
	Access          Access
	Hops            Hops

	Network Network
	Log     *slog.Logger
}

// Network opens the sockets of a node. Addresses are host:port. The node adds TLS and WebSocket.
type Network interface {
	// Listen opens a listening socket.
	Listen(address string) (net.Listener, error)
	// Dial opens a connection, and gives up when ctx ends.
	Dial(ctx context.Context, address string) (net.Conn, error)
}

type tcpNetwork struct{}

func (tcpNetwork) Listen(address string) (net.Listener, error) { return amqp.ListenTCP(address) }

func (tcpNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return amqp.DialTCP(ctx, address)
}

func (o Options) withDefaults() Options {
	o.LinkCredit = cmp.Or(o.LinkCredit, 1000)
	o.LinkBytes = cmp.Or(o.LinkBytes, 64<<20)
	o.SoftQueue = cmp.Or(o.SoftQueue, DefaultSoftQueue)
	o.SoftQueueBytes = cmp.Or(o.SoftQueueBytes, DefaultSoftQueueBytes)
	o.HardQueue = cmp.Or(o.HardQueue, DefaultHardQueue)
	o.HardQueueBytes = cmp.Or(o.HardQueueBytes, DefaultHardQueueBytes)
	o.DeliveryTimeout = cmp.Or(o.DeliveryTimeout, 30*time.Second)
	o.RouteWait = cmp.Or(o.RouteWait, o.DeliveryTimeout)
	o.FanOutTimeout = cmp.Or(o.FanOutTimeout, 5*time.Minute)
	o.StalledAfter = cmp.Or(o.StalledAfter, 5*time.Second)
	o.ReturnEvery = cmp.Or(o.ReturnEvery, 15*time.Second)
	o.IdleLink = cmp.Or(o.IdleLink, time.Minute) // A wildcard route can name very many targets.
	o.ForgetAfter = cmp.Or(o.ForgetAfter, 30*time.Second)
	o.Spool = cmp.Or(o.Spool, 4<<30)
	if o.ID == "" {
		o.ID = NewID()
	}
	o.Name = cmp.Or(o.Name, "fingerpost-"+o.ID[:8])
	if o.Network == nil {
		o.Network = tcpNetwork{}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}
