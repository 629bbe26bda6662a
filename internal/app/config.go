package app

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/internal/store/spool"
	"github.com/fingerpost/fingerpost/routetable"
)

// Config is the router's configuration; the yaml tags are the keys of its file. The comments on the
// fields, here and in the structs below it, are the text of docs/configuration.md: each begins with
// the field's name, and ends with "Default: ..." unless the default is empty, false or a fixed
// number.
type Config struct {
	// Name is the router's name in logs and status pages, and its AMQP container id. Default:
	// `fingerpost-` and the start of the node id.
	Name string `yaml:"name"`
	// State is the directory that persists the route table, its history and the node id. Without it
	// nothing survives a restart.
	State string `yaml:"state"`
	// Listeners are the ports on which AMQP and Rembus clients connect. Default: one listener,
	// `amqp://127.0.0.1:5672`.
	Listeners []Listener `yaml:"listeners"`
	// HTTP configures the listener for the console, health probes, metrics, AMQP over WebSocket
	// (`/amqp`), the relay, events and the Rembus gateway.
	HTTP HTTP `yaml:"http"`
	// Tables are the table files to load. A file is loaded again when it changes.
	Tables []string `yaml:"tables"`
	// AnonymousRole is the role at `$management` of ANONYMOUS clients that are not local: `none`,
	// `viewer`, `operator` or `admin`. Default: `none`.
	AnonymousRole string `yaml:"anonymousRole"`
	// TrustLoopback treats clients on loopback as local, which gives them administrator rights
	// without a login. Turn it off behind a proxy that adds no `Forwarded` header or the like.
	// Default: `true`.
	TrustLoopback *bool `yaml:"trustLoopback"`
	// Addresses say whether the receivers of an address share its messages or each get a copy, if
	// they do not say so themselves. The first entry that matches decides, and overrides a
	// listener's `shared`. A reload affects the receivers that attach after it.
	Addresses []Address `yaml:"addresses"`
	// Log configures the router's log.
	Log Log `yaml:"log"`
	// DeadLetter is the name that failed messages are sent to: those that have no route, expire, are
	// rejected by a receiver, or run out of time or retries. The route column `dead-letter` overrides
	// it. See [Dead letters](dead-letters.md).
	DeadLetter string `yaml:"deadLetter"`
	// Limits are the bounds on the router's memory, queues, connections and waiting times.
	Limits Limits `yaml:"limits"`
	// ShutdownGrace is how long the router waits after SIGTERM for messages in flight to settle.
	ShutdownGrace Duration `yaml:"shutdownGrace"`
	// Users is the users file, as `routectl user add` writes it. It is read again when it changes.
	Users string `yaml:"users"`
	// Relay configures the Thuum relay: requests and responses on topics, over WebSockets at
	// `/api/{domain}/relay/connect` of the HTTP listener.
	Relay Relay `yaml:"relay"`
	// Mesh configures Rembus. Its ports are the `listeners` whose scheme begins with `rembus+`.
	Mesh Mesh `yaml:"mesh"`
	// Hops are the settings for dialling brokers and routers that routes name. A hop that is not listed
	// is dialled without a login. Password and certificate files are read again when they change.
	Hops []Hop `yaml:"hops"`
	// Sources are the queues of brokers that the router pulls messages from. A reload applies changes.
	Sources []Source `yaml:"sources"`
	// Events configures the EDRI event router. Its components connect by WebSocket at
	// `/router/manager` of the HTTP listener.
	Events Events `yaml:"events"`
	// Components configures the KubeFox component broker. Its components connect by gRPC, and HTTP
	// requests become their events.
	Components Components `yaml:"components"`
	// Cluster makes the router a member of a [cluster](cluster.md): routers with one table and one
	// address space. It needs `state`.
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
	// SASL lists the login mechanisms to offer (AMQP only). Without `ANONYMOUS` every client must
	// log in. Default: `ANONYMOUS`; with `users` also `SCRAM-SHA-256`, `SCRAM-SHA-512`,
	// `SCRAM-SHA-1` and `PLAIN`; with `tls.clientCA` also `EXTERNAL`.
	SASL []string `yaml:"sasl"`
	// AllowInsecurePlain offers `PLAIN` without TLS to clients that are not local (AMQP only).
	AllowInsecurePlain bool `yaml:"allowInsecurePlain"`
	// Direct lets senders use an AMQP URL as the address: if no route matches, the router dials it.
	Direct bool `yaml:"direct"`
	// Shared makes AMQP receivers on a plain name compete, so that each message goes to one of
	// them. A receiver can still ask for copies, by the capability `topic` or the distribution mode
	// `copy`.
	Shared bool `yaml:"shared"`
	// Streaming forwards a message over 1 MiB to AMQP receivers while it is still arriving. If
	// false, the message waits in the spool until it is complete. Default: `true`.
	Streaming *bool `yaml:"streaming"`
}

// HTTP configures the HTTP listener.
type HTTP struct {
	// Listen is `HOST:PORT`, or `off`. Default: `off`; `127.0.0.1:8080` if the router is started
	// with neither `--config` nor `--listen`.
	Listen string `yaml:"listen"`
	// TLS turns on HTTPS.
	TLS TLS `yaml:"tls"`
	// Origins lists the web origins that may open WebSockets and use the Rembus gateway and the HTTP API,
	// such as `https://app.example`, or `*`. Clients other than browsers are always allowed, and so are
	// the router's own pages under an IP address or `localhost`.
	Origins []string `yaml:"origins"`
	// Hosts lists the `Host` names that HTTP and WebSocket listeners on loopback accept, or `*`. IP
	// addresses and `localhost` are always accepted.
	Hosts []string `yaml:"hosts"`
	// SASL lists the login mechanisms of `/amqp`. Without `ANONYMOUS` the console needs a login
	// too. Default: as for a listener, but without `ANONYMOUS` if `users` is set and no AMQP
	// listener allows it.
	SASL []string `yaml:"sasl"`
	// AllowInsecurePlain offers `PLAIN` at `/amqp` without TLS to clients that are not local.
	AllowInsecurePlain bool `yaml:"allowInsecurePlain"`
	// Streaming is the same as `listeners[].streaming`, for `/amqp`. Default: `true`.
	Streaming *bool `yaml:"streaming"`
	// Metrics is `open`, or `login` to require the role `viewer` for `/metrics`. Default: `open`.
	Metrics string `yaml:"metrics"`
}

// Relay configures the relay protocol, which the HTTP listener serves.
type Relay struct {
	// Keys is the file of access keys, which is read again when it changes. Without it the relay is
	// off.
	Keys string `yaml:"keys"`
	// Busy is how long an op may wait for the receiving connection before it fails with `busy`.
	Busy Duration `yaml:"busy"`
	// MaxData limits the data in one op. A larger op fails with `bad_request`.
	MaxData Size `yaml:"maxData"`
	// MaxMessage limits a WebSocket message, which holds up to 100 ops. A larger one closes the
	// connection with code 1009. At most `256MiB`.
	MaxMessage Size `yaml:"maxMessage"`
}

// check says what is wrong, and under which key.
func (r *Relay) check() (key string, err error) {
	switch {
	case r.Busy < 0:
		return ".busy", errors.New("it cannot be negative")
	case r.MaxMessage > maxRelayMessage:
		return ".maxMessage", fmt.Errorf("%d is out of range: up to 256MiB", r.MaxMessage)
	case r.MaxData > maxRelayMessage || r.MaxMessage > 0 && r.MaxData > r.MaxMessage:
		return ".maxData", errors.New("no message can hold that much: it must not exceed relay.maxMessage")
	}
	return "", nil
}

const maxRelayMessage = 256 << 20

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
	// HardQueue is the length of a hop's send queue beyond which the router drops, and counts,
	// copies that credit cannot hold back: those of taps, and pre-settled ones whose other hops are
	// faster.
	HardQueue int `yaml:"hardQueue"`
	// HardQueueBytes is the same limit in bytes.
	HardQueueBytes Size `yaml:"hardQueueBytes"`
	// DeliveryTimeout is how long a message may wait to be sent to a hop.
	DeliveryTimeout Duration `yaml:"deliveryTimeout"`
	// RouteWait is how long a message on a link with a target waits for a route to appear. `0s`
	// turns waiting off. Default: `deliveryTimeout`.
	RouteWait *Duration `yaml:"routeWait"`
	// Spool limits the temporary files in `$TMPDIR` that hold large messages which would otherwise
	// block other links of their session. At least `16MiB`; `0` turns the spool off.
	Spool *Size `yaml:"spool"`
	// Connections limits client connections. One more is refused with an error. A reload applies it
	// to AMQP and the HTTP listener; the mesh and the relay also keep the limit that they started
	// with.
	Connections int `yaml:"connections"`
	// ConnectionsPerHost limits the connections from one IP address. Default: no limit.
	ConnectionsPerHost int `yaml:"connectionsPerHost"`
	// Sessions limits the sessions of one connection.
	Sessions int `yaml:"sessions"`
	// Links limits the links of one connection.
	Links int `yaml:"links"`
}

// spool is the limit as forwarder.Options has it.
func (l *Limits) spool() int64 {
	if l.Spool == nil {
		return 0
	}
	return max(int64(*l.Spool), 1)
}

// routeWait is the limit as forwarder.Options has it.
func (l *Limits) routeWait() time.Duration {
	if l.RouteWait == nil {
		return 0
	}
	return cmp.Or(time.Duration(*l.RouteWait), -1)
}

// Duration is a time, written as 30s or 500ms.
type Duration time.Duration

// UnmarshalYAML reads a duration.
func (d *Duration) UnmarshalYAML(n *yaml.Node) error {
	v, err := time.ParseDuration(n.Value)
	if err != nil {
		return fmt.Errorf("%q is not a duration of up to 2562047h: write 30s or 500ms", n.Value)
	}
	*d = Duration(v)
	return nil
}

// Size is a number of bytes, written as 64KiB, 16MiB, 1GiB or a plain number.
type Size uint64

// maxSize is the largest size that is taken: 1 TiB.
const maxSize uint64 = 1 << 40

var sizePattern = regexp.MustCompile(`^([0-9]+)\s*(|B|KiB|MiB|GiB)$`)

// UnmarshalYAML reads a size.
func (s *Size) UnmarshalYAML(n *yaml.Node) error {
	m := sizePattern.FindStringSubmatch(n.Value)
	if m == nil {
		return fmt.Errorf("%q is not a size: write 64KiB, 16MiB or a number of bytes", n.Value)
	}
	unit := uint64(1) << map[string]uint{"": 0, "B": 0, "KiB": 10, "MiB": 20, "GiB": 30}[m[2]]
	v, err := strconv.ParseUint(m[1], 10, 64)
	if err != nil || v > maxSize/unit {
		return fmt.Errorf("size %q is out of range: up to %dGiB", n.Value, maxSize>>30)
	}
	*s = Size(v * unit)
	return nil
}

// maxConfig is the largest configuration file that is read.
const maxConfig = 1 << 20

// ReadConfig reads router.yaml. Unknown keys are errors, with line and column.
func ReadConfig(file string) (Config, error) {
	var c Config
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
		return c, fmt.Errorf("%s: not a regular file", file) // to open a pipe may take for ever
	}
	f, err := os.Open(file)
	if err != nil {
		return c, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxConfig+1))
	if err != nil {
		return c, err
	}
	if len(text) > maxConfig {
		return c, fmt.Errorf("%s: larger than %d bytes", file, maxConfig)
	}
	if c, err = parseConfig(text); err != nil {
		var all faults
		for _, e := range Each(err) {
			all.add(fmt.Errorf("%s: %w", file, e))
		}
		return c, all.err()
	}
	c.file = file
	c.resolve(filepath.Dir(file))
	return c, nil
}

func parseConfig(text []byte) (Config, error) {
	var c Config
	var doc yaml.Node
	dec := yaml.NewDecoder(bytes.NewReader(text))
	if err := dec.Decode(&doc); err != nil {
		if errors.Is(err, io.EOF) {
			return c, nil
		}
		return c, err
	}
	if err := dec.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return c, errors.New("more than one document in the file")
	}
	if len(doc.Content) != 1 {
		return c, nil
	}
	if err := checkKeys(doc.Content[0], reflect.TypeOf(c), ""); err != nil {
		return c, err
	}
	if err := doc.Decode(&c); err != nil {
		return c, err
	}
	c.where = map[string]pos{}
	places(doc.Content[0], "", c.where)
	return c, nil
}

// Listen puts listeners on URLs, those of --listen, in the place of those of the file.
func (c *Config) Listen(urls []string) {
	c.Listeners = nil
	for _, u := range urls {
		c.Listeners = append(c.Listeners, Listener{URL: u})
	}
	c.given("listeners", "--listen")
}

// ListenHTTP puts the HTTP listener where --http says.
func (c *Config) ListenHTTP(address string) {
	c.HTTP.Listen = address
	c.given("http.listen", "--http")
}

// given notes that what is at a path, and below it, comes from a flag: what is wrong with it is said of that.
func (c *Config) given(path, flag string) {
	maps.DeleteFunc(c.where, func(at string, _ pos) bool { return strings.HasPrefix(at, path) })
	if c.flags == nil {
		c.flags = map[string]string{}
	}
	c.flags[path] = flag
}

// places notes where the values of a document are, by path.
func places(n *yaml.Node, path string, where map[string]pos) {
	if path != "" {
		where[path] = pos{n.Line, n.Column}
	}
	for i, v := range n.Content {
		switch {
		case n.Kind == yaml.SequenceNode:
			places(v, fmt.Sprintf("%s[%d]", path, i), where)
		case n.Kind == yaml.MappingNode && i%2 == 1:
			places(v, strings.TrimPrefix(path+"."+n.Content[i-1].Value, "."), where)
		}
	}
}

// at says where the configuration says what is wrong: at a path, or at the nearest one around it that it has, or by the flag.
func (c *Config) at(path string, err error) error {
	for at := path; at != ""; {
		if p, ok := c.where[at]; ok {
			return fmt.Errorf("%s: line %d: column %d: %s: %w", c.file, p.line, p.column, path, err)
		}
		if flag, ok := c.flags[at]; ok {
			return fmt.Errorf("%s: %w", flag, err)
		}
		at = at[:max(strings.LastIndexAny(at, ".["), 0)]
	}
	return fmt.Errorf("%s: %w", path, err)
}

// checkKeys holds a document to the keys of a struct, and its values to their types.
func checkKeys(n *yaml.Node, t reflect.Type, path string) error {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if n.Kind == yaml.AliasNode {
		return fmt.Errorf("line %d: column %d: %s: aliases are not read here: write the value out", n.Line, n.Column, orTop(path))
	}
	if n.Tag == "!!null" {
		return nil // as if the key were not there
	}
	kind, wanted := yaml.ScalarNode, "one value is"
	switch t.Kind() {
	case reflect.Slice:
		kind, wanted = yaml.SequenceNode, "a list is"
	case reflect.Map:
		kind, wanted = yaml.MappingNode, "a map, {name: value}, is"
	case reflect.Struct:
		kind, wanted = yaml.MappingNode, "a map of keys is"
	}
	if n.Kind != kind {
		if n.Kind == yaml.ScalarNode && reflect.PointerTo(t).Implements(unmarshaler) {
			return checkScalar(n, t, path)
		}
		if t.Kind() == reflect.Struct {
			return fmt.Errorf("line %d: column %d: %s: %s wanted here (%s)", n.Line, n.Column, orTop(path), wanted, strings.Join(keysOf(t), ", "))
		}
		return fmt.Errorf("line %d: column %d: %s: %s wanted here, not %s", n.Line, n.Column, orTop(path), wanted, kinds[n.Kind])
	}
	switch kind {
	case yaml.ScalarNode:
		return checkScalar(n, t, path)
	case yaml.SequenceNode:
		var all faults
		for i, e := range n.Content {
			all.add(checkKeys(e, t.Elem(), fmt.Sprintf("%s[%d]", path, i)))
		}
		return all.err()
	}
	return checkMap(n, t, path)
}

// kinds are what a document says instead of what is wanted.
var kinds = map[yaml.Kind]string{yaml.ScalarNode: "one value", yaml.SequenceNode: "a list", yaml.MappingNode: "a map"}

// checkScalar holds one value to its type.
func checkScalar(n *yaml.Node, t reflect.Type, path string) error {
	err := n.Decode(reflect.New(t).Interface())
	switch {
	case t.Kind() == reflect.Int && (err != nil || n.ShortTag() != "!!int"): // the YAML reader takes 1.5 for 1
		err = fmt.Errorf("%q: a whole number is wanted here", n.Value)
	case t.Kind() == reflect.Bool && err != nil:
		err = errors.New("write true or false")
	}
	if err != nil {
		return fmt.Errorf("line %d: column %d: %s: %w", n.Line, n.Column, orTop(path), err)
	}
	return nil
}

// checkMap holds the keys of a map to those of a struct, and what is under them to its type.
func checkMap(n *yaml.Node, t reflect.Type, path string) error {
	fields := map[string]reflect.Type{}
	var names []string
	if t.Kind() == reflect.Struct {
		names = keysOf(t)
		for f := range t.NumField() {
			fields[t.Field(f).Tag.Get("yaml")] = t.Field(f).Type
		}
	}
	var all faults
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, v := n.Content[i], n.Content[i+1]
		ft, ok := fields[k.Value]
		if t.Kind() == reflect.Map {
			ft, ok = t.Elem(), true
		}
		if !ok || k.Value == "" && t.Kind() == reflect.Struct {
			all.add(fmt.Errorf("line %d: column %d: unknown key %q in %s: the keys are %s", k.Line, k.Column, k.Value, orTop(path), strings.Join(names, ", ")))
			continue
		}
		if seen[k.Value] {
			all.add(fmt.Errorf("line %d: column %d: key %q occurs twice", k.Line, k.Column, k.Value))
		}
		seen[k.Value] = true
		all.add(checkKeys(v, ft, strings.TrimPrefix(path+"."+k.Value, ".")))
	}
	return all.err()
}

var unmarshaler = reflect.TypeFor[yaml.Unmarshaler]()

// keysOf gives the keys of a struct, in the order of its fields.
func keysOf(t reflect.Type) []string {
	var names []string
	for f := range t.NumField() {
		if key := t.Field(f).Tag.Get("yaml"); key != "" {
			names = append(names, key)
		}
	}
	return names
}

func orTop(path string) string {
	if path == "" {
		return "the configuration"
	}
	return path
}

// validate checks what can be checked without reading a file, and gives the parsed role.
func (c *Config) validate() (admin.Role, error) {
	var all faults
	role, err := admin.ParseRole(c.AnonymousRole)
	if err != nil {
		all.add(c.at("anonymousRole", err))
	}
	if err := routetable.CheckDeadLetter(c.DeadLetter); err != nil {
		all.add(c.at("deadLetter", err))
	}
	for i := range c.Listeners {
		if key, err := c.checkListener(&c.Listeners[i]); err != nil {
			all.add(c.at(fmt.Sprintf("listeners[%d]%s", i, key), err))
		}
	}
	if path, err := c.twice(); err != nil {
		all.add(c.at(path, err))
	}
	for i := range c.Hops {
		if key, err := c.Hops[i].check(); err != nil {
			all.add(c.at(fmt.Sprintf("hops[%d]%s", i, key), err))
		}
	}
	if key, err := c.HTTP.check(); err != nil {
		all.add(c.at("http"+key, err))
	}
	if key, err := c.checkHTTPAccess(); err != nil {
		all.add(c.at("http"+key, err))
	}
	if key, err := c.Relay.check(); err != nil {
		all.add(c.at("relay"+key, err))
	}
	if key, err := c.Mesh.check(func(key string) bool { _, ok := c.where[key]; return ok }); err != nil {
		all.add(c.at("mesh"+key, err))
	}
	if key, err := c.checkListeners(); err != nil {
		all.add(c.at("mesh"+key, err))
	}
	if key, err := c.Events.check(); err != nil {
		all.add(c.at("events"+key, err))
	}
	if key, err := c.Components.check(); err != nil {
		all.add(c.at("components"+key, err))
	}
	if path, err := c.checkCluster(); err != nil {
		all.add(c.at(path, err))
	}
	if key, err := c.NATS.check(); err != nil {
		all.add(c.at("nats"+key, err))
	}
	for i, o := range c.HTTP.Origins {
		if u, err := url.Parse(o); o != "*" && (err != nil || u.Scheme == "" || u.Host == "" || u.Path != "") {
			all.add(c.at(fmt.Sprintf("http.origins[%d]", i), fmt.Errorf("%q: write https://HOST[:PORT], as browsers do, or *", o)))
		}
	}
	all.add(c.checkSources())
	_, err = c.addressRules()
	all.add(err)
	all.add(c.checkLog())
	all.add(c.validateLimits())
	return role, all.err()
}

// twice finds a listener whose place is taken by one before. Port 0 is a free one each time.
func (c *Config) twice() (path string, err error) {
	seen := map[string]string{}
	taken := func(at, said, address string) error {
		if by, ok := seen[address]; ok {
			return fmt.Errorf("%s is there already, at %s: each listener needs its own port", said, by)
		}
		if !strings.HasSuffix(address, ":0") {
			seen[address] = at
		}
		return nil
	}
	for i := range c.Listeners {
		l, at := &c.Listeners[i], fmt.Sprintf("listeners[%d].url", i)
		address, err := listenAddress(l.URL)
		if err != nil {
			continue // which is told
		}
		if err := taken(at, l.URL, address); err != nil {
			return at, err
		}
	}
	for _, l := range []struct{ path, at string }{
		{"http.listen", c.HTTP.Listen}, {"components.grpc", c.Components.GRPC}, {"components.genesis", c.Components.Genesis}, {"nats.listen", c.NATS.Listen}, {"nats.cluster", c.NATS.Cluster},
	} {
		if !isOn(l.at) {
			continue
		}
		if err := taken(l.path, l.at, l.at); err != nil {
			return l.path, err
		}
	}
	return "", nil
}

// on tells whether there is an HTTP listener.
func (h *HTTP) on() bool { return h.Listen != "" && h.Listen != "off" }

// check says what is wrong, and under which key, without reading files.
func (h *HTTP) check() (key string, err error) {
	if h.on() {
		_, port, err := net.SplitHostPort(h.Listen)
		if err != nil {
			return ".listen", fmt.Errorf("%q: write HOST:PORT, or off", h.Listen)
		}
		if err := checkPort(port); err != nil {
			return ".listen", fmt.Errorf("%q: %w", h.Listen, err)
		}
	}
	if err := h.TLS.check("tls"); err != nil {
		return ".tls", err
	}
	return "", nil
}

// check holds what is there to be a certificate with its key; name is that of the key.
func (t *TLS) check(name string) error {
	if *t != (TLS{}) && (t.Cert == "" || t.Key == "") {
		return fmt.Errorf("write %s: {cert: FILE, key: FILE}", name)
	}
	return nil
}

func checkPort(port string) error {
	if n, err := strconv.ParseUint(port, 10, 64); err != nil || n > 65535 {
		return fmt.Errorf("port %q is out of range", port)
	}
	return nil
}

func (c *Config) validateLimits() error {
	var all faults
	l := &c.Limits
	for _, n := range []struct {
		name string
		v    int
		most int
	}{
		{"linkCredit", l.LinkCredit, 1 << 24}, {"softQueue", l.SoftQueue, 1 << 24}, {"hardQueue", l.HardQueue, 1 << 24}, {"connections", l.Connections, 1 << 24},
		{"connectionsPerHost", l.ConnectionsPerHost, 1 << 24}, {"sessions", l.Sessions, 1 << 16}, {"links", l.Links, 1 << 24},
	} {
		if n.v < 0 || n.v > n.most {
			all.add(c.at("limits."+n.name, fmt.Errorf("%d is out of range: up to %d", n.v, n.most)))
		}
	}
	if l.MaxFrame != 0 && (l.MaxFrame < 512 || l.MaxFrame > 16<<20) {
		all.add(c.at("limits.maxFrame", fmt.Errorf("%d is out of range: 512 to 16MiB", l.MaxFrame)))
	}
	if l.Memory != 0 && l.Memory < memory.MinLimit {
		all.add(c.at("limits.memory", fmt.Errorf("%d bytes is too little: write 16MiB or more, or 0 for 60 %% of the available memory", l.Memory)))
	}
	if l.Spool != nil && *l.Spool != 0 && *l.Spool < spool.FileSize {
		all.add(c.at("limits.spool", fmt.Errorf("%d is too little: 16MiB or more, or 0 for none", *l.Spool)))
	}
	all.add(c.validateQueues())
	if l.DeliveryTimeout < 0 {
		all.add(c.at("limits.deliveryTimeout", errors.New("it cannot be negative")))
	}
	if l.RouteWait != nil && *l.RouteWait < 0 {
		all.add(c.at("limits.routeWait", errors.New("it cannot be negative")))
	}
	if c.ShutdownGrace < 0 {
		all.add(c.at("shutdownGrace", errors.New("it cannot be negative")))
	}
	return all.err()
}

// validateQueues holds the limits of queues to their order: what is dropped at the hard limit has been held back from the soft one on.
func (c *Config) validateQueues() error {
	l := &c.Limits
	for _, q := range []struct {
		name                     string
		soft, hard               uint64
		defaultSoft, defaultHard uint64
	}{
		{"Queue", uint64(l.SoftQueue), uint64(l.HardQueue), forwarder.DefaultSoftQueue, forwarder.DefaultHardQueue},
		{"QueueBytes", uint64(l.SoftQueueBytes), uint64(l.HardQueueBytes), forwarder.DefaultSoftQueueBytes, forwarder.DefaultHardQueueBytes},
	} {
		soft, hard, named := cmp.Or(q.soft, q.defaultSoft), cmp.Or(q.hard, q.defaultHard), "soft"
		if q.hard != 0 {
			named = "hard"
		}
		if hard < soft {
			return c.at("limits."+named+q.name, fmt.Errorf("soft%s is %d, and hard%s %d: the hard limit cannot be the smaller one", q.name, soft, q.name, hard))
		}
	}
	return nil
}

// listenSchemes are what listeners speak.
var listenSchemes = []string{"amqp", "amqps", "ws", "wss", "rembus+ws", "rembus+wss", "rembus+tcp", "rembus+tls"}

// listenAddress gives host:port of a listener's URL.
func listenAddress(text string) (string, error) {
	u, err := url.Parse(text)
	if err != nil {
		return "", fmt.Errorf("%q: not a URL: write amqp://127.0.0.1:5672", text)
	}
	switch {
	case !slices.Contains(listenSchemes, u.Scheme):
		return "", fmt.Errorf("%q: scheme %q is not offered: write amqp://HOST:PORT, or %s", text, u.Scheme, strings.Join(listenSchemes[1:], ", "))
	case u.Scheme[0] == 'w' && u.Port() == "":
		return "", fmt.Errorf("%q: write %s://HOST:PORT", text, u.Scheme)
	case u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Host == "":
		return "", fmt.Errorf("%q: write %s://HOST:PORT and nothing more", text, u.Scheme)
	}
	host, port := u.Hostname(), u.Port()
	if port == "" {
		port = map[string]string{"amqp": "5672", "amqps": "5671", "rembus+ws": "8338", "rembus+wss": "8338", "rembus+tcp": "8337", "rembus+tls": "8337"}[u.Scheme]
	}
	if err := checkPort(port); err != nil {
		return "", fmt.Errorf("%q: %w", text, err)
	}
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return host + ":" + port, nil
}
