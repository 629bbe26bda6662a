package forwarder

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
	DefaultSoftQueue      = 800
	DefaultSoftQueueBytes = 16 << 20
	DefaultHardQueue      = 5000
	DefaultHardQueueBytes = 64 << 20
)

// Options configures a node. The zero value is usable; each comment ends with the default.
type Options struct {
	Name string // the container id; "fingerpost-" and a part of ID
	ID   string // the node id, 16 hexadecimal digits; random

	LinkCredit      int           // messages that a sender may have in flight on a link; 1000
	LinkBytes       int           // the same in bytes, judged by the mean message size; 64 MiB
	SoftQueue       int           // length of a send queue at which its senders get no more credit; 800
	SoftQueueBytes  int           // the same in bytes; 16 MiB
	HardQueue       int           // length at which copies that no credit covers are dropped; 5000
	HardQueueBytes  int           // the same in bytes; 64 MiB
	DeliveryTimeout time.Duration // how long a copy may wait to be sent; 30 s
	RouteWait       time.Duration // how long a message waits for a route, if not negative; DeliveryTimeout
	FanOutTimeout   time.Duration // how long one of several receivers may take to settle; 5 minutes
	StalledAfter    time.Duration // how long a receiver may take nothing of a large message; 5 s
	ReturnEvery     time.Duration // how often a hop that has failed over tries its own address; 15 s
	IdleLink        time.Duration // how long an unused link to a hop stays attached; one minute
	ForgetAfter     time.Duration // how long the routes of a silent member stay, if not negative; 30 s
	MaxFrame        uint32        // the largest frame in bytes; 64 KiB
	MaxMessage      uint64        // the largest message in bytes; no limit
	Spool           int64         // bytes of temporary files for messages, none below 16 MiB; 4 GiB
	Memory          int64         // bytes for the messages of all protocols; 60 % of the cgroup or machine
	Version         string        // the version that peers are told
	DeadLetter      string        // the name that failed messages are sent to; SetDeadLetter changes it; none
	Access          Access        // who may connect; SetAccess changes it
	Hops            Hops          // how hops are dialled; SetHops changes it

	Network Network      // carries the node's AMQP connections; TCP if nil
	Log     *slog.Logger // no log if nil
}

// Network opens the sockets of a node. Addresses are host:port. The node adds TLS and WebSocket.
type Network interface {
	Listen(address string) (net.Listener, error)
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
	if o.Name == "" {
		o.Name = "fingerpost-" + o.ID[:8]
	}
	if o.Network == nil {
		o.Network = tcpNetwork{}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}
