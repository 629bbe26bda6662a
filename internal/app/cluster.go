package app

import (
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/cluster"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/web"
	"github.com/fingerpost/fingerpost/routetable"
)

// Cluster configures the router as a member of a cluster.
type Cluster struct {
	// Name is the cluster's name, the same at every member: up to 64 letters, digits, `-` and `_`.
	// Without it the router is in no cluster.
	Name string `yaml:"name"`
	// Advertise is the `amqp://HOST:PORT` or `amqps://HOST:PORT` at which the other members reach
	// this router. Default: the first `amqp` or `amqps` listener, unless it listens on all
	// addresses.
	Advertise string `yaml:"advertise"`
	// ForgetAfter is how long the routes to a silent member's receivers remain after its connection
	// is closed. It is also how long a starting member waits for a silent member, or for one that
	// has not reached it yet. `0s` removes the routes at once. Default: `30s`.
	ForgetAfter *Duration `yaml:"forgetAfter"`
	// PreferLocal gives a message to a competing consumer at the sender's member, unless one
	// elsewhere is less busy. Use it if the members are far apart. By default, equally busy
	// consumers [take turns](cluster.md#competing-consumers).
	PreferLocal bool `yaml:"preferLocal"`
}

// forgetAfter converts the setting for dataplane.Options, where 0 is the default and a negative
// value means at once.
func (c *Cluster) forgetAfter() time.Duration {
	if c.ForgetAfter == nil {
		return 0
	}
	return cmp.Or(time.Duration(*c.ForgetAfter), -1)
}

var (
	clusterName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)
	memberName  = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}$`)
)

func (c *Config) inCluster() bool { return c.Cluster.Name != "" }

// Advertise sets the URL of --advertise, so that the members of a cluster can share one file.
func (c *Config) Advertise(url string) {
	c.Cluster.Advertise = url
	c.given("cluster.advertise", "--advertise")
}

// ListenByDefault sets the listeners of a router that is given none. A member must listen where it
// tells the others to dial it. An amqps address needs a certificate, and thus a configured listener.
func (c *Config) ListenByDefault() {
	const local = "amqp://127.0.0.1:5672"
	c.hasDefaultListeners = true
	advertised := c.Cluster.Advertise
	if !strings.HasPrefix(advertised, "amqp://") || c.checkAdvertise() != nil {
		c.Listen([]string{local})
		return
	}
	urls := []string{local, advertised}
	if address, _ := listenAddress(advertised); IsLoopbackAddress(address) {
		urls = urls[1:]
	}
	c.Listen(urls)
	c.given("listeners", "cluster.advertise")
}

// checkCluster says what is wrong, and at which path.
func (c *Config) checkCluster() (path string, err error) {
	switch {
	case !c.inCluster() && c.Cluster.Advertise == "":
		return "", nil
	case !c.inCluster():
		return "cluster.name", errors.New("it is missing: give every member the same name, or remove cluster")
	case !clusterName.MatchString(c.Cluster.Name):
		return "cluster.name", fmt.Errorf("%q: write up to 64 letters, digits, - and _", c.Cluster.Name)
	case c.State == "":
		return "cluster", errors.New("a member needs a state directory, for its copy of the table: set state to a directory")
	case c.Name != "" && !memberName.MatchString(c.Name):
		return "name", fmt.Errorf("%q: the name of a member is up to 128 letters, digits, -, _ and dots", c.Name)
	case c.Cluster.ForgetAfter != nil && *c.Cluster.ForgetAfter < 0:
		return "cluster.forgetAfter", errors.New("it cannot be negative")
	case c.NATS.URL == "off":
		return "nats", errors.New("a cluster keeps its log in NATS: configure the embedded server, or name external ones")
	}
	return "cluster.advertise", c.checkAdvertise()
}

func (c *Config) checkAdvertise() error {
	const hint = "write amqp://HOST:PORT or amqps://HOST:PORT, where the other members reach this router"
	text := c.Cluster.Advertise
	if text == "" {
		if first := firstAMQP(c.listenerURLs()); first == "" || isWildcard(first) {
			return errors.New("it is missing, and no listener gives an address: " + hint)
		}
		return nil
	}
	address, err := listenAddress(text)
	if err != nil || firstAMQP([]string{text}) == "" || isWildcard(text) || strings.HasSuffix(address, ":0") {
		return fmt.Errorf("%q: %s", routetable.MaskUserinfo(text), hint)
	}
	return nil
}

func (c *Config) listenerURLs() (urls []string) {
	for _, l := range c.Listeners {
		urls = append(urls, l.URL)
	}
	return urls
}

// firstAMQP returns the first URL of AMQP over TCP, or "".
func firstAMQP(urls []string) string {
	for _, u := range urls {
		if strings.HasPrefix(u, "amqp://") || strings.HasPrefix(u, "amqps://") {
			return u
		}
	}
	return ""
}

func isWildcard(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Hostname() == "" || net.ParseIP(u.Hostname()).IsUnspecified())
}

// openCluster loads the cluster's routes into the table, if the router is a member.
func (a *App) openCluster(name, id string) (err error) {
	if c := &a.config; c.inCluster() {
		a.member, err = cluster.Open(a.core, cluster.Options{
			Cluster: c.Cluster.Name,
			Name:    name,
			NodeID:  id,
			State:   c.State,
			Log:     a.log,
			Routing: a.routing,
		})
	}
	return err
}

// startCluster begins to follow the cluster's log. The listeners are open.
func (a *App) startCluster(name string) error {
	if a.member == nil {
		return nil
	}
	advertise := cmp.Or(a.config.Cluster.Advertise, firstAMQP(a.urls))
	return a.member.Start(a.nats, advertise, func(key ed25519.PrivateKey, peers []cluster.Peer) {
		members := make([]dataplane.Member, len(peers))
		for i, p := range peers {
			members[i] = dataplane.Member{Name: p.Name, URL: p.Advertise, Key: p.Key[:], NodeID: p.NodeID}
		}
		a.links.SetMembers(members)
		if err := a.node.SetMembers(name, key, members); err != nil {
			a.log.Error("cluster: a member cannot be used", "error", err)
		}
	})
}

// routing returns what the router tells the other members of its connections and settings.
func (a *App) routing() cluster.Routing {
	r := cluster.Routing{Settings: *a.settings.Load(), RelayDomains: a.relay.Domains(), IsStopping: a.isStopping.Load()}
	for _, m := range a.node.Members() {
		r.Connections = append(r.Connections, cluster.Connection{Member: m.Name, Connected: m.Connected, Reason: m.Reason, IsShutDown: m.IsShutDown})
	}
	for _, p := range admin.PassedLinksOf(a.core).Problems() {
		if p.State == admin.StandbyInUse {
			r.Standbys = append(r.Standbys, p.Reason)
		}
	}
	for _, link := range a.links.States() {
		if link.Problem != nil {
			r.MissingLinks = append(r.MissingLinks, cluster.MissingLink{
				Member:   link.Member,
				Protocol: link.Protocol,
				Reason:   link.Problem.Error(),
			})
		}
	}
	return r
}

// commonSettings returns digests of the keys that must be equal at all members, or else a message's
// handling would depend on the member at which it arrives. Members of different releases compare
// the digests, so their form must not change.
func (c *Config) commonSettings() map[string][]byte {
	addresses := sha256.New()
	for _, a := range c.Addresses {
		fmt.Fprintf(addresses, "%d:%s %s\n", len(a.Pattern), a.Pattern, a.Distribution)
	}
	deadLetter := sha256.Sum256([]byte(c.DeadLetter))
	settings := map[string][]byte{"addresses": addresses.Sum(nil), "deadLetter": deadLetter[:]}
	if c.hasStrictFanOut() {
		settings[cluster.SettingFanOut] = []byte(FanOutStrict)
	}
	return settings
}

// clusterMetrics returns the source of the cluster's metrics, or nil.
func (a *App) clusterMetrics() func() web.Cluster {
	if a.member == nil {
		return nil
	}
	return func() web.Cluster {
		c := web.Cluster{Status: a.member.Status(), Others: a.node.Members(), Links: a.links.States()}
		c.Log, c.Chunks = a.member.Redundancy()
		return c
	}
}

// isReady reports whether clients should be sent to this router.
func (a *App) isReady() bool {
	if !a.ready.Load() || !a.node.Joined() {
		return false
	}
	return a.member == nil || (a.hasLinks.Load() && a.hasClusterTable() && a.member.Status().State != cluster.StateRefused)
}

// hasClusterTable reports whether a member has a table to route by: the cluster's, which comes with
// the list of members, or one that it has brought along.
func (a *App) hasClusterTable() bool {
	return a.member.Status().Members > 0 || !a.member.Table().Snapshot().IsBlank()
}

// memberCAs returns the CAs that verify the other members: the system's, and those of nats.tls.ca.
// It returns nil if there are only the system's.
func (c *Config) memberCAs() (*x509.CertPool, error) {
	if !c.inCluster() || c.NATS.TLS.CA == "" {
		return nil, nil
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	if err := addAuthorities(pool, c.NATS.TLS.CA); err != nil {
		return nil, c.at("nats.tls.ca", err)
	}
	return pool, nil
}

// rereadMemberCAs applies a changed file of nats.tls.ca to new connections to the other members.
// The caller holds a.secret.mu.
func (a *App) rereadMemberCAs() error {
	pool, err := a.secret.config.memberCAs()
	if err != nil || pool.Equal(a.secret.hops.MemberCAs) {
		return err
	}
	a.secret.hops.MemberCAs = pool
	a.node.SetHops(a.secret.hops)
	return nil
}

// closeState closes NATS and the state directory, when nothing else uses them.
func (a *App) closeState() {
	var err error
	if a.member != nil {
		err = a.member.Close()
	}
	if a.nats != nil {
		a.nats.Close()
	}
	if err := errors.Join(err, a.table.Close()); err != nil {
		a.log.Error("failed to close the state directory", "error", err)
	}
}
