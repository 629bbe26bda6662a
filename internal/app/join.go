package app

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// Join names a site's hub, and the names that the site shares with it.
type Join struct {
	// URL is the hub: `amqp://HOST:PORT` or `amqps://HOST:PORT`. The entry of `hops` that has this
	// `url` gives the login and the settings of TLS. It needs `names`.
	URL string `yaml:"url"`
	// Names lists the names that the site shares with the hub, in the format of an [allow
	// list](access.md#allow-lists), so `*` is every plain name. The only scheme that may be listed
	// is `topic:`, and only at a router without a Rembus listener. Replies need no entry.
	Names []string `yaml:"names"`
}

// SetJoin replaces the key join.url with the value of --join.
func (c *Config) SetJoin(url string) {
	c.Join.URL = url
	c.given("join.url", "--join")
}

// SetJoinNames replaces the key join.names with the values of --join-names.
func (c *Config) SetJoinNames(names []string) {
	c.Join.Names = names
	c.given("join.names", "--join-names")
}

// checkJoin returns every mistake in the join that can be found without asking the hub.
func (c *Config) checkJoin() error {
	j := &c.Join
	if j.URL == "" && len(j.Names) == 0 {
		return nil
	}
	var all faults
	if j.URL == "" {
		all.add(c.at("join.names", errors.New(
			"there is no hub to share them with: set join.url or --join to the hub's URL, such as amqps://hub.example")))
	} else if err := c.checkHubURL(); err != nil {
		all.add(c.at("join.url", err))
	}
	if len(j.Names) == 0 {
		all.add(c.at("join.url", errors.New(
			`the site shares no name: list the names in join.names or --join-names, such as "orders/*"`)))
	}
	for i, name := range j.Names {
		if err := c.checkJoinName(name); err != nil {
			all.add(c.at(fmt.Sprintf("join.names[%d]", i), err))
		}
	}
	return all.err()
}

// The node checks a URL and its names together. To give each mistake its own place in the file, the
// configuration checks one value at a time, beside one of these valid ones.
const (
	validHub  = "amqp://hub"
	validName = "name"
)

func (c *Config) checkHubURL() error {
	switch scheme, _, hasScheme := strings.Cut(strings.ToLower(c.Join.URL), "://"); {
	case scheme == "ws" || scheme == "wss":
		return errors.New("write amqp://HOST or amqps://HOST here, and the WebSocket's URL in the dial of the hub's entry in hops")
	case hasScheme && scheme != "amqp" && scheme != "amqps":
		return errors.New("a site reaches its hub by AMQP: write amqp://HOST:PORT or amqps://HOST:PORT")
	}
	if err := dataplane.CheckJoin(c.Join.URL, []string{validName}); err != nil {
		return err
	}
	hub, err := parsePeer(c.Join.URL)
	if err != nil {
		return err
	}
	for _, at := range c.hubAddresses(hub) {
		if c.isOwnAddress(at) {
			return fmt.Errorf("%s is this router: name the hub, which must be another router", at.Text)
		}
	}
	return nil
}

func (c *Config) checkJoinName(name string) error {
	if err := dataplane.CheckJoin(validHub, []string{name}); err != nil {
		return err
	}
	rembus := slices.IndexFunc(c.Listeners, func(l Listener) bool { return isRembus(l.URL) })
	if rembus >= 0 && isTopicPattern(name) {
		return fmt.Errorf("%q is a topic, and the hub would not hear of the subscribers at the Rembus listener %s: "+
			"remove that listener, or take the topic out and share it through mesh.peers", name, c.Listeners[rembus].URL)
	}
	return nil
}

// isTopicPattern reports whether a pattern that a site may list matches topics.
func isTopicPattern(pattern string) bool {
	scheme, _ := routeaddress.ReservedScheme(strings.TrimPrefix(pattern, "glob:"))
	return scheme == "topic"
}

// hubAddresses returns what the router dials to reach its hub. It returns none if a proxy dials
// them, since an address may mean another machine there.
func (c *Config) hubAddresses(hub *routetable.Hop) []*routetable.Hop {
	for i := range c.Hops {
		h := &c.Hops[i]
		if at, err := parsePeer(h.URL); err != nil || dataplane.HopKey(at) != dataplane.HopKey(hub) {
			continue
		}
		if h.Proxy != "" {
			return nil
		}
		addresses, _, _ := h.addresses() // validate reports the mistakes of a hop.
		return addresses
	}
	return []*routetable.Hop{hub}
}

// isOwnAddress reports whether a connection to an address is sure to reach this router. It resolves
// no host name, since a file is often checked on another machine than the one that runs it.
func (c *Config) isOwnAddress(at *routetable.Hop) bool {
	_, dialled, _ := strings.Cut(dataplane.HopKey(at), "://")
	own := c.listenerURLs()
	if c.Cluster.Advertise != "" {
		own = append(own, c.Cluster.Advertise)
	}
	if c.HTTP.on() {
		own = append(own, "ws://"+c.HTTP.Listen)
	}
	return slices.ContainsFunc(own, func(url string) bool {
		bound, err := listenAddress(url)
		return err == nil && reaches(dialled, bound)
	})
}

// reaches reports whether dialling one HOST:PORT leads to a listener that is bound to another.
func reaches(dialled, bound string) bool {
	host, port, _ := net.SplitHostPort(dialled)
	boundHost, boundPort, _ := net.SplitHostPort(bound)
	ip := addressOf(host)
	boundIP := addressOf(boundHost)
	switch {
	case port != boundPort:
		return false
	case boundHost == "" || boundIP.IsUnspecified():
		isLocal := ip.IsLoopback() || ip.IsUnspecified()
		return isLocal && (ip.Is4() || !boundIP.Is4()) // 0.0.0.0 accepts no IPv6.
	case ip.IsValid():
		return ip == boundIP
	}
	return strings.EqualFold(host, boundHost)
}

// addressOf returns the IP address of a host that needs no name server, and otherwise the zero value.
func addressOf(host string) netip.Addr {
	if strings.EqualFold(host, "localhost") {
		host = "127.0.0.1"
	}
	ip, _ := netip.ParseAddr(host)
	return ip.Unmap()
}

// warnOfJoinNames logs each entry of join.names that looks like several names. Such an entry is a
// valid name, so the site would silently share none of those that were meant.
func (c *Config) warnOfJoinNames(log *slog.Logger) {
	for _, name := range c.Join.Names {
		if strings.Contains(name, ",") && !strings.Contains(name, "{") {
			log.Warn(fmt.Sprintf("the site shares %q as one name", name),
				"do", "for several names, repeat --join-names, or write join.names as [A, B]")
		}
	}
}

// joinHub makes the node a site, if the configuration names a hub. It comes before the listeners
// open, so that no client's message or receiver is handled without the join.
func (a *App) joinHub(c *Config) error {
	if c.Join.URL == "" {
		return nil
	}
	if err := a.node.Join(c.Join.URL, c.Join.Names...); err != nil {
		return &ConfigError{c.at("join", err)}
	}
	return nil
}
