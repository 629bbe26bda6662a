package app

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/store/spool"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// check says what is wrong, and under which key.
func (r *Relay) check() (key string, err error) {
	switch {
	case r.Busy < 0:
		return ".busy", errors.New("it cannot be negative")
	case r.MaxMessage > maxRelayMessage:
		return ".maxMessage", fmt.Errorf("%d is out of range: up to 256MiB", r.MaxMessage)
	case r.MaxData > maxRelayMessage || (r.MaxMessage > 0 && r.MaxData > r.MaxMessage):
		return ".maxData", errors.New("no message can hold that much: it must not exceed relay.maxMessage")
	}
	return "", nil
}

const maxRelayMessage = 256 << 20

// validate checks what can be checked without reading a file, and returns the parsed anonymousRole.
func (c *Config) validate() (access.Role, error) {
	var all faults
	role, err := access.ParseRole(c.AnonymousRole)
	if err != nil {
		all.add(c.at("anonymousRole", err))
	}
	if err := routetable.CheckDeadLetter(c.DeadLetter); err != nil {
		all.add(c.at("deadLetter", err))
	}
	if err := checkFanOut(c.FanOut); err != nil {
		all.add(c.at("fanOut", err))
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
	if key, err := c.OAuth.check(); err != nil {
		all.add(c.at("oauth"+key, err))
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
	all.add(c.checkNATSPorts())
	for i, o := range c.HTTP.Origins {
		if u, err := url.Parse(o); o != "*" && (err != nil || u.Scheme == "" || u.Host == "" || u.Path != "") {
			all.add(c.at(fmt.Sprintf("http.origins[%d]", i), fmt.Errorf("%q: write https://HOST[:PORT], as browsers do, or *", o)))
		}
	}
	all.add(c.checkJoin())
	all.add(c.checkSources())
	_, err = c.addressRules()
	all.add(err)
	all.add(c.checkLog())
	all.add(c.validateLimits())
	return role, all.err()
}

// twice finds a listener whose address an earlier listener already uses. Port 0 never conflicts.
func (c *Config) twice() (path string, err error) {
	seen := map[string]string{}
	taken := func(at, said, address string) error {
		if by, ok := seen[address]; ok {
			return fmt.Errorf("%s is already used, at %s: each listener needs its own port", said, by)
		}
		if !strings.HasSuffix(address, ":0") {
			seen[address] = at
		}
		return nil
	}
	for i := range c.Listeners {
		l := &c.Listeners[i]
		at := fmt.Sprintf("listeners[%d].url", i)
		address, err := listenAddress(l.URL)
		if err != nil {
			continue // checkListener reports it.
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
	_, key, err = h.ProxyProtocol.networks()
	return key, err
}

// check returns an error if only a part of the certificate and its key is set. name is the
// configuration key, for the error.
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
		name  string
		value int
		most  int
	}{
		{"linkCredit", l.LinkCredit, 1 << 24}, {"softQueue", l.SoftQueue, 1 << 24}, {"hardQueue", l.HardQueue, 1 << 24}, {"connections", l.Connections, 1 << 24},
		{"connectionsPerHost", l.ConnectionsPerHost, 1 << 24}, {"sessions", l.Sessions, 1 << 16}, {"links", l.Links, 1 << 24},
	} {
		if n.value < 0 || n.value > n.most {
			all.add(c.at("limits."+n.name, fmt.Errorf("%d is out of range: up to %d", n.value, n.most)))
		}
	}
	if l.MaxFrame != 0 && (l.MaxFrame < 512 || l.MaxFrame > 16<<20) {
		all.add(c.at("limits.maxFrame", fmt.Errorf("%d is out of range: 512 to 16MiB", l.MaxFrame)))
	}
	if l.Memory != 0 && l.Memory < memory.MinLimit {
		all.add(c.at("limits.memory", fmt.Errorf("%d bytes is too small: write 16MiB or more, or 0 for 60 %% of the available memory", l.Memory)))
	}
	if l.Spool != nil && *l.Spool != 0 && *l.Spool < spool.FileSize {
		all.add(c.at("limits.spool", fmt.Errorf("%d is too small: write 16MiB or more, or 0 for none", *l.Spool)))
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
	if c.ShutdownSpread < 0 {
		all.add(c.at("shutdownSpread", errors.New("it cannot be negative")))
	}
	return all.err()
}

// validateQueues checks that no hard queue limit is below its soft limit. Senders must be held back
// at the soft limit before copies are dropped at the hard one.
func (c *Config) validateQueues() error {
	l := &c.Limits
	for _, q := range []struct {
		name                     string
		soft, hard               uint64
		defaultSoft, defaultHard uint64
	}{
		{"Queue", uint64(l.SoftQueue), uint64(l.HardQueue), dataplane.DefaultSoftQueue, dataplane.DefaultHardQueue},
		{"QueueBytes", uint64(l.SoftQueueBytes), uint64(l.HardQueueBytes), dataplane.DefaultSoftQueueBytes, dataplane.DefaultHardQueueBytes},
	} {
		soft := cmp.Or(q.soft, q.defaultSoft)
		hard := cmp.Or(q.hard, q.defaultHard)
		named := "soft"
		if q.hard != 0 {
			named = "hard"
		}
		if hard < soft {
			return c.at("limits."+named+q.name, fmt.Errorf("soft%s is %d, and hard%s %d: the hard limit cannot be the smaller one",
				q.name, soft, q.name, hard))
		}
	}
	return nil
}

// listenSchemes are the URL schemes of listeners.
var listenSchemes = []string{"amqp", "amqps", "ws", "wss", "rembus+ws", "rembus+wss", "rembus+tcp", "rembus+tls"}

// listenAddress returns the host:port of a listener's URL.
func listenAddress(text string) (string, error) {
	u, err := url.Parse(text)
	if err != nil {
		return "", fmt.Errorf("%q: not a URL: write amqp://127.0.0.1:5672", text)
	}
	switch {
	case !slices.Contains(listenSchemes, u.Scheme):
		return "", fmt.Errorf("%q: scheme %q is not supported: write amqp://HOST:PORT, or %s",
			text, u.Scheme, strings.Join(listenSchemes[1:], ", "))
	case u.Scheme[0] == 'w' && u.Port() == "":
		return "", fmt.Errorf("%q: write %s://HOST:PORT", text, u.Scheme)
	case u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Host == "":
		return "", fmt.Errorf("%q: write %s://HOST:PORT and nothing more", text, u.Scheme)
	}
	host := u.Hostname()
	port := u.Port()
	if port == "" {
		port = map[string]string{
			"amqp":       "5672",
			"amqps":      "5671",
			"rembus+ws":  "8338",
			"rembus+wss": "8338",
			"rembus+tcp": "8337",
			"rembus+tls": "8337",
		}[u.Scheme]
	}
	if err := checkPort(port); err != nil {
		return "", fmt.Errorf("%q: %w", text, err)
	}
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return host + ":" + port, nil
}
