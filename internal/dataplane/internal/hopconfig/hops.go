package hopconfig

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/routetable"
)

// Hops says how the peers that routes name are dialled. forwarder.Hops documents its fields.
type Hops struct {
	By               map[string]*Hop
	TableCredentials bool
	MemberCAs        *x509.CertPool
}

// Hop says how one peer is dialled. forwarder.Hop documents its fields.
type Hop struct {
	User, Password     string
	HasPassword        bool
	TLS                *tls.Config
	SASL               []string
	Tokens             amqp.TokenSource
	AllowInsecurePlain bool
	Dial               *routetable.Hop
	Failover           []*routetable.Hop
	Spread             bool
	Proxy              *url.URL
	ProxyProtocol      bool
	VirtualHost        string
	ForceVirtualHost   bool
	IdleTimeout        time.Duration
	WholeOnly          bool
	ClientLogin        bool
	Send, Receive      []string
}

// Key returns the key of an amqp: or amqps: hop in [Hops.By]: its scheme, host and port.
func Key(h *routetable.Hop) string {
	return h.Scheme + "://" + net.JoinHostPort(h.Host, strconv.Itoa(int(h.Port)))
}

// errTableCredentials fails the dial of a hop whose route has credentials that may not be used.
var errTableCredentials = errors.New("the route's address has a user or a password: they belong in hops: of the configuration (or set tableCredentials: true)")

// LoginWarning returns why the login in a hop's URL cannot be used. It returns "" if the URL has
// none, if it is used, or if the hop's entry in By has a login to replace it.
func (h Hops) LoginWarning(hop *routetable.Hop) string {
	if !hop.HasUser && !hop.HasPass {
		return ""
	}
	switch listed := h.By[Key(hop)]; {
	case h.RefusesLogin(hop):
		return Key(hop) + " will not be dialled: " + errTableCredentials.Error()
	case listed != nil && !listed.HasLogin() && !listed.ClientLogin:
		return "the login in the address is ignored, since " + Key(hop) + " is in hops: of the configuration: give the user there"
	}
	return ""
}

// RefusesLogin reports whether a hop is never dialled, because of the login in its URL.
func (h Hops) RefusesLogin(hop *routetable.Hop) bool {
	return (hop.HasUser || hop.HasPass) && h.By[Key(hop)] == nil && !h.TableCredentials
}

// HasLogin reports whether the router logs in at the hop with a user, a token or a certificate.
func (h *Hop) HasLogin() bool {
	hasCertificate := h.TLS != nil && (len(h.TLS.Certificates) > 0 || h.TLS.GetClientCertificate != nil)
	return h.User != "" || h.Tokens != nil || hasCertificate
}

// Of returns a hop's entry in By, or the defaults.
func (h Hops) Of(hop *routetable.Hop) *Hop { return cmp.Or(h.By[Key(hop)], &Hop{}) }

// ForDial is like Of, but takes the login of a hop without an entry from its URL, if that is allowed.
func (h Hops) ForDial(hop *routetable.Hop) (*Hop, error) {
	if h.RefusesLogin(hop) {
		return nil, errTableCredentials
	}
	return cmp.Or(h.By[Key(hop)], &Hop{User: hop.User, Password: hop.Password, HasPassword: hop.HasUser && hop.HasPass}), nil
}

// Destination returns the hop's dial URL, proxy, virtual host and login, for comparison.
func (h *Hop) Destination(endpoint *routetable.Hop) amqp.Destination {
	at := cmp.Or(h.Dial, endpoint)
	path := ""
	proxy := ""
	if at != endpoint {
		path = at.Name
	}
	if h.Proxy != nil {
		proxy = h.Proxy.Scheme + "://" + h.Proxy.Host
	}
	place := fmt.Sprintf("%q %t %t", []string{Key(at), path, proxy, h.VirtualHost}, h.ClientLogin, h.ForceVirtualHost)
	return amqp.Destination{Place: place, User: h.User}
}

// HasDestination reports whether a connection would be dialled for the same destination again. A passed
// client that logs in as itself does not depend on the hop's user.
func (h *Hop) HasDestination(endpoint *routetable.Hop, destination amqp.Destination, isPassed bool) bool {
	present := h.Destination(endpoint)
	if isPassed && h.ClientLogin {
		return destination.Place == present.Place
	}
	return destination == present
}
