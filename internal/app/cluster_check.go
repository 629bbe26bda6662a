package app

import (
	"cmp"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// mistake is a setting that is allowed, because some network needs it, but is usually wrong.
type mistake struct{ text, remedy string }

// clusterMistakes returns the likely mistakes in the validated configuration of a member. It
// resolves no host name, since a file is often checked on another machine than the one that runs
// it.
func (c *Config) clusterMistakes() []mistake {
	if !c.inCluster() {
		return nil
	}
	return slices.Concat(c.advertiseMistakes(), c.natsMistakes())
}

func (c *Config) advertiseMistakes() (all []mistake) {
	advertised := cmp.Or(c.Cluster.Advertise, firstAMQP(c.listenerURLs()))
	serving := slices.DeleteFunc(slices.Clone(c.Listeners), func(l Listener) bool { return !c.serves(l.URL, advertised) })
	if len(serving) == 0 {
		all = append(all, mistake{
			"nothing listens at the advertised address " + advertised + ": the other members cannot reach this router's receivers",
			"add it to listeners, or correct cluster.advertise, unless a proxy or NAT forwards it to a listener",
		})
	}
	if address, _ := listenAddress(advertised); IsLoopbackAddress(address) && slices.ContainsFunc(c.NATS.routeAddresses(), isRemote) {
		all = append(all, mistake{
			"the advertised address " + advertised + " is on loopback, but nats.routes names other hosts: their members cannot reach this router's receivers",
			"set cluster.advertise to an address that they reach, and listen there",
		})
	}
	if address, _ := listenAddress(advertised); slices.ContainsFunc(serving, func(l Listener) bool { return l.ProxyProtocol.covers(address) }) {
		all = append(all, mistake{
			"the advertised address " + advertised + " is within its listener's proxyProtocol.from: members in that network send no PROXY header, and are refused",
			"advertise a listener without proxyProtocol, or list only the load balancers",
		})
	}
	requiresCert := slices.ContainsFunc(serving, func(l Listener) bool { return l.TLS.RequireCert })
	if requiresCert && !slices.ContainsFunc(c.Hops, func(h Hop) bool { return h.Cert != "" }) {
		all = append(all, mistake{
			"the advertised address " + advertised + " has tls.requireCert: members that show no certificate are refused",
			"give each member's advertised address an entry with cert and key under hops, or advertise another listener",
		})
	}
	if c.hasLogins() && slices.ContainsFunc(serving, c.admitsAnybody) {
		all = append(all, mistake{
			c.loginKey() + " is set, but the advertised address " + advertised + " takes anonymous clients: they can send to and receive from the whole cluster",
			"take ANONYMOUS out of its sasl; members need no user",
		})
	}
	return all
}

func isRemote(address string) bool { return !IsLoopbackAddress(address) }

func isRemoteIP(address string) bool {
	_, err := netip.ParseAddrPort(address)
	return err == nil && isRemote(address)
}

// serves reports whether a listener could be the one that is reached at the advertised URL. A host
// name may resolve to any address, even a loopback address, unless nats.routes shows that members
// are on other hosts.
func (c *Config) serves(listener, advertised string) bool {
	listenerScheme, _, _ := strings.Cut(listener, "://")
	scheme, _, _ := strings.Cut(advertised, "://")
	bound, _ := listenAddress(listener)
	wanted, _ := listenAddress(advertised)
	boundHost, boundPort, _ := net.SplitHostPort(bound)
	host, port, _ := net.SplitHostPort(wanted)
	if !strings.EqualFold(listenerScheme, scheme) || boundPort != port {
		return false
	}
	boundIP, _ := netip.ParseAddr(boundHost)
	ip, _ := netip.ParseAddr(host)
	switch {
	case isWildcard(listener):
		return !boundIP.Is4() || !ip.Unmap().Is6() // 0.0.0.0 accepts no IPv6.
	case boundIP.IsValid() && ip.IsValid():
		return boundIP.Unmap() == ip.Unmap()
	case !ip.IsValid() && isRemote(wanted):
		return isRemote(bound) || !slices.ContainsFunc(c.NATS.routeAddresses(), isRemoteIP)
	}
	return IsLoopbackAddress(bound) == IsLoopbackAddress(wanted)
}

// routeAddresses returns the HOST:PORT of each entry of nats.routes.
func (n *NATS) routeAddresses() (all []string) {
	for _, route := range n.Routes {
		if u, err := url.Parse(route); err == nil {
			all = append(all, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "6222")))
		}
	}
	return all
}

func (c *Config) natsMistakes() []mistake {
	n := &c.NATS
	takesRouters := n.Listen != "" || strings.HasPrefix(n.URL, "embedded://")
	hasRoutes := slices.ContainsFunc(n.routeAddresses(), func(at string) bool { return at != n.Cluster })
	if !n.embedded() || takesRouters || hasRoutes {
		return nil
	}
	return []mistake{{
		"cluster is set, but nats names no other server to join: this router founds a cluster of its own",
		"set nats.cluster and nats.routes, or name external servers in nats.url",
	}}
}

// localProtocols describes the configured protocols whose clients can reach only clients of the
// same member.
func (c *Config) localProtocols() (all []string) {
	if !c.inCluster() {
		return nil
	}
	if c.Relay.Keys != "" && c.HTTP.on() {
		all = append(all, "the relay")
	}
	return all
}
