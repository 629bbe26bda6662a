package messenger

import (
	"crypto/tls"
	"net"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/routetable"
)

// A peer must not choose who gets the password. If a peer has chosen an address, a host that the
// program has not named is dialled without the messenger's login and certificate.

// hostKey identifies a server.
type hostKey struct {
	scheme, host string
	port         uint16
}

func (k hostKey) address() string { return net.JoinHostPort(k.host, strconv.Itoa(int(k.port))) }

// endpointKey identifies a server and the login there.
type endpointKey struct {
	hostKey
	user, password       string
	hasUser, hasPassword bool
	isUntrusted          bool // the server gets neither the login nor the certificate of Options
}

func endpointKeyOf(hop *routetable.Hop) endpointKey {
	return endpointKey{
		hostKey: hostKey{hop.Scheme, hop.Host, hop.Port},
		user:    hop.User, password: hop.Password, hasUser: hop.HasUser, hasPassword: hop.HasPass,
	}
}

// endpointFor returns the endpoint at which the lookup reaches a hop. route may be nil.
func (x *lookup) endpointFor(hop *routetable.Hop, route *routetable.Route) endpointKey {
	key := endpointKeyOf(hop)
	isLiteral := route != nil && !route.HasCaptures()
	if !x.isPeersChoice || isLiteral || x.messenger.isNamed(key.hostKey) {
		return key
	}
	if route != nil && strings.Contains(withoutName(route.Address), "@") {
		key = endpointKey{hostKey: key.hostKey} // The route's login is the program's too.
	}
	key.isUntrusted = true
	return key
}

// isNamed reports whether the program itself has named a host.
func (m *Messenger) isNamed(key hostKey) bool {
	m.mu.Lock()
	wasUsed := m.namedHosts[key]
	m.mu.Unlock()
	isInOptions := key.scheme == "amqps" && m.o.TLS != nil && strings.EqualFold(m.o.TLS.ServerName, key.host)
	return wasUsed || isInOptions || m.literalHops().endpoints[endpointKey{hostKey: key}]
}

// literalHops holds what the routes of one table name without the help of captures.
type literalHops struct {
	generation uint64
	endpoints  map[endpointKey]bool // each with its route's login, and without
}

func (m *Messenger) literalHops() *literalHops {
	table := m.routes.Snapshot()
	if cached := m.literals.Load(); cached != nil && cached.generation == table.Generation() {
		return cached
	}
	found := &literalHops{table.Generation(), map[endpointKey]bool{}}
	for route := range table.Routes() {
		hop, err := routetable.ParseHop(strings.ReplaceAll(withoutName(route.Address), "$$", "$"))
		if err == nil && isDialled(hop) && !strings.Contains(hop.Host, "$") {
			key := endpointKeyOf(hop)
			found.endpoints[endpointKey{hostKey: key.hostKey}] = true
			found.endpoints[key] = true
		}
	}
	m.literals.Store(found)
	return found
}

// withoutName returns an address up to the end of its host and port.
func withoutName(address string) string {
	start := authorityStart(address)
	authority, _, _ := strings.Cut(address[start:], "/")
	return address[:start+len(authority)]
}

// dialOptions says how to connect to an endpoint and log in.
func (m *Messenger) dialOptions(key endpointKey) amqp.DialOptions {
	o := amqp.DialOptions{
		Address: key.address(), Connect: m.dial,
		User: key.user, Password: key.password, PLAIN: key.hasUser && key.hasPassword,
		Engine: m.engineConfig(), AllowInsecurePlain: m.o.AllowInsecurePlain,
	}
	o.SetIdleTimeout(0)
	o.Engine.Hostname = key.host
	if !key.hasUser && !key.isUntrusted && m.o.User != "" {
		o.User = m.o.User
		o.Password = m.o.Password
		o.PLAIN = true
	}
	if key.scheme == "amqps" {
		o.TLS = m.tlsConfig(key)
	}
	return o
}

func (m *Messenger) tlsConfig(key endpointKey) *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if m.o.TLS != nil {
		c = m.o.TLS.Clone()
	}
	if c.ServerName == "" {
		c.ServerName = key.host
	}
	if key.isUntrusted {
		c.Certificates = nil
		c.GetClientCertificate = nil
		c.ClientSessionCache = nil // A resumed session would carry the certificate's identity.
	}
	return c
}
