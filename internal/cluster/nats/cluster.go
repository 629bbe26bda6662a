package nats

import (
	"context"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
)

// Cluster joins embedded servers. Three of them tolerate the loss of one; two need each other.
type Cluster struct {
	Listen string   // HOST:PORT for other servers; empty: no cluster
	Routes []string // nats://HOST:PORT of the members; this server's own may be among them
	Name   string   // empty is "fingerpost"
	Host   string   // the name that this server may have in Routes; empty if it is not known
}

// ofRoutes returns the login that the servers of a cluster ask of each other. NATS has no tokens
// for routes, so a token serves as the password.
func (l *Login) ofRoutes() (user, password string) {
	if l.Token != "" {
		return "token", l.Token
	}
	return l.User, l.Password
}

// replicas returns how many servers should hold each stream.
func (c *Conn) replicas(ctx context.Context) int {
	switch {
	case c.fixedReplicas > 0:
		return c.fixedReplicas
	case c.server == nil || c.cluster.Listen == "":
		return 1
	case c.server.running().NumRemotes() >= 2 || c.cluster.countPeers(ctx) >= 2:
		return 3
	}
	return 1
}

// addReplicas replicates a stream that was created before the cluster had a third server.
func (c *Conn) addReplicas(ctx context.Context, stream string) {
	if c.fixedReplicas > 0 || c.server == nil || c.server.running().NumRemotes() < 2 {
		return
	}
	s, err := c.jetStream.Stream(ctx, stream)
	if err == nil && s.CachedInfo().Config.Replicas < 3 {
		config := s.CachedInfo().Config
		config.Replicas = 3
		err = c.update(ctx, config)
	}
	if err != nil {
		c.log.Warn("nats: the stream cannot be replicated to three servers", "stream", stream, "error", err)
	}
}

// lookupTimeout bounds all lookups of countPeers. A name that does not resolve counts as a peer.
const lookupTimeout = time.Second

// countPeers returns the number of distinct routes that do not lead to this server.
func (c *Cluster) countPeers(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	peers := map[string]bool{}
	for _, route := range c.Routes {
		if u, err := url.Parse(route); err == nil && !c.listensAt(ctx, u.Hostname(), u.Port()) {
			peers[u.Host] = true
		}
	}
	return len(peers)
}

// listensAt reports whether an address is this server's cluster port.
func (c *Cluster) listensAt(ctx context.Context, host, port string) bool {
	ownHost, ownPort, _ := net.SplitHostPort(c.Listen)
	if port != ownPort {
		return false
	}
	if strings.EqualFold(host, ownHost) {
		return true
	}
	var own []net.IP
	if ownHost != "" && !net.ParseIP(ownHost).IsUnspecified() {
		own, _ = net.DefaultResolver.LookupIP(ctx, "ip", ownHost)
	} else if machine, _ := os.Hostname(); strings.EqualFold(host, machine) {
		return true
	} else {
		own = interfaceAddresses()
	}
	resolved, _ := net.DefaultResolver.LookupIP(ctx, "ip", host)
	return slices.ContainsFunc(resolved, func(ip net.IP) bool { return slices.ContainsFunc(own, ip.Equal) })
}

func interfaceAddresses() (list []net.IP) {
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if network, ok := a.(*net.IPNet); ok {
			list = append(list, network.IP)
		}
	}
	return list
}
