package failover

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
)

// URL is one address of a hop.
type URL struct {
	Scheme string // amqp, amqps, ws or wss
	Host   string
	Port   uint16
	Path   string // a WebSocket's path, without the first slash
}

// HasTLS reports whether the scheme is a secure one.
func (u URL) HasTLS() bool { return u.Scheme == "amqps" || u.Scheme == "wss" }

// Address returns the host and the port.
func (u URL) Address() string { return net.JoinHostPort(u.Host, strconv.Itoa(int(u.Port))) }

// ParseURL reads an address. Its error does not quote the text, which may hold a password.
func ParseURL(text string) (URL, error) {
	scheme, _, _ := strings.Cut(strings.ToLower(text), "://")
	defaultPort := map[string]string{"amqp": "5672", "amqps": "5671", "ws": "80", "wss": "443"}[scheme]
	u, err := url.Parse(text)
	isURL := err == nil && u.Hostname() != "" && u.Fragment == ""
	if !isURL || defaultPort == "" {
		return URL{}, errors.New("write amqp://HOST:PORT, amqps://HOST:PORT, ws://HOST:PORT/PATH or wss://HOST:PORT/PATH")
	}
	if u.User != nil {
		return URL{}, errors.New("the URL has a login: write that in user and password")
	}
	port, err := strconv.ParseUint(cmp.Or(u.Port(), defaultPort), 10, 16)
	if err != nil || port == 0 {
		return URL{}, fmt.Errorf("port %q is out of range", u.Port())
	}
	found := URL{Scheme: scheme, Host: strings.ToLower(u.Hostname()), Port: uint16(port), Path: u.RequestURI()[1:]}
	if found.Path != "" && !found.IsWebSocket() {
		return URL{}, errors.New("only a WebSocket's URL has a path: end this one after the port")
	}
	return found, nil
}

// IsWebSocket reports whether the scheme is ws or wss.
func (u URL) IsWebSocket() bool { return u.Scheme == "ws" || u.Scheme == "wss" }

// Settings is what all addresses of a hop share.
type Settings struct {
	Common      amqp.DialOptions // the login, the proxy and the engine
	TLS         *tls.Config      // nil verifies the peer against the system's roots
	VirtualHost string           // defaults to the dialled host
	IdleTimeout time.Duration
}

// At returns the options for one address. The caller may change their TLS configuration.
func (s *Settings) At(at URL) amqp.DialOptions {
	o := s.Common
	o.Address = at.Address()
	o.Engine.Hostname = cmp.Or(s.VirtualHost, at.Host)
	o.SetIdleTimeout(s.IdleTimeout)
	if at.IsWebSocket() {
		o.WebSocket = "/" + at.Path
	}
	if at.HasTLS() {
		o.TLS = cmp.Or(s.TLS, &tls.Config{}).Clone()
		o.TLS.ServerName = cmp.Or(o.TLS.ServerName, at.Host)
	}
	return o
}

// MinDialTimeout leaves time to learn of a refused login, since RabbitMQ delays that answer by 3 s.
const MinDialTimeout = 4 * time.Second

// DialTimeout returns how long a hop may take to open a connection. The hop gets no longer than it
// may stay silent on an open connection, but at least MinDialTimeout.
func DialTimeout(o *amqp.DialOptions) time.Duration {
	if idle := o.Engine.IdleTimeout; idle > 0 {
		return min(amqp.HandshakeTimeout, max(2*idle, MinDialTimeout))
	}
	return amqp.HandshakeTimeout
}
