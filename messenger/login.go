package messenger

import (
	"cmp"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/routetable"
)

// A peer must not choose who gets the password. If a peer has chosen an address, a host that the
// program has not named is dialled without the messenger's login and certificate.

// hostKey identifies a server.
type hostKey struct {
	scheme, host string
	port         uint16
}

func (k hostKey) url() failover.URL {
	return failover.URL{Scheme: k.scheme, Host: k.host, Port: k.port}
}

func (k hostKey) text() string { return k.scheme + "://" + k.url().Address() }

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
	isInOptions := key.scheme == "amqps" && m.options.TLS != nil && strings.EqualFold(m.options.TLS.ServerName, key.host)
	return wasUsed || isInOptions || m.isListed(key)
}

// isListed reports whether Options.Hops or a route names a host. It takes no lock.
func (m *Messenger) isListed(key hostKey) bool {
	_, hasSettings := m.hops[key]
	return hasSettings || m.literalHops().endpoints[endpointKey{hostKey: key}]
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
		if err == nil && hop.IsDialled() && !strings.Contains(hop.Host, "$") {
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

// dialOptions says how to connect and log in at each address of an endpoint.
func (m *Messenger) dialOptions(key endpointKey) (addresses []amqp.DialOptions) {
	hop, hasSettings := m.hops[key.hostKey]
	if !hasSettings {
		hop.addresses = []failover.URL{key.url()}
	}
	common := m.loginAt(key)
	common.Connect = m.dial
	common.Proxy = hop.Proxy
	common.Engine = m.engineConfig()
	common.AllowInsecurePlain = m.options.AllowInsecurePlain || hop.AllowInsecurePlain
	settings := failover.Settings{
		Common: common, TLS: cmp.Or(hop.TLS, m.options.TLS),
		VirtualHost: hop.VirtualHost, IdleTimeout: hop.IdleTimeout,
	}
	for _, at := range hop.addresses {
		o := settings.At(at)
		if o.TLS != nil && key.isUntrusted {
			o.TLS.Certificates = nil
			o.TLS.GetClientCertificate = nil
			o.TLS.ClientSessionCache = nil // A resumed session would carry the certificate's identity.
		}
		addresses = append(addresses, o)
	}
	return addresses
}

// loginAt returns the login of the address, or else of the hop, or else of the messenger.
func (m *Messenger) loginAt(key endpointKey) amqp.DialOptions {
	switch hop := m.hops[key.hostKey]; {
	case key.hasUser || key.isUntrusted:
		return amqp.DialOptions{User: key.user, Password: key.password, PLAIN: key.hasUser && key.hasPassword}
	case hop.User != "" || hop.Tokens != nil:
		// PLAIN needs a user, even where the token alone says who logs in.
		user := cmp.Or(hop.User, m.options.User, m.options.Name)
		return amqp.DialOptions{User: user, Password: hop.Password, Tokens: hop.Tokens, PLAIN: true}
	}
	return amqp.DialOptions{User: m.options.User, Password: m.options.Password, PLAIN: m.options.User != ""}
}
