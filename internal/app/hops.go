package app

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// Hop says how to connect to a broker or router that routes name.
type Hop struct {
	// URL is the hop as routes name it: `amqp://HOST:PORT` or `amqps://HOST:PORT`. Default:
	// required.
	URL string `yaml:"url"`
	// Dial is the URL that is dialled instead of `url`, which is then only the hop's name. Its
	// scheme is `amqp`, `amqps`, `ws` or `wss`; the last two may have a path. The rules for TLS and
	// loopback apply to this URL. Default: `url`.
	Dial string `yaml:"dial"`
	// Proxy is the HTTP proxy through which the hop and its failovers are dialled, by `CONNECT` with a Basic login:
	// `http://[USER[:PASSWORD]@]HOST:PORT`, or the same with `https`. The system's CAs verify an `https`
	// proxy; the environment variable `SSL_CERT_FILE` can name others.
	Proxy string `yaml:"proxy"`
	// ProxyPassword is the password of the user in `proxy`.
	ProxyPassword Secret `yaml:"proxyPassword"`
	// ProxyProtocol begins each connection to the hop and its failovers with a PROXY header of
	// version 2, before TLS. The header has the client's address for a passed client or one of
	// another protocol, and otherwise the router's address. The hop must expect it.
	ProxyProtocol bool `yaml:"proxyProtocol"`
	// User is the user to log in as, by SCRAM, or by `PLAIN` under TLS. It needs `password` or `oauth`.
	// Default: none; with `oauth`, its `clientID`.
	User string `yaml:"user"`
	// Password is the user's password, of up to 16 KiB.
	Password Secret `yaml:"password"`
	// PasswordFile is short for `password: {file: PATH}`.
	PasswordFile string `yaml:"passwordFile"`
	// OAuth makes the router fetch a token by the client credentials grant, and send it as the `PLAIN`
	// password, or by `XOAUTH2` if the hop offers only that. The router [renews the
	// token](brokers.md#when-a-token-expires).
	OAuth HopOAuth `yaml:"oauth"`
	// Login is `client` to log passed links in with their client's own credentials, so that the broker
	// decides what the client may do. Message routes and sources still use `user`. Default: passed links
	// use the hop's login too.
	Login string `yaml:"login"`
	// Send lists the addresses to which the hop may send on links that it attaches itself, in the
	// format of a user's `send` list. Replies need no entry. Default: plain names, `topic:` and
	// `event:`.
	Send []string `yaml:"send"`
	// Receive lists the addresses from which the hop may receive on links that it attaches itself.
	// Routes to the hop need no entry. Default: plain names, `topic:` and `event:`.
	Receive []string `yaml:"receive"`
	// CA is the PEM file of the CAs that verify the hop's certificate. Default: the system's CAs.
	CA string `yaml:"ca"`
	// Cert is the PEM file of a client certificate. Without `user` the router logs in with this
	// certificate (`EXTERNAL`).
	Cert string `yaml:"cert"`
	// Key is the PEM file of the client certificate's private key.
	Key string `yaml:"key" form:"secret"`
	// SASL lists the login mechanisms to use. Default: the strongest that the hop offers.
	SASL []string `yaml:"sasl"`
	// Failover lists further URLs that serve the same queues, in the format of `dial`. See [their
	// order](failures.md#a-hop-with-several-addresses).
	Failover []string `yaml:"failover"`
	// Spread gives new connections the hop's own address and those of `failover` in turn. Use it only
	// for a cluster whose nodes all serve every queue, as RabbitMQ's do.
	Spread bool `yaml:"spread"`
	// InsecureSkipVerify accepts any certificate from the hop.
	InsecureSkipVerify bool `yaml:"insecureSkipVerify"`
	// AllowInsecurePlain allows `PLAIN` without TLS to a hop that is not on loopback, or through a
	// proxy that is not on loopback.
	AllowInsecurePlain bool `yaml:"allowInsecurePlain"`
	// VirtualHost is sent verbatim as the `hostname` of the open frame. RabbitMQ expects
	// `vhost:NAME`. Default: the dialled host.
	VirtualHost string `yaml:"virtualHost"`
	// ForceVirtualHost sends `virtualHost` even for a client that names its own `vhost:`. Without
	// it, a hop with `login: client` gets the client's virtual host.
	ForceVirtualHost bool `yaml:"forceVirtualHost"`
	// ServerName is the name that TLS asks for and verifies. Default: the dialled host.
	ServerName string `yaml:"serverName"`
	// IdleTimeout is the heartbeat interval that the router asks of the hop, from `1s` to `24h`. A hop
	// that is silent for twice as long counts as unreachable. If the key is not set, the hop is asked for
	// a heartbeat every 10 s. Any value turns [the early failover](failures.md#the-rule) off. Default: not
	// set.
	IdleTimeout Duration `yaml:"idleTimeout"`
	// Streaming forwards a very large message while it is still arriving. If false, the message
	// waits in the spool until it is complete. Default: `true`.
	Streaming *bool `yaml:"streaming"`
}

// loginClient is the one value of Hop.Login.
const loginClient = "client"

// The bounds of a hop's settings.
const (
	minIdleTimeout = Duration(time.Second) // RabbitMQ refuses less
	maxIdleTimeout = Duration(24 * time.Hour)
	maxVirtualHost = 255 // bytes; the open frame has to fit into 512
)

// checkIdleTimeout says what is wrong with the idleTimeout of a hop or a listener.
func checkIdleTimeout(d Duration) error {
	if d != 0 && (d < minIdleTimeout || d > maxIdleTimeout) {
		return fmt.Errorf("%v is out of range: 1s to 24h", time.Duration(d))
	}
	return nil
}

// warnOfVirtualHosts logs each virtualHost that has no prefix and does not look like a host's name.
// The configuration does not say which broker a hop is.
func (c *Config) warnOfVirtualHosts(log *slog.Logger) {
	for _, h := range c.Hops {
		if h.VirtualHost != "" && !strings.ContainsAny(h.VirtualHost, ":.") {
			log.Warn("if the hop "+h.URL+" is RabbitMQ, it ignores the virtualHost "+h.VirtualHost+" and uses its default one",
				"do", "for RabbitMQ, write vhost:"+h.VirtualHost)
		}
	}
}

// hops reads the files of the hops.
func (c *Config) hops() (dataplane.Hops, error) {
	all := dataplane.Hops{By: map[string]*dataplane.Hop{}, TableCredentials: c.TableCredentials}
	var wrong faults
	for i := range c.Hops {
		h := &c.Hops[i]
		path := fmt.Sprintf("hops[%d]", i)
		at, err := parsePeer(h.URL)
		if err != nil {
			wrong.add(c.at(path+".url", err))
			continue
		}
		if all.By[dataplane.HopKey(at)] != nil {
			wrong.add(c.at(path+".url", fmt.Errorf("%s is listed twice: for a second login or virtual host, give url another name and set dial", at.Text)))
			continue
		}
		if _, err := h.check(); err != nil {
			continue // validate reports it
		}
		o, key, err := h.settings()
		if err != nil {
			wrong.add(c.at(path+key, err))
			continue
		}
		all.By[dataplane.HopKey(at)] = o
	}
	var err error
	all.MemberCAs, err = c.memberCAs()
	wrong.add(err)
	return all, wrong.err()
}

// settings reads the files of a valid hop. After an error, key is the configuration key at fault.
func (h *Hop) settings() (o *dataplane.Hop, key string, err error) {
	o = &dataplane.Hop{
		User: cmp.Or(h.User, h.OAuth.ClientID), SASL: h.SASL, AllowInsecurePlain: h.AllowInsecurePlain, ClientLogin: h.Login == loginClient,
		VirtualHost: h.VirtualHost, ForceVirtualHost: h.ForceVirtualHost, IdleTimeout: time.Duration(h.IdleTimeout), WholeOnly: isOff(h.Streaming),
		Send: h.Send, Receive: h.Receive, ProxyProtocol: h.ProxyProtocol,
	}
	addresses, _, _ := h.addresses()
	o.Dial = addresses[0]
	o.Failover = addresses[1:]
	o.Spread = h.Spread
	o.HasPassword = h.PasswordFile != ""
	if o.HasPassword {
		if o.Password, err = readPassword(h.PasswordFile); err != nil {
			return nil, ".passwordFile", err
		}
	}
	if h.OAuth.isSet() {
		if o.Tokens, key, err = h.OAuth.source(); err != nil {
			return nil, ".oauth" + key, err
		}
	}
	o.Proxy, _, _ = h.proxy()
	if h.ProxyPassword != "" {
		password, err := readPassword(string(h.ProxyPassword))
		if err != nil {
			return nil, ".proxyPassword", err
		}
		o.Proxy.User = url.UserPassword(o.Proxy.User.Username(), password)
	}
	o.TLS, key, err = h.tlsConfig()
	return o, key, err
}

// files returns the keys that name files.
func (h *Hop) files() []*string {
	return append(h.secretFiles(), &h.CA, &h.Cert, &h.OAuth.CA)
}

// secretFiles returns the keys that name files which only their owner should be able to read.
func (h *Hop) secretFiles() []*string {
	return []*string{&h.PasswordFile, &h.Key, &h.OAuth.ClientSecretFile, (*string)(&h.ProxyPassword)}
}

func (h *Hop) tlsConfig() (c *tls.Config, key string, err error) {
	c = &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: h.InsecureSkipVerify, ServerName: h.ServerName}
	if h.CA != "" {
		if c.RootCAs, err = readAuthorities(h.CA); err != nil {
			return nil, ".ca", err
		}
	}
	if h.Cert != "" {
		pair, key, err := keyPair(h.Cert, h.Key)
		if err != nil {
			return nil, key, err
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, "", nil
}

// parsePeer reads the URL of a peer: scheme, host and port, and nothing more.
func parsePeer(text string) (*routetable.Hop, error) {
	if text == "" {
		return nil, errors.New("it is missing: write amqp://HOST:PORT or amqps://HOST:PORT")
	}
	h, err := routetable.ParseHop(text)
	if err != nil {
		return nil, err
	}
	if !h.IsDialled() {
		return nil, fmt.Errorf("%s is not a hop URL: write amqp://HOST:PORT or amqps://HOST:PORT", h.Text)
	}
	if h.HasUser || h.HasPass || h.HasName {
		return nil, fmt.Errorf("%s: write %s://HOST:PORT and nothing more; a login goes in user, and a virtual host in virtualHost",
			h.Text, h.Scheme)
	}
	return h, nil
}

// check says what is wrong with a hop, and under which of its keys, without reading files.
func (h *Hop) check() (key string, err error) {
	addresses, key, err := h.addresses()
	if err != nil {
		return key, err
	}
	if _, key, err := h.proxy(); err != nil {
		return key, err
	}
	if key, err := h.checkOAuth(); err != nil {
		return key, err
	}
	if key, err := h.checkLists(); err != nil {
		return key, err
	}
	at := addresses[0]
	atKey := ".url"
	if h.Dial != "" {
		atKey = ".dial"
	}
	for i, m := range h.SASL {
		isForToken := m == "XOAUTH2" && h.OAuth.isSet()
		if !isForToken && !slices.Contains(dataplane.Mechanisms(), m) {
			return fmt.Sprintf(".sasl[%d]", i), fmt.Errorf("no mechanism %q: choose from %s", m, strings.Join(dataplane.Mechanisms(), ", "))
		}
	}
	switch {
	case (h.Cert == "") != (h.Key == ""):
		return ".cert", errors.New("cert and key must be set together, as PEM files: convert a PKCS#12 file with openssl pkcs12 -nodes")
	case !slices.ContainsFunc(addresses, hasTLS) && (h.CA != "" || h.Cert != "" || h.InsecureSkipVerify):
		return atKey, fmt.Errorf("%s has no TLS: ca, cert, key and insecureSkipVerify are for amqps and wss", at.Text)
	case !slices.ContainsFunc(addresses, hasTLS) && h.ServerName != "":
		return ".serverName", fmt.Errorf("%s has no TLS: write amqps://, or virtualHost for the hostname of the open frame", at.Text)
	case strings.ContainsAny(h.ServerName, " \t/:") && net.ParseIP(h.ServerName) == nil:
		return ".serverName", fmt.Errorf("%q: write a host name alone, such as broker.example", h.ServerName)
	case len(h.VirtualHost) > maxVirtualHost:
		return ".virtualHost", fmt.Errorf("%d bytes are too many: up to %d", len(h.VirtualHost), maxVirtualHost)
	case h.ForceVirtualHost && h.VirtualHost == "":
		return ".forceVirtualHost", errors.New(`there is no virtual host to force: set virtualHost too, such as "vhost:NAME"`)
	case h.Spread && len(h.Failover) == 0:
		return ".spread", errors.New("there is only one address: list the other nodes of the cluster in failover")
	case checkIdleTimeout(h.IdleTimeout) != nil:
		return ".idleTimeout", checkIdleTimeout(h.IdleTimeout)
	case h.Login != "" && h.Login != loginClient:
		return ".login", fmt.Errorf("%q: write client, or leave login out for the hop's own login", h.Login)
	case h.PasswordFile != "" && h.User == "":
		return ".passwordFile", errors.New("a password, and no user: set user too")
	case h.User != "" && h.PasswordFile == "" && !h.OAuth.isSet():
		return ".user", errors.New("a user, and no passwordFile: set password, passwordFile or oauth too")
	case h.InsecureSkipVerify && h.CA != "":
		return ".insecureSkipVerify", errors.New("set ca or insecureSkipVerify, not both")
	}
	return "", nil
}
