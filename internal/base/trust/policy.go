package trust

import (
	"fmt"
	"slices"
)

// Policy judges peers. The zero value trusts loopback and knows no host names.
type Policy struct {
	DistrustLoopback bool     // no peer is local
	Hosts            []string // DNS names of this router; "*" matches every name
}

// Local reports whether a peer is a program on this machine that connected directly. Every
// protocol that grants rights without a login asks this function.
func (p Policy) Local(peer Peer) bool {
	return !p.DistrustLoopback && peer.loopback && !peer.forwarded && p.knowsHost(peer)
}

// CheckHost returns an error if a request reached a loopback listener under a name that is not
// listed. That is how a web page gets there by DNS rebinding. The caller serves such a request
// only if it proves a token or a login.
func (p Policy) CheckHost(peer Peer) error {
	if !peer.private || p.knowsHost(peer) {
		return nil
	}
	return fmt.Errorf("host %.100q is not a name of this router: use an IP address or localhost, or add the name to http.hosts", peer.name)
}

func (p Policy) knowsHost(peer Peer) bool {
	return peer.name == "" || slices.ContainsFunc(p.Hosts, func(h string) bool { return h == "*" || sameName(h, peer.name) })
}
