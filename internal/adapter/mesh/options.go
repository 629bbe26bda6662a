package mesh

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// Options configure a Mesh. The zero value is usable.
type Options struct {
	Name    string // returned by the method rid; the default is the node's name
	Version string // returned by the method version, after "fingerpost_"

	// LastingName identifies the router, or its cluster, to the routers that hold publishes for it.
	// It is empty if the router has no identity that survives a restart.
	LastingName string

	InCluster bool // the router is a member of a cluster: see members.go, and call NoteMembersLinked

	EID uint64 // marks flooded commands and is at least 2^32; 0 picks one at random

	Policy         string            // picks an exposer: first_up (default), round_robin or less_busy
	Admins         []string          // names that may run privileged commands; nil means "boss"
	Tenants        map[string]string // holds registration PINs by tenant; "." is the default tenant
	Server         bool              // stops relaying between peers; other protocols still reach them
	Authenticated  bool              // requires every peer to prove its name
	Overwrite      bool              // lets a name's new connection replace its old one
	AlwaysReactive bool              // delivers publishes without the command reactive
	AllowShutdown  bool              // lets the command shutdown end the process, not just the mesh
	Shutdown       func()            // ends the process
	Debug          func(on bool)     // sets the log level; it may be nil

	// ReloadAdmins reads the configured admins and tenants for load_config. It may be nil.
	ReloadAdmins func() (admins []string, tenants map[string]string, err error)

	Keys         string            // the directory of keys and secrets; empty means memory
	Acks         string            // the directory of ack logs; empty means none
	RetentionDir string            // the directory of the retention log; empty means memory
	TakersFile   string            // persists the takers (see package handover); empty means none
	Grants       *routetable.Table // holds the private topics; nil means a table in memory

	Retention      time.Duration // limits the age of retained publishes; 0 is 24 h, negative is off
	RetentionBytes int           // limits their size; 0 is 256 MiB, and memory holds at most 16 MiB

	AckTimeout       time.Duration // the wait before a publish is resent; 0 is 2 s
	SendRetries      int           // limits the resends; 0 is 10, -1 is none
	RequestTimeout   time.Duration // the wait for a response; 0 is 20 s
	ChallengeTimeout time.Duration // the wait for a proof; 0 is 3 s
	GreetingWait     time.Duration // the wait before an unsolicited challenge; 0 is 500 ms
	PingEvery        time.Duration // the WebSocket ping interval; 0 is 30 s

	Connections int // limits the connections; 0 is 10000
	Names       int // limits the named sessions, and the registered keys; 0 is twice Connections
	Topics      int // limits one peer's subscriptions and methods (see fullQuotas); 0 is 100000

	MaxMessage int // limits a message's bytes; the default and maximum is wire.MaxMessage
	HardQueue  int // limits the bytes queued for one peer; 0 is 16 MiB
	HardCount  int // limits the publishes queued for one peer; 0 is 5000

	Origins []string // lists the web pages that may connect; see websocket.Gate

	Log *slog.Logger // may be nil

	memory *memory.Account // set by New
}

func (o Options) withDefaults(n *dataplane.Node) Options {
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
	o.RetentionBytes = cmp.Or(o.RetentionBytes, 256<<20)
	if o.RetentionDir == "" {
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
