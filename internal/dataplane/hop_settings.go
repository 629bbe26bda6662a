package dataplane

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/hopconfig"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// These types say how the peers that routes name are dialled.
type (
	Hops = hopconfig.Hops
	Hop  = hopconfig.Hop
)

// HopKey returns the key of an amqp: or amqps: hop in Hops.By.
func HopKey(h *routetable.Hop) string { return hopconfig.Key(h) }

// SetHops changes how hops are dialled from now on. Open connections stay open, and a warning is
// logged if the new settings lead elsewhere.
func (n *Node) SetHops(h Hops) {
	old := n.hops.settings.Swap(newHopSettings(h))
	close(old.changed)
	n.hops.updateAccounts()
	n.detachForbidden()
	n.hops.warnOfStaleConnections()
	n.passing.warnOfOtherProtocols()
}

// hopSettings is the Hops in force.
type hopSettings struct {
	Hops
	changed chan struct{} // closed by SetHops, so that hops that are down are redialled at once

	accounts map[string]*access.Account // keyed by HopKey

	// sessions is discarded with the certificates and CAs that its TLS sessions used.
	sessions tls.ClientSessionCache

	// resumption remembers the addresses that fail to resume sessions, until the next SetHops.
	resumption amqp.Resumption
}

// maxTLSSessions bounds the sessions that are kept for resumption. An address needs up to three.
const maxTLSSessions = 1024

func newHopSettings(h Hops) *hopSettings {
	return &hopSettings{
		Hops: h, changed: make(chan struct{}), accounts: accountsOf(h),
		sessions: tls.NewLRUClientSessionCache(maxTLSSessions),
	}
}

// completeTLS sets the oldest version and the resumption for dialling one address of a hop.
func (h *hopSettings) completeTLS(o *amqp.DialOptions, hop *routetable.Hop) {
	o.Resumption = &h.resumption
	c := o.TLS
	c.MinVersion = max(c.MinVersion, tls.VersionTLS12)
	hasCallbacks := c.GetClientCertificate != nil || c.VerifyPeerCertificate != nil // A resumption would skip them.
	if c.ClientSessionCache == nil && !hasCallbacks {
		c.ClientSessionCache = amqp.SessionsOf(h.sessions, HopKey(hop)+" "+o.Address)
	}
}

// dialOptions returns the options for an endpoint's own address, then for each failover address.
func (hs *hopSet) dialOptions(e *routetable.Hop) ([]amqp.DialOptions, error) {
	hops := hs.settings.Load()
	h, err := hops.ForDial(e)
	if err != nil {
		return nil, err
	}
	var addresses []amqp.DialOptions
	destination := hops.Of(e).Destination(e) // A login in the table is part of the peer's key.
	settings := failover.Settings{
		TLS: h.TLS, VirtualHost: h.VirtualHost, IdleTimeout: h.IdleTimeout,
		Common: amqp.DialOptions{
			User: h.User, Password: h.Password, PLAIN: h.HasPassword || h.Password != "",
			Mechanisms: h.SASL, AllowInsecurePlain: h.AllowInsecurePlain, Engine: hs.node.engineConfig(), Tokens: h.Tokens, Proxy: h.Proxy,
			ProxyProtocol: h.ProxyProtocol, Destination: destination, Outdated: hops.changed,
		},
	}
	if _, isTCP := hs.node.options.Network.(tcpNetwork); !isTCP {
		settings.Common.Connect = hs.node.options.Network.Dial
	}
	for _, at := range append([]*routetable.Hop{cmp.Or(h.Dial, e)}, h.Failover...) {
		o := settings.At(failover.URL{Scheme: at.Scheme, Host: at.Host, Port: at.Port, Path: at.Name})
		if o.TLS != nil {
			hops.completeTLS(&o, e)
		}
		addresses = append(addresses, o)
	}
	return addresses, nil
}

// memberDialOptions returns the options for dialling another member of the cluster.
func (hs *hopSet) memberDialOptions(e *routetable.Hop) (amqp.DialOptions, error) {
	addresses, err := hs.dialOptions(e)
	if err != nil {
		return amqp.DialOptions{}, err
	}
	o := addresses[0]
	if hops := hs.settings.Load(); o.TLS != nil && o.TLS.RootCAs == nil && hops.MemberCAs != nil {
		o.TLS.RootCAs = hops.MemberCAs
		// A route to the same address must not resume a session that these CAs have verified.
		o.TLS.ClientSessionCache = nil
	}
	return o, nil
}

// settings returns the entry of Hops.By for the peer, or the defaults.
func (p *peer) settings() *Hop { return p.node.hops.settingsOf(&p.endpoint) }

func (hs *hopSet) settingsOf(endpoint *routetable.Hop) *Hop { return hs.settings.Load().Of(endpoint) }

// SetHops leaves open connections alone, because the node cannot tell whether new settings lead to
// the same broker. If the broker differs, the same hop name now leads to two brokers. The node
// therefore reports which connections still have the old settings.

// staleConnections returns the ids of the connections that were dialled with outdated settings,
// keyed by hop. For passed links it returns the id of the client's connection. The caller holds no
// lock.
func (hs *hopSet) staleConnections() map[string][]uint64 {
	stale := map[string][]uint64{}
	for _, c := range hs.node.listedConnections() {
		check := func(endpoint *routetable.Hop, destination amqp.Destination, isPassed bool) {
			// A mesh neighbour has no Place.
			if destination.Place != "" && !hs.settingsOf(endpoint).HasDestination(endpoint, destination, isPassed) {
				name := endpointText(endpoint)
				stale[name] = append(stale[name], c.id)
			}
		}
		if c.dialledBy != nil && c.dialled.member == nil { // A member dials again by itself.
			check(&c.dialled.endpoint, c.dialledBy.Destination, false)
		}
		if c.hasPassed.Load() {
			c.transport.Lock()
			c.passed.EachBroker(func(hop *routetable.Hop, destination amqp.Destination) { check(hop, destination, true) })
			c.transport.Mutex().Unlock()
		}
	}
	for name, ids := range stale { // A client has two connections to a hop during a renewal.
		stale[name] = slices.Compact(ids)
	}
	return stale
}

// describeStale tells the operator what to do about stale connections.
func describeStale(ids []uint64) string {
	const mostListed = 20
	list := strings.Trim(fmt.Sprint(ids[:min(len(ids), mostListed)]), "[]")
	if len(ids) > mostListed {
		list += fmt.Sprintf(" and %d more", len(ids)-mostListed)
	}
	return "open connections keep an earlier dial, proxy, virtualHost, user or login; to end them, which may repeat messages in flight, run routectl connections --close with each of these ids: " + list
}

func (hs *hopSet) warnOfStaleConnections() {
	stale := hs.staleConnections()
	for _, hop := range slices.Sorted(maps.Keys(stale)) {
		hs.node.log.Warn("changed hop settings apply only to new connections", "hop", hop, "reason", describeStale(stale[hop]))
	}
}

// withStale adds the text of describeStale to each hop that has stale connections and no other problem.
func (hs *hopSet) withStale(hops []HopState) []HopState {
	stale := hs.staleConnections()
	for i := range hops {
		if ids := stale[hops[i].Hop]; ids != nil {
			hops[i].offerReason(problem.Finding{Reason: describeStale(ids)})
		}
	}
	return hops
}
