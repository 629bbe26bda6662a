package app

import (
	"cmp"
	"maps"
	"strings"
	"time"
)

// Config is the router's configuration; the yaml tags are the keys of its file. The comments on the
// fields, here and in the structs below it, are the text of docs/reference/configuration.md: each begins with
// the field's name, and ends with "Default: ..." unless the default is empty, false or a fixed
// number.
type Config struct {
	// Name is the router's name in logs and status pages, and the start of its AMQP container
	// ids. Default: `fingerpost-` and the start of the node id.
	Name string `yaml:"name"`
	// State is the directory that persists the route table, its history and the node id, and
	// the acknowledged Rembus publishes and events that wait for an AMQP hop. With `off`
	// nothing survives a restart. Default: [`fingerpost-state/PORT`](operating.md#the-state-directory)
	// beside this file.
	State string `yaml:"state"`
	// Listeners are the ports on which AMQP and Rembus clients connect. Default: one listener,
	// `amqp://127.0.0.1:5672`. A member of a cluster also listens on an `amqp://` address in
	// `cluster.advertise`, and only there if that is on loopback.
	Listeners []Listener `yaml:"listeners"`
	// HTTP configures the listener for the console, health probes, metrics, AMQP over WebSocket
	// (`/amqp`), the relay, events and the Rembus gateway.
	HTTP HTTP `yaml:"http"`
	// Tables are the table files to load. A file is loaded again when it changes.
	Tables []string `yaml:"tables"`
	// AnonymousRole is the role at `$management` of ANONYMOUS clients that are not local: `none`,
	// `viewer`, `operator` or `admin`. Default: `none`.
	AnonymousRole string `yaml:"anonymousRole"`
	// TrustLoopback treats clients on loopback as local, which makes them administrators where
	// they need no login. Turn it off behind a proxy that does not add `Forwarded` or a similar
	// header. Default: `true`.
	TrustLoopback *bool `yaml:"trustLoopback"`
	// Addresses say whether the receivers of an address share its messages or each get a copy,
	// unless a receiver asks for one of the two itself. The first entry that matches decides, and
	// overrides a listener's `shared`. A reload affects the receivers that attach after it.
	Addresses []Address `yaml:"addresses"`
	// Log configures the router's log.
	Log Log `yaml:"log"`
	// DeadLetter is the name that failed messages are sent to. The route option `dead-letter` overrides
	// it. See [Dead letters](../guides/recipes.md#keep-dead-letters).
	DeadLetter string `yaml:"deadLetter"`
	// FanOut says what becomes of a sender's message if a required route of its fan-out leads to a
	// name without a receiver. With `strict`, the message waits and fails as it would for that
	// route alone. With `lenient`, the other routes get it, and decide its outcome. A source's
	// messages always wait. Default: `strict`.
	FanOut string `yaml:"fanOut"`
	// Limits are the bounds on the router's memory, queues, connections and waiting times.
	Limits Limits `yaml:"limits"`
	// ShutdownGrace is how long the router waits after SIGTERM for messages in flight to settle. See
	// [Shutdown](operating.md#shutdown).
	ShutdownGrace Duration `yaml:"shutdownGrace"`
	// ShutdownSpread is the time over which the router [closes](operating.md#shutdown) its passed
	// clients and those of other protocols after SIGTERM, so that they do not all log in elsewhere at once.
	// Default: `0s`.
	ShutdownSpread Duration `yaml:"shutdownSpread"`
	// Users is the users file, as `routectl user add` writes it. It is read again when it changes.
	// With it every client must log in, unless `sasl` names `ANONYMOUS`.
	Users string `yaml:"users"`
	// OAuth lets clients log in with a JWT of up to 16 KiB: as the `PLAIN` password with any user name, or
	// over HTTP as a Bearer token. The token's `sub` is the user name, and its
	// [scopes](../guides/security.md#tokens) give the rights. The highest role applies, but a token with
	// `edit` or `edit-to` is at most an `operator`. A token is refused if it has none of these scopes, or
	// has any other scope that begins with `fingerpost.` in any letter case. It is also refused if it
	// lacks `exp`, has `cnf`, or has the `typ` of another kind of token. A reload that changes `oauth`
	// closes the connections that logged in with a token.
	OAuth OAuth `yaml:"oauth"`
	// Relay configures the Thuum relay: requests and responses on topics, over WebSockets at
	// `/api/{domain}/relay/connect` of the HTTP listener.
	Relay Relay `yaml:"relay"`
	// Mesh configures Rembus. Its ports are the `listeners` whose scheme begins with `rembus+`.
	Mesh Mesh `yaml:"mesh"`
	// Hops are the settings for dialling brokers and routers that routes name. A hop that is not
	// listed is dialled without a login. Password and certificate files are read again when they
	// change. A change applies to new connections. If open connections use a different `dial`,
	// `proxy`, `virtualHost`, `user` or `login`, the log and `routectl hops` report them.
	Hops []Hop `yaml:"hops"`
	// Join makes the router a [site of a hub](../guides/joining-a-hub.md). Senders at the hub and at its
	// other sites then reach this router's receivers of the listed names, without routes.
	Join Join `yaml:"join"`
	// Sources are the queues of brokers that the router pulls messages from.
	Sources []Source `yaml:"sources"`
	// Events configures the EDRI event router. Its components connect by WebSocket at
	// `/router/manager` of the HTTP listener.
	Events Events `yaml:"events"`
	// Components configures the KubeFox component broker. Its components connect by gRPC, and HTTP
	// requests become their events.
	Components Components `yaml:"components"`
	// Cluster makes the router a member of a [cluster](../concepts/cluster.md): routers with one table and one
	// address space. It needs a state directory.
	Cluster Cluster `yaml:"cluster"`
	// NATS configures the NATS that holds a cluster's log and connects component brokers. It is used
	// only with `cluster` or `components.file`. A plain string is short for `{url: STRING}`.
	NATS NATS `yaml:"nats"`
	// TableCredentials lets the router log in with a user and password written in a route's
	// address.
	TableCredentials bool `yaml:"tableCredentials"`

	file  string            // the file that it was read from
	where map[string]pos    // positions of keys, by path: listeners[0].tls.cert
	flags map[string]string // flags that override the file, by path

	hasDefaultListeners bool // see ListenByDefault
	hasVariablePort     bool // see the function of this name

	stateChoice stateChoice
	shellPaths  []string // paths, as written, that match shellSyntax
}

// pos is a place in a file.
type pos struct{ line, column int }

// Listener is a port on which clients connect.
type Listener struct {
	// URL is where to listen, as `SCHEME://HOST:PORT`. The schemes are `amqp` and `amqps`; `ws` and
	// `wss` for AMQP over WebSocket; and `rembus+ws`, `rembus+wss`, `rembus+tcp` and `rembus+tls`.
	// Port 0 picks a free port. Default: required.
	URL string `yaml:"url"`
	// TLS is the certificate of an `amqps`, `wss`, `rembus+wss` or `rembus+tls` listener.
	TLS TLS `yaml:"tls"`
	// ProxyProtocol takes the clients' addresses from the load balancers in front of the listener.
	ProxyProtocol ProxyProtocol `yaml:"proxyProtocol"`
	// SASL lists the login mechanisms to offer (AMQP only). Without `ANONYMOUS` every client must
	// log in. If the home's hop has `login: client`, the list may have `XOAUTH2` and `MSSBCBS`.
	// Default: with `users`, `SCRAM-SHA-256`, `SCRAM-SHA-512`, `SCRAM-SHA-1` and `PLAIN`; with `oauth`,
	// `PLAIN`; with `tls.clientCA`, `EXTERNAL`; and `ANONYMOUS` only if
	// [nobody can log in](access.md#logins) at any listener.
	SASL []string `yaml:"sasl"`
	// AllowInsecurePlain offers `PLAIN` and `XOAUTH2` without TLS to clients that are not local (AMQP only).
	AllowInsecurePlain bool `yaml:"allowInsecurePlain"`
	// Direct lets senders use an AMQP URL as the address: if no route matches, the router dials it.
	Direct bool `yaml:"direct"`
	// Shared makes AMQP receivers on a plain name compete, so that each message goes to one of
	// them. A receiver can still ask for copies, by the capability `topic` or the distribution mode
	// `copy`.
	Shared bool `yaml:"shared"`
	// Streaming forwards a very large message to AMQP receivers while it is still arriving. If
	// false, the message waits in the spool until it is complete. Default: `true`.
	Streaming *bool `yaml:"streaming"`
	// RejectFailures says which AMQP senders get [a rejection](delivery.md#rejectfailures) instead of
	// `released` and `modified`: with `true` all but other routers, and with `false` none.
	// Without it, those that do not list both outcomes. Default: not set.
	RejectFailures *bool `yaml:"rejectFailures"`
	// RouteBy says [which address decides](amqp.md#sending) if a message has a `to`, and its link
	// another target. With `to`, that address does if it has a route. `target` matters only for the
	// links of routers and Messengers. Default: the target.
	RouteBy string `yaml:"routeBy"`
	// RouteWait replaces `limits.routeWait` for the AMQP senders of this listener. `0s` turns waiting
	// off. Unlike that key, it also bounds the wait of [senders with a
	// store](delivery.md#senders-with-a-store). Default: `limits.routeWait`.
	RouteWait *Duration `yaml:"routeWait"`
	// IdleTimeout is the heartbeat interval that the router asks of AMQP clients, from `1s` to `24h`. A
	// client that is silent for twice as long is disconnected. A listener with `home` uses its broker's
	// interval instead. If the key is not set, the interval is 60 s. Any value turns [the early
	// failover](failures.md#the-rule) off. Default: not set.
	IdleTimeout Duration `yaml:"idleTimeout"`
	// Home names a link route, which is looked up when a client connects (AMQP only). Its broker is the
	// listener's [default broker](../concepts/link-routes.md#the-home), also for `$management`, so
	// `routectl` needs another listener.
	Home string `yaml:"home"`
	// OtherProtocols is `home` to relay connections that are not AMQP 1.0 to the home, byte for byte.
	// Examples are AMQP 0-9-1, Core, OpenWire, STOMP and MQTT. See [Other
	// protocols](../guides/fronting-a-broker.md#other-protocols). Default: such connections are refused.
	OtherProtocols string `yaml:"otherProtocols"`
	// Send lists the addresses for which a client may use message routes if the home broker checked
	// its login (`hops[].login`). The entries are patterns, as in a user's `send` list. If the
	// broker accepts any login, anybody can use these addresses. The listener must have `home`.
	Send []string `yaml:"send"`
}

// HTTP configures the HTTP listener.
type HTTP struct {
	// Listen is `HOST:PORT`, or `off`. Default: `off`; `127.0.0.1:8080` if the router is started
	// with neither `--config` nor `--listen`.
	Listen string `yaml:"listen"`
	// TLS turns on HTTPS.
	TLS TLS `yaml:"tls"`
	// ProxyProtocol takes the clients' addresses from the load balancers in front of the listener.
	ProxyProtocol ProxyProtocol `yaml:"proxyProtocol"`
	// Origins lists the web origins that may open WebSockets and use the Rembus gateway and the
	// HTTP API, such as `https://app.example`, or `*`. Clients other than browsers are always
	// allowed, and so are the router's own pages when they are opened at an IP address or
	// `localhost`.
	Origins []string `yaml:"origins"`
	// Hosts lists the `Host` names that HTTP and WebSocket listeners on loopback accept, or `*`. IP
	// addresses and `localhost` are always accepted.
	Hosts []string `yaml:"hosts"`
	// SASL lists the login mechanisms of `/amqp`. Without `ANONYMOUS` the console needs a login
	// too. Default: as for a listener.
	SASL []string `yaml:"sasl"`
	// AllowInsecurePlain offers `PLAIN` at `/amqp` without TLS to clients that are not local.
	AllowInsecurePlain bool `yaml:"allowInsecurePlain"`
	// Streaming is the same as `listeners[].streaming`, for `/amqp`. Default: `true`.
	Streaming *bool `yaml:"streaming"`
	// RejectFailures is the same as `listeners[].rejectFailures`, for `/amqp`. Default: not set.
	RejectFailures *bool `yaml:"rejectFailures"`
	// RouteBy is the same as `listeners[].routeBy`, for `/amqp`.
	RouteBy string `yaml:"routeBy"`
	// Metrics is `open`, or `login` to require the role `viewer` for `/metrics`. Default: `open`.
	Metrics string `yaml:"metrics"`
	// Profiles serves Go's profiles to admins, at `/debug/pprof/`.
	Profiles bool `yaml:"profiles"`
}

// Relay configures the relay protocol, which the HTTP listener serves.
type Relay struct {
	// Keys is the file of access keys, which is read again when it changes. Without it the relay is
	// off.
	Keys string `yaml:"keys" form:"secret"`
	// Busy is how long an op may wait for the receiving connection before it fails with `busy`.
	Busy Duration `yaml:"busy"`
	// MaxData limits the data in one op. A larger op fails with `bad_request`.
	MaxData Size `yaml:"maxData"`
	// MaxMessage limits a WebSocket message, which holds up to 100 ops. A larger one closes the
	// connection with code 1009. At most `256MiB`.
	MaxMessage Size `yaml:"maxMessage"`
}

// Limits bound what the router holds. Zero selects the default, except in the pointer fields.
type Limits struct {
	// Memory limits the memory that the messages of all protocols occupy. At least `16MiB`.
	// Default: 60 % of the cgroup's or the machine's memory.
	Memory Size `yaml:"memory"`
	// MaxFrame is the largest AMQP frame, from 512 bytes to `16MiB`. Default: `64KiB`.
	MaxFrame Size `yaml:"maxFrame"`
	// MaxMessage is the largest AMQP message. A larger one closes its link. Default: no limit.
	MaxMessage Size `yaml:"maxMessage"`
	// LinkCredit is how many messages a sender may have in flight on one link. Senders of large
	// messages get less credit.
	LinkCredit int `yaml:"linkCredit"`
	// SoftQueue is the length of a hop's send queue at which its senders get no more credit.
	SoftQueue int `yaml:"softQueue"`
	// SoftQueueBytes is the same limit in bytes.
	SoftQueueBytes Size `yaml:"softQueueBytes"`
	// HardQueue is the length of a hop's send queue beyond which the router drops and counts the [copies
	// that credit cannot hold back](limits.md#copies-that-can-be-dropped).
	HardQueue int `yaml:"hardQueue"`
	// HardQueueBytes is the same limit in bytes.
	HardQueueBytes Size `yaml:"hardQueueBytes"`
	// DeliveryTimeout is how long a message [may wait](delivery.md#how-long-a-copy-waits) for a hop that
	// does not work.
	DeliveryTimeout Duration `yaml:"deliveryTimeout"`
	// RouteWait is how long a message on a link with a target waits for a route to appear. `0s`
	// turns waiting off. It does not apply to [senders with a store](delivery.md#senders-with-a-store).
	// Default: `deliveryTimeout`.
	RouteWait *Duration `yaml:"routeWait"`
	// Spool limits the temporary files in `$TMPDIR`. They hold large messages that would block other
	// links of their session. At least `16MiB`; `0` turns the spool off.
	Spool *Size `yaml:"spool"`
	// Connections limits client connections. Further connections are refused with an error. A
	// reload applies the new limit to AMQP and the HTTP listener. The mesh and the relay also keep
	// the limit that they started with. Connections from other cluster members do not count toward
	// this limit or `connectionsPerHost`.
	Connections int `yaml:"connections"`
	// ConnectionsPerHost limits the AMQP connections from one IP address. Default: no limit.
	ConnectionsPerHost int `yaml:"connectionsPerHost"`
	// Sessions limits the sessions of one connection.
	Sessions int `yaml:"sessions"`
	// Links limits the links of one connection.
	Links int `yaml:"links"`
}

// spool converts the limit for dataplane.Options, where 0 is the default.
func (l *Limits) spool() int64 {
	if l.Spool == nil {
		return 0
	}
	return max(int64(*l.Spool), 1)
}

// routeWaitOption converts a key routeWait for the node, where 0 is the default and a negative
// value turns waiting off.
func routeWaitOption(configured *Duration) time.Duration {
	if configured == nil {
		return 0
	}
	return cmp.Or(time.Duration(*configured), -1)
}

// Listen replaces the file's listeners with the URLs of --listen.
func (c *Config) Listen(urls []string) {
	c.Listeners = nil
	for _, u := range urls {
		c.Listeners = append(c.Listeners, Listener{URL: u})
	}
	c.given("listeners", "--listen")
}

// ListenHTTP sets the HTTP listener's address from --http.
func (c *Config) ListenHTTP(address string) {
	c.HTTP.Listen = address
	c.given("http.listen", "--http")
}

// given records that the value at a path, and everything below it, comes from a flag. Errors in
// that value then name the flag.
func (c *Config) given(path, flag string) {
	maps.DeleteFunc(c.where, func(at string, _ pos) bool { return strings.HasPrefix(at, path) })
	if c.flags == nil {
		c.flags = map[string]string{}
	}
	c.flags[path] = flag
}

// on reports whether there is an HTTP listener.
func (h *HTTP) on() bool { return h.Listen != "" && h.Listen != "off" }
