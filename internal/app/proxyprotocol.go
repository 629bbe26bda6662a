package app

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// ProxyProtocol names the load balancers in front of a listener.
type ProxyProtocol struct {
	// From lists the balancers' networks, such as `10.0.0.0/24`, or single IP addresses. These
	// peers must begin with a PROXY header of version 1 or 2, before TLS. The client address in the
	// header is used in limits, logs and `routectl connections`, and never counts as local. Other
	// peers connect directly, and must send no header.
	From []string `yaml:"from"`
}

// networks parses From. The key says where an error is.
func (p *ProxyProtocol) networks() (all []netip.Prefix, key string, err error) {
	if p.From != nil && len(p.From) == 0 {
		return nil, ".proxyProtocol.from", errors.New("list the networks of the load balancers, such as [10.0.0.0/24], or remove proxyProtocol")
	}
	for i, text := range p.From {
		network, err := netip.ParsePrefix(text)
		if ip, ipErr := netip.ParseAddr(text); ipErr == nil {
			network, err = ip.Prefix(ip.BitLen())
		}
		if err != nil || network.Addr().Is4In6() { // A peer's IPv4 address is compared as such.
			return nil, fmt.Sprintf(".proxyProtocol.from[%d]", i), fmt.Errorf("%q: write a network such as 10.0.0.0/24 or fd00::/64, or an IP address", text)
		}
		all = append(all, network)
	}
	return all, "", nil
}

// balancers returns the networks of a setting that has been validated.
func (p *ProxyProtocol) balancers() []netip.Prefix {
	all, _, _ := p.networks()
	return all
}

// covers reports whether the host of HOST:PORT is an IP address from which a header is demanded.
func (p *ProxyProtocol) covers(address string) bool {
	at, err := netip.ParseAddrPort(address)
	return err == nil && slices.ContainsFunc(p.balancers(), func(n netip.Prefix) bool { return n.Contains(at.Addr().Unmap()) })
}

// isPublic reports whether the clients of a listener at HOST:PORT can be on other hosts.
func isPublic(address string, p ProxyProtocol) bool {
	return p.From != nil || !IsLoopbackAddress(address)
}
