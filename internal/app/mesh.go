package app

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/auth"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Mesh configures Rembus. Its listeners are the entries of Config.Listeners whose scheme begins
// with "rembus+".
type Mesh struct {
	// EID is the id with which this router marks the commands that it has seen: `auto` for a random
	// one, or a number from 2^32 up. Default: `auto`.
	EID string `yaml:"eid"`
	// Policy chooses among the components that expose a method: `first_up`, `round_robin` or
	// `less_busy`. Default: `first_up`.
	Policy string `yaml:"policy"`
	// Admins lists the components that may give privileged commands, if they are local or have
	// authenticated. `[]` allows nobody. Default: `[boss]`.
	Admins []string `yaml:"admins"`
	// Tenants maps each tenant to its PIN, which lets a component register a key for its name.
	// Names without a tenant belong to the tenant `"."`. A PIN is written out, or given as a
	// secret.
	Tenants map[string]string `yaml:"tenants" form:"value"`
	// Keys is the directory of the components' public keys and secrets. Default: `mesh/keys` in
	// `state`; with `state: off`, memory.
	Keys string `yaml:"keys"`
	// Server stops the router from forwarding between Rembus components and routers. They can still
	// exchange messages with AMQP clients and the other systems.
	Server bool `yaml:"server"`
	// Authenticated requires every connection to prove its name within 3 s. Until it has done so, a
	// connection is served only if it is local, and the router has no logins. A reload that turns it on
	// closes the connections. Default: `true` if [anybody can log in](access.md#logins).
	Authenticated *bool `yaml:"authenticated"`
	// Overwrite lets a second connection with the same name replace the first. If false, the second
	// is refused.
	Overwrite bool `yaml:"overwrite"`
	// Reactive says when a subscriber starts to get publishes: `asked` (after its command
	// `reactive`) or `always`. Default: `asked`.
	Reactive string `yaml:"reactive"`
	// AllowShutdown lets the command `shutdown` stop the whole router. If false, it closes only the
	// Rembus listeners and connections.
	AllowShutdown bool `yaml:"allowShutdown"`
	// AckTimeout is how long to wait for the acknowledgement of a publish.
	AckTimeout Duration `yaml:"ackTimeout"`
	// SendRetries is how many times an unacknowledged publish is sent again, at most 1000. `-1`
	// means never.
	SendRetries int `yaml:"sendRetries"`
	// RequestTimeout is how long to wait for the response of a method.
	RequestTimeout Duration `yaml:"requestTimeout"`
	// MaxMessage is the largest message, from `1KiB` to `16MiB`. The router needs the last 16 KiB
	// of that maximum for its envelope. Default: `16MiB`.
	MaxMessage Size `yaml:"maxMessage"`
	// Retention is how long publishes are retained for components that subscribe or reconnect
	// later. `-1s` retains nothing.
	Retention Duration `yaml:"retention"`
	// RetentionBytes limits the retained publishes; each byte of a message counts twice. At least
	// `4MiB`. With `state: off` at most 16 MiB are retained.
	RetentionBytes Size `yaml:"retentionBytes"`
	// Names limits the component names for which the router keeps state. `routectl clear --origin
	// peer:NAME/` forgets a name. Default: twice `limits.connections`.
	Names int `yaml:"names"`
	// Topics limits the subscriptions and methods of one peer; all peers together may have four
	// times as many. A long topic or method name counts once more for every 64 bytes of its length.
	Topics int `yaml:"topics"`
	// HTTPSubscribe lets anybody set a component's subscriptions and methods through the HTTP
	// gateway.
	HTTPSubscribe bool `yaml:"httpSubscribe"`
	// Peers lists the routers to connect to. A lost connection is opened again. The members of a
	// cluster need no entries for each other.
	Peers []MeshPeer `yaml:"peers"`
}

// MeshPeer is another router of the mesh.
type MeshPeer struct {
	// URL is the peer's address, with the scheme `ws`, `wss`, `tcp` or `tls`. Default: required.
	URL string `yaml:"url"`
	// As is the name under which this router connects. Both ends call the link `peer:NAME`.
	// The text after its first dot is the only tenant that the link carries.
	// Default: the router's `name`.
	As string `yaml:"as"`
	// Failovers lists URLs to try in turn while `url` is unreachable.
	Failovers []string `yaml:"failovers"`
	// KeyFile is the PEM file of the private key that proves the name.
	KeyFile string `yaml:"keyFile" form:"secret"`
	// Secret is a shared secret, in place of `keyFile`.
	Secret Secret `yaml:"secret"`
	// SecretFile is short for `secret: {file: PATH}`.
	SecretFile string `yaml:"secretFile"`
	// CA is the PEM file of the CAs that verify a `wss` or `tls` peer. Default: the system's CAs.
	CA string `yaml:"ca"`
}

// meshIsAuthenticated returns mesh.authenticated, or its default.
func (c *Config) meshIsAuthenticated() bool {
	if c.Mesh.Authenticated == nil {
		return c.canAnybodyLogIn()
	}
	return *c.Mesh.Authenticated
}

var policies = []string{"", "first_up", "round_robin", "less_busy"}

// unless lists the keys that must not be written as 0, since 0 would silently select the default.
// write says what to write instead.
var unless = []struct{ key, write string }{
	{"ackTimeout", "write 1ms or more"}, {"requestTimeout", "write 1ms or more"}, {"sendRetries", "-1 turns it off"}, {"maxMessage", "the minimum is 1KiB"},
	{"retention", "-1s turns it off"}, {"retentionBytes", "the minimum is 4MiB"}, {"names", "the minimum is 1"}, {"topics", "the minimum is 1"},
}

// check says what is wrong, and under which key. written reports whether the file has a key.
func (m *Mesh) check(written func(key string) bool) (key string, err error) {
	zero := map[string]bool{
		"ackTimeout": m.AckTimeout == 0, "requestTimeout": m.RequestTimeout == 0, "sendRetries": m.SendRetries == 0, "maxMessage": m.MaxMessage == 0,
		"retention": m.Retention == 0, "retentionBytes": m.RetentionBytes == 0, "names": m.Names == 0, "topics": m.Topics == 0,
	}
	for _, u := range unless {
		if zero[u.key] && written("mesh."+u.key) {
			return "." + u.key, fmt.Errorf("it cannot be 0: %s", u.write)
		}
	}
	if key, err := m.checkValues(); err != nil {
		return key, err
	}
	if key, err := m.checkPeople(); err != nil {
		return key, err
	}
	return m.checkPeers()
}

func (m *Mesh) checkValues() (key string, err error) {
	_, err = m.mark()
	switch {
	case err != nil:
		return ".eid", err
	case !slices.Contains(policies, m.Policy):
		return ".policy", fmt.Errorf("no policy %q: choose from %s", m.Policy, strings.Join(policies[1:], ", "))
	case !slices.Contains([]string{"", "asked", "always"}, m.Reactive):
		return ".reactive", fmt.Errorf("%q is not known: write asked or always", m.Reactive)
	case m.AckTimeout < 0:
		return ".ackTimeout", errors.New("it cannot be negative")
	case m.RequestTimeout < 0:
		return ".requestTimeout", errors.New("it cannot be negative")
	case (m.MaxMessage != 0 && m.MaxMessage < 1<<10) || m.MaxMessage > 16<<20:
		return ".maxMessage", fmt.Errorf("%d is out of range: 1KiB to 16MiB", m.MaxMessage)
	case (m.RetentionBytes != 0 && m.RetentionBytes < 4<<20) || m.RetentionBytes > 1<<40:
		return ".retentionBytes", fmt.Errorf("%d is out of range: 4MiB to 1024GiB", m.RetentionBytes)
	case m.Names < 0:
		return ".names", errors.New("it cannot be negative")
	case m.Topics < 0 || m.Topics > 10_000_000:
		return ".topics", fmt.Errorf("%d is out of range: 1 to 10000000", m.Topics)
	case m.SendRetries < -1 || m.SendRetries > 1000:
		return ".sendRetries", fmt.Errorf("%d is out of range: -1 to 1000", m.SendRetries)
	}
	return "", nil
}

// checkPeople checks the keys admins and tenants.
func (m *Mesh) checkPeople() (key string, err error) {
	for i, name := range m.Admins {
		err := mesh.CheckName(name)
		if err == nil && slices.Contains(m.Admins[:i], name) {
			err = fmt.Errorf("%q is listed twice", name)
		}
		if err != nil {
			return fmt.Sprintf(".admins[%d]", i), err
		}
	}
	for _, tenant := range slices.Sorted(maps.Keys(m.Tenants)) {
		switch {
		case tenant != "." && (tenant == "" || tenant[0] == '.' || mesh.CheckName("x."+tenant) != nil):
			return ".tenants", fmt.Errorf("%q is not a tenant: write the part of a component's name after the first dot, or \".\" for names without a dot", tenant)
		case m.Tenants[tenant] == "":
			return ".tenants." + tenant, errors.New("the pin is empty: with it anybody could register a name")
		}
	}
	return "", nil
}

func (m *Mesh) checkPeers() (key string, err error) {
	links := map[string]bool{}
	for i := range m.Peers {
		p := &m.Peers[i]
		key, err := p.check()
		if url, _ := mesh.CheckPeer(p.URL); err == nil && links[p.As+" "+url] {
			key = ".url"
			err = fmt.Errorf("%s is listed twice with the same name: remove it, or give it another as", p.URL)
		} else {
			links[p.As+" "+url] = true
		}
		if err != nil {
			return fmt.Sprintf(".peers[%d]%s", i, key), err
		}
	}
	return "", nil
}

func (p *MeshPeer) check() (key string, err error) {
	url, err := mesh.CheckPeer(p.URL)
	if err != nil {
		return ".url", err
	}
	urls := []string{url}
	for i, u := range p.Failovers {
		url, err := mesh.CheckPeer(u)
		if err == nil && slices.Contains(urls, url) {
			err = fmt.Errorf("%s is listed twice", u)
		}
		if err != nil {
			return fmt.Sprintf(".failovers[%d]", i), err
		}
		urls = append(urls, url)
	}
	secure := func(url string) bool { return strings.HasPrefix(url, "wss:") || strings.HasPrefix(url, "tls:") }
	switch {
	case p.As != "" && mesh.CheckName(p.As) != nil:
		return ".as", mesh.CheckName(p.As)
	case p.KeyFile != "" && p.SecretFile != "":
		return ".secretFile", errors.New("set keyFile or secretFile, not both")
	case p.CA != "" && !slices.ContainsFunc(urls, secure):
		return ".ca", errors.New("it is for wss and tls peers, and this peer has no such URL")
	}
	return "", nil
}

// mark parses the eid. It returns 0 for auto.
func (m *Mesh) mark() (uint64, error) {
	if m.EID == "" || m.EID == "auto" {
		return 0, nil
	}
	n, err := strconv.ParseUint(m.EID, 0, 64)
	if err != nil || n < 1<<32 {
		return 0, fmt.Errorf("eid %q: write auto, or a number from 4294967296 to 18446744073709551615", m.EID)
	}
	return n, nil
}

// files returns the settings that name files.
func (m *Mesh) files() []*string {
	names := []*string{&m.Keys}
	for i := range m.Peers {
		p := &m.Peers[i]
		names = append(names, &p.KeyFile, &p.SecretFile, &p.CA)
	}
	return names
}

// options reads the files of a peer. After an error, key is the configuration key at fault.
func (p *MeshPeer) options(name string) (o mesh.PeerOptions, key string, err error) {
	o = mesh.PeerOptions{URL: p.URL, As: cmp.Or(p.As, name), Failovers: p.Failovers}
	if p.CA != "" {
		o.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
		if o.TLS.RootCAs, err = readAuthorities(p.CA); err != nil {
			return o, ".ca", err
		}
	}
	if p.SecretFile != "" {
		o.Secret, err = readPassword(p.SecretFile)
		return o, ".secretFile", err
	}
	if p.KeyFile != "" {
		var text []byte
		if text, err = readSecret(p.KeyFile); err == nil {
			o.Key, err = auth.ParseKey(p.KeyFile, text)
		}
	}
	return o, ".keyFile", err
}

// checkListeners checks the mesh's settings against the listeners.
func (c *Config) checkListeners() (key string, err error) {
	listens := slices.ContainsFunc(c.Listeners, func(l Listener) bool { return isRembus(l.URL) })
	if c.Mesh.HTTPSubscribe && !(listens && c.HTTP.on()) {
		return ".httpSubscribe", errors.New("it needs http.listen and a listener with a rembus+ scheme")
	}
	if c.inCluster() { // The members share one file, and each ignores itself.
		return "", nil
	}
	for i, p := range c.Mesh.Peers {
		url, _ := mesh.CheckPeer(p.URL)
		for _, l := range c.Listeners {
			if own, err := mesh.CheckPeer(strings.TrimPrefix(l.URL, "rembus+")); err == nil && isRembus(l.URL) && own == url {
				return fmt.Sprintf(".peers[%d].url", i), fmt.Errorf("%s is this router: a peer must be another one", p.URL)
			}
		}
	}
	return "", nil
}

// checkMesh reads the files of the mesh.
func (c *Config) checkMesh() error {
	if info, err := os.Stat(c.Mesh.Keys); c.Mesh.Keys != "" && err == nil && !info.IsDir() {
		return c.at("mesh.keys", fmt.Errorf("%s is not a directory", c.Mesh.Keys))
	}
	for i := range c.Mesh.Peers {
		if _, key, err := c.Mesh.Peers[i].options(""); err != nil {
			return c.at(fmt.Sprintf("mesh.peers[%d]%s", i, key), err)
		}
	}
	return nil
}

// tenantProblems lists the links that take a tenant from the router's name alone.
func (c *Config) tenantProblems() (all []problem.Problem) {
	tenant := wire.TenantOf(c.Name)
	for i, p := range c.Mesh.Peers {
		if p.As != "" || tenant == "." {
			continue
		}
		key := fmt.Sprintf("mesh.peers[%d].as", i)
		all = append(all, problem.Problem{
			Severity: problem.SeverityWarning, Type: problem.TypeConfiguration, Name: key, State: "one-tenant",
			Reason: fmt.Sprintf("the router's name %s has a dot; its mesh link to %s carries only the tenant %s", c.Name, p.URL, tenant),
			Advice: fmt.Sprintf("set the key as (%s) to a name without a dot, or to this name if you mean that tenant", key),
		})
	}
	return all
}

// joinMesh connects to the routers that are configured.
func (a *App) joinMesh(name string) error {
	for i := range a.config.Mesh.Peers {
		o, key, err := a.config.Mesh.Peers[i].options(name)
		if err == nil {
			key = ""
			err = a.mesh.Connect(o)
		}
		if err != nil {
			return &ConfigError{a.config.at(fmt.Sprintf("mesh.peers[%d]%s", i, key), err)}
		}
	}
	return nil
}

// isRembus reports whether a listener's URL has a Rembus scheme.
func isRembus(url string) bool { return strings.HasPrefix(url, "rembus+") }

// startMesh creates the node's mesh, with a separate table for its private topics.
func (a *App) startMesh(core *admin.Core, name string) (err error) {
	c := &a.config.Mesh
	keys := c.Keys
	acks := ""
	rest := ""
	takers := ""
	eid, err := c.mark()
	if err != nil {
		return err
	}
	if a.config.State == "" {
		a.grants = routetable.New()
	} else {
		dir := filepath.Join(a.config.State, "mesh")
		if a.grants, err = routetable.Open(filepath.Join(dir, "grants"), a.log); err != nil {
			return err
		}
		if keys == "" {
			keys = filepath.Join(dir, "keys")
		}
		acks = filepath.Join(dir, "acks")
		rest = filepath.Join(dir, "rest")
		takers = filepath.Join(dir, "routers")
	}
	o := mesh.Options{
		Name: name, Version: Version, EID: eid, Policy: c.Policy, Tenants: c.Tenants, Server: c.Server, Authenticated: a.config.meshIsAuthenticated(), Overwrite: c.Overwrite, AllowShutdown: c.AllowShutdown,
		Shutdown: sync.OnceFunc(func() { close(a.shutdown) }), Keys: keys, Acks: acks, RetentionDir: rest, Grants: a.grants, AckTimeout: time.Duration(c.AckTimeout), SendRetries: c.SendRetries,
		MaxMessage: int(c.MaxMessage), Retention: time.Duration(c.Retention), RetentionBytes: int(c.RetentionBytes), Names: c.Names, Topics: c.Topics,
		RequestTimeout: time.Duration(c.RequestTimeout), Connections: a.config.Limits.Connections, Origins: a.config.HTTP.Origins, Log: a.log,
	}
	o.TakersFile = takers
	o.LastingName = a.config.lastingName(a.node.ID())
	if a.config.Cluster.Name != "" {
		o.LastingName = "cluster/" + a.config.Cluster.Name
	}
	o.AlwaysReactive = c.Reactive == "always"
	o.InCluster = a.config.inCluster()
	o.Admins = c.Admins
	o.ReloadAdmins = func() ([]string, map[string]string, error) {
		now, err := a.load()
		return now.Mesh.Admins, now.Mesh.Tenants, err
	}
	if h, ok := a.log.Handler().(interface{ Debug(on bool) }); ok {
		o.Debug = h.Debug
	}
	a.mesh = mesh.New(a.node, core, o)
	return a.mesh.LoadTakers()
}

// ShutdownAsked returns a channel that is closed when an admin of the mesh has asked the program to
// stop, and mesh.allowShutdown permits that.
func (a *App) ShutdownAsked() <-chan struct{} { return a.shutdown }

// listenMesh opens a Rembus listener and returns its URL. path locates its certificate in the configuration.
func (a *App) listenMesh(l *Listener, address, path string) (string, error) {
	scheme, _, _ := strings.Cut(l.URL, "://")
	bound, err := a.mesh.Listen(mesh.ListenOptions{
		Address: address, TLS: a.secret.listenerTLS(path), WebSocket: strings.HasPrefix(scheme, "rembus+ws"),
		ProxyFrom: l.ProxyProtocol.balancers(),
	})
	if err != nil {
		return "", err
	}
	return scheme + "://" + bound.String(), nil
}

// gateway returns the handler for Rembus over HTTP, or nil if there is no Rembus listener.
func (a *App) gateway() http.Handler {
	if !slices.ContainsFunc(a.config.Listeners, func(l Listener) bool { return isRembus(l.URL) }) {
		return nil
	}
	return a.mesh.Gateway(a.config.Mesh.HTTPSubscribe)
}

// stopMesh ends the mesh, and closes its table.
func (a *App) stopMesh(ctx context.Context) {
	if a.mesh != nil {
		a.mesh.Stop(ctx)
	}
	if a.grants == nil {
		return
	}
	if err := a.grants.Close(); err != nil {
		a.log.Error("failed to close the table of private topics", "error", err)
	}
}
