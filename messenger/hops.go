package messenger

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/routetable"
)

// Hops says how the peers that routes and addresses name are dialled.
type Hops struct {
	// By holds the settings of each hop. A key is the hop's scheme, host and port, such as
	// "amqps://broker:5671". A default port may be left out.
	By map[string]*Hop
}

// Hop says how one peer is dialled. The zero value uses the login and the TLS of [Options].
type Hop struct {
	// User and Password are the login at the peer, unless an address has a user of its own.
	User, Password string
	// Tokens, if not nil, provides the password. RabbitMQ and routers get each new token on the
	// open connection. Any other peer is dialled again when it closes or refuses.
	Tokens TokenSource
	// TLS replaces [Options.TLS] for amqps and wss. An empty ServerName defaults to the dialled host.
	TLS *tls.Config
	// AllowInsecurePlain is [Options.AllowInsecurePlain] for this hop alone.
	AllowInsecurePlain bool

	// VirtualHost is sent verbatim as the hostname of the open frame. RabbitMQ expects
	// "vhost:NAME". It defaults to the dialled host.
	VirtualHost string

	// Dial is the URL to dial, if that is not the hop's key. It may be that of a WebSocket, such as
	// "wss://broker/amqp".
	Dial string
	// Failover lists further URLs of the same broker or cluster. Each connection is made to the
	// first address that answers, and stays there.
	Failover []string
	// Proxy is the HTTP proxy for all these addresses, or nil for none.
	Proxy *url.URL

	// IdleTimeout is announced to the hop, which counts as down after twice that time without a
	// frame. If it is zero, the hop may be silent for two minutes, but is given up sooner if a
	// replacement answers.
	IdleTimeout time.Duration
}

// hopSettings is a checked Hop.
type hopSettings struct {
	Hop
	addresses []failover.URL
}

// parse checks and copies the settings. h may be nil.
func (h *Hops) parse() (map[hostKey]hopSettings, error) {
	all := map[hostKey]hopSettings{}
	for name, hop := range cmp.Or(h, &Hops{}).By {
		key, settings, err := parseHop(name, *cmp.Or(hop, &Hop{}))
		if _, isRepeated := all[key]; isRepeated && err == nil {
			err = errors.New("another key names the same host and port")
		}
		if err != nil {
			return nil, fmt.Errorf("messenger options: hop %q: %w", routetable.MaskUserinfo(name), err)
		}
		all[key] = settings
	}
	return all, nil
}

func parseHop(name string, hop Hop) (key hostKey, settings hopSettings, err error) {
	own, err := routetable.ParseHop(name)
	isServer := err == nil && own.IsDialled()
	if !isServer || own.HasUser || own.Name != "" {
		return key, settings, errors.New("write the key as amqp://HOST:PORT or amqps://HOST:PORT, and a WebSocket's URL in Dial")
	}
	key = endpointKeyOf(own).hostKey
	settings = hopSettings{hop, []failover.URL{key.url()}}
	if hop.Dial != "" {
		if settings.addresses[0], err = failover.ParseURL(hop.Dial); err != nil {
			return key, settings, fmt.Errorf("in Dial: %w", err)
		}
	}
	for i, text := range hop.Failover {
		at, err := failover.ParseURL(text)
		if err == nil && settings.addresses[0].HasTLS() && !at.HasTLS() {
			err = errors.New("it has no TLS, and the first address has: write amqps:// or wss://")
		}
		if err != nil {
			return key, settings, fmt.Errorf("in Failover[%d]: %w", i, err)
		}
		settings.addresses = append(settings.addresses, at)
	}
	return key, settings, settings.check()
}

func (h *hopSettings) check() error {
	switch {
	case h.Password != "" && h.Tokens != nil:
		return errors.New("set Password or Tokens, not both")
	case h.Password != "" && h.User == "":
		return errors.New("a Password needs a User")
	case h.TLS != nil && !slices.ContainsFunc(h.addresses, failover.URL.HasTLS):
		return errors.New("TLS is set, but no address uses it: write amqps:// or wss://")
	case h.Proxy != nil && h.Proxy.Scheme != "http" && h.Proxy.Scheme != "https":
		return errors.New("write Proxy as http://HOST:PORT or https://HOST:PORT")
	case h.IdleTimeout < 0:
		return errors.New("IdleTimeout may not be negative")
	}
	return nil
}
