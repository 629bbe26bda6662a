package forwarder

import (
	"log/slog"
	"time"
)

// The limits of a hop's line where the options give none.
const (
	DefaultSoftQueue      = 800
	DefaultSoftQueueBytes = 16 << 20
	DefaultHardQueue      = 5000
	DefaultHardQueueBytes = 64 << 20
)

// Options of a node. The zero value is usable.
type Options struct {
	Name string // container id; empty: "fingerpost-" and a part of the node id
	ID   string // node id, 16 hexadecimal digits; empty: a random one

	LinkCredit      int           // messages a sender may have in flight on a link; 0 is 1000
	LinkBytes       int           // the same in bytes, by the mean size of the link's messages; 0 is 64 MiB
	SoftQueue       int           // messages in a hop's line from which links with that target get no more credit; 0 is 800
	SoftQueueBytes  int           // the same in bytes; 0 is 16 MiB
	HardQueue       int           // messages in a hop's line beyond which what does not count is dropped; 0 is 5000
	HardQueueBytes  int           // the same in bytes; 0 is 64 MiB
	DeliveryTimeout time.Duration // for copies not yet sent; 0 is 30 s
	RouteWait       time.Duration // how long a message on a link with a target waits for a route; 0 is DeliveryTimeout, negative not at all
	FanOutTimeout   time.Duration // for a copy with its receiver, where it is not the only one; 0 is 5 minutes
	StalledAfter    time.Duration // a copy of a large message is ended when its receiver takes nothing of it for so long; 0 is 5 s
	ReturnEvery     time.Duration // how often a hop that another place stands in for is looked for in its own; 0 is 15 s
	IdleLink        time.Duration // how long the link to a hop's target is kept without traffic; 0 is a minute
	MaxFrame        uint32        // bytes; 0 is 64 KiB
	MaxMessage      uint64        // bytes; 0 is no limit: a large message cuts through
	Spool           int64         // bytes of temporary files for large messages that would hold up other links; 0 is 4 GiB, less than 16 MiB none
	Memory          int64         // bytes that the messages of all protocols may occupy; 0 is 60 % of the cgroup's or the machine's memory
	Version         string        // told to peers
	Access          Access        // who may come in; SetAccess changes it
	Hops            Hops          // how hops are dialled; SetHops changes it

	Log *slog.Logger // nil: no log
}

func (o Options) withDefaults() Options {
	if o.LinkCredit == 0 {
		o.LinkCredit = 1000
	}
	if o.LinkBytes == 0 {
		o.LinkBytes = 64 << 20
	}
	if o.SoftQueue == 0 {
		o.SoftQueue = DefaultSoftQueue
	}
	if o.SoftQueueBytes == 0 {
		o.SoftQueueBytes = DefaultSoftQueueBytes
	}
	if o.FanOutTimeout == 0 {
		o.FanOutTimeout = 5 * time.Minute
	}
	if o.HardQueue == 0 {
		o.HardQueue = DefaultHardQueue
	}
	if o.HardQueueBytes == 0 {
		o.HardQueueBytes = DefaultHardQueueBytes
	}
	if o.DeliveryTimeout == 0 {
		o.DeliveryTimeout = 30 * time.Second
	}
	if o.RouteWait == 0 {
		o.RouteWait = o.DeliveryTimeout
	}
	if o.StalledAfter == 0 {
		o.StalledAfter = 5 * time.Second
	}
	if o.ReturnEvery == 0 {
		o.ReturnEvery = 15 * time.Second
	}
	if o.IdleLink == 0 {
		o.IdleLink = time.Minute // a wildcard row can name a great many targets
	}
	if o.Spool == 0 {
		o.Spool = 4 << 30
	}
	if o.ID == "" {
		o.ID = NewID()
	}
	if o.Name == "" {
		o.Name = "fingerpost-" + o.ID[:8]
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}
