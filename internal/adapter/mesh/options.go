package mesh

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// Options of a Mesh. The zero value is usable.
type Options struct {
	Name    string // of this router, what the method rid answers; empty: that of the node
	Version string // what the method version answers, with "fingerpost_" before it

	EID uint64 // marks commands that were seen, 2^32 or more; 0: drawn by lot

	Policy         string            // how one of several exposers is chosen: first_up (empty), round_robin, less_busy
	Admins         []string          // names that may give privileged commands; nil: boss
	Tenants        map[string]string // pins by tenant ("." for names without one): with it a name may be registered
	Server         bool              // it relays nothing between peers: they reach what is here by other wires, and that reaches them (relay_rule)
	Authenticated  bool              // nobody is taken who has not proven a name
	Overwrite      bool              // a second connection of a name ends the first; else it is refused
	AlwaysReactive bool              // components get publishes without the command reactive
	AllowShutdown  bool              // shutdown ends the process; else the listeners of the mesh alone
	Shutdown       func()            // ends the process
	Debug          func(on bool)     // sets the level of the log; nil: it stays

	// ReloadAdmins reads admins and tenants as they are configured now; nil: they stay.
	ReloadAdmins func() (admins []string, tenants map[string]string, err error)

	Keys         string            // directory of public keys and secrets; empty: those that are registered are kept in memory
	Acks         string            // directory that keeps what is not acknowledged; empty: it is forgotten with the router
	RetentionDir string            // directory that keeps what is published; empty: memory
	Grants       *routetable.Table // who may use private topics; nil: a table in memory

	Retention      time.Duration // how long publishes are kept for components that come later; 0 is 24 h, negative not at all
	RetentionBytes int           // and how many bytes of them at most; 0 is 256 MiB. In memory at most 16 MiB

	AckTimeout       time.Duration // for an ack of a publish; 0 is 2 s
	SendRetries      int           // how often one is sent again; 0 is 10, -1 never
	RequestTimeout   time.Duration // for the answer of a method; 0 is 20 s
	ChallengeTimeout time.Duration // for the answer of a challenge; 0 is 3 s
	GreetingWait     time.Duration // for an identity, before the challenge is sent unasked; 0 is 500 ms
	PingEvery        time.Duration // over WebSocket; 0 is 30 s

	Connections int // of peers; 0 is 10000
	Names       int // of components that something is kept for, and of keys that are registered; 0 is twice Connections
	Topics      int // subscriptions and methods of one peer, and a quarter of those of all; 0 is 100000

	MaxMessage int // bytes; 0 is 16 MiB less 16 KiB, which is the most
	HardQueue  int // bytes that may wait for one peer; 0 is 16 MiB
	HardCount  int // publishes that may wait for one peer's acks; 0 is 5000

	Origins []string // web pages that may connect; see websocket.Gate

	Log *slog.Logger // nil: no log

	memory *memory.Account // of the node's budget; set by New
}

func (o Options) withDefaults(n *forwarder.Node) Options {
	o.Name = cmp.Or(o.Name, n.Name())
	o.Version = cmp.Or(o.Version, "devel")
	o.AckTimeout = cmp.Or(o.AckTimeout, 2*time.Second)
	o.SendRetries = max(cmp.Or(o.SendRetries, 10), 0)
	o.RequestTimeout = cmp.Or(o.RequestTimeout, 20*time.Second)
	o.ChallengeTimeout = cmp.Or(o.ChallengeTimeout, 3*time.Second)
	o.GreetingWait = cmp.Or(o.GreetingWait, 500*time.Millisecond) // rembus.js needs about 100 ms
	o.PingEvery = cmp.Or(o.PingEvery, 30*time.Second)
	o.MaxMessage = min(cmp.Or(o.MaxMessage, wire.MaxMessage), wire.MaxMessage)
	o.Connections = cmp.Or(o.Connections, 10_000)
	o.Names = cmp.Or(o.Names, 2*o.Connections)
	o.Topics = cmp.Or(o.Topics, 100_000)
	o.Retention = cmp.Or(o.Retention, 24*time.Hour)
	if o.RetentionBytes = cmp.Or(o.RetentionBytes, 256<<20); o.RetentionDir == "" {
		o.RetentionBytes = min(o.RetentionBytes, 16<<20)
	}
	o.HardQueue = cmp.Or(o.HardQueue, 16<<20)
	o.HardCount = cmp.Or(o.HardCount, 5000)
	if o.Grants == nil {
		o.Grants = routetable.New()
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

func (o *Options) webSocket() websocket.Options {
	return websocket.Options{MaxMessage: o.MaxMessage, PingEvery: o.PingEvery, Memory: o.memory}
}
