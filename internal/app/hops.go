package app

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/routetable"
)

// Hop says how to connect to a broker or router that routes name.
type Hop struct {
	// URL is the hop as routes name it: `amqp://HOST:PORT` or `amqps://HOST:PORT`. Default:
	// required.
	URL string `yaml:"url"`
	// User is the user to log in as, by SCRAM, or by `PLAIN` under TLS. It needs `passwordFile`.
	User string `yaml:"user"`
	// PasswordFile is a file whose first line is the password.
	PasswordFile string `yaml:"passwordFile"`
	// Login is `client` to log passed links in with their client's own credentials, so that the broker
	// decides what the client may do. Message routes and sources still use `user`. Default: passed links
	// use the hop's login too.
	Login string `yaml:"login"`
	// CA is the PEM file of the CAs that verify the hop's certificate. Default: the system's CAs.
	CA string `yaml:"ca"`
	// Cert is the PEM file of a client certificate. Without `user` it is the login (`EXTERNAL`).
	Cert string `yaml:"cert"`
	// Key is the PEM file of the client certificate's private key.
	Key string `yaml:"key"`
	// SASL lists the login mechanisms to use. Default: the strongest that the hop offers.
	SASL []string `yaml:"sasl"`
	// Failover lists URLs to dial, in this order, while the hop is unreachable.
	Failover []string `yaml:"failover"`
	// InsecureSkipVerify accepts any certificate from the hop.
	InsecureSkipVerify bool `yaml:"insecureSkipVerify"`
	// AllowInsecurePlain allows `PLAIN` without TLS to a hop that is not on loopback.
	AllowInsecurePlain bool `yaml:"allowInsecurePlain"`
	// VirtualHost is sent verbatim as the `hostname` of the open frame. RabbitMQ expects
	// `vhost:NAME`. Default: the dialled host.
	VirtualHost string `yaml:"virtualHost"`
	// ServerName is the name that TLS asks for and verifies. Default: the dialled host.
	ServerName string `yaml:"serverName"`
	// IdleTimeout is the heartbeat interval that the router asks of the hop, from `1s` to `24h`. A
	// hop that is silent for twice as long counts as unreachable. Default: `60s`.
	IdleTimeout Duration `yaml:"idleTimeout"`
	// Streaming forwards a message over 1 MiB while it is still arriving. If false, the message
	// waits in the spool until it is complete. Default: `true`.
	Streaming *bool `yaml:"streaming"`
}

// loginClient is the one value of Hop.Login.
const loginClient = "client"

// The bounds of a hop's settings.
const (
	minIdleTimeout = Duration(time.Second) // RabbitMQ refuses less
	maxIdleTimeout = Duration(24 * time.Hour)
	maxVirtualHost = 255 // bytes: the open frame has to fit into 512
)

// hops reads the files of the hops.
func (c *Config) hops() (forwarder.Hops, error) {
	all := forwarder.Hops{By: map[string]*forwarder.Hop{}, TableCredentials: c.TableCredentials}
	var wrong faults
	for i := range c.Hops {
		h := &c.Hops[i]
		path := fmt.Sprintf("hops[%d]", i)
		at, err := parsePeer(h.URL)
		if err != nil {
			wrong.add(c.at(path+".url", err))
			continue
		}
		if all.By[forwarder.HopKey(at)] != nil {
			wrong.add(c.at(path+".url", fmt.Errorf("%s is there already", at.Text)))
			continue
		}
		o := &forwarder.Hop{
			User: h.User, SASL: h.SASL, AllowInsecurePlain: h.AllowInsecurePlain, ClientLogin: h.Login == loginClient,
			VirtualHost: h.VirtualHost, IdleTimeout: time.Duration(h.IdleTimeout), WholeOnly: isOff(h.Streaming),
		}
		if h.PasswordFile != "" {
			o.HasPassword = true
			if o.Password, err = readPassword(h.PasswordFile); err != nil {
				wrong.add(c.at(path+".passwordFile", err))
				continue
			}
		}
		for j, text := range h.Failover {
			f, err := parsePeer(text)
			if err != nil {
				wrong.add(c.at(fmt.Sprintf("%s.failover[%d]", path, j), err))
				continue
			}
			o.Failover = append(o.Failover, f)
		}
		if (h.Cert == "") != (h.Key == "") {
			continue // which is told
		}
		var key string
		if o.TLS, key, err = h.tlsConfig(); err != nil {
			wrong.add(c.at(path+key, err))
			continue
		}
		all.By[forwarder.HopKey(at)] = o
	}
	return all, wrong.err()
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
	h, err := routetable.ParseHop(text)
	if err != nil {
		return nil, err
	}
	if h.Scheme != "amqp" && h.Scheme != "amqps" {
		return nil, fmt.Errorf("%s is no peer: write amqp://HOST:PORT or amqps://HOST:PORT", h.Text)
	}
	if h.HasUser || h.HasPass || h.HasName {
		return nil, fmt.Errorf("%s: write %s://HOST:PORT and nothing more", h.Text, h.Scheme)
	}
	return h, nil
}

// check says what is wrong with a hop, and under which of its keys, without reading files.
func (h *Hop) check() (key string, err error) {
	at, err := parsePeer(h.URL)
	if err != nil {
		return ".url", err
	}
	for i, text := range h.Failover {
		f, err := parsePeer(text)
		if err != nil {
			return fmt.Sprintf(".failover[%d]", i), err
		}
		if at.Scheme == "amqps" && f.Scheme != "amqps" {
			return fmt.Sprintf(".failover[%d]", i), fmt.Errorf("%s has no TLS, and %s has: write amqps:// for the failover too", f.Text, at.Text)
		}
	}
	for i, m := range h.SASL {
		if !slices.Contains(forwarder.Mechanisms(), m) {
			return fmt.Sprintf(".sasl[%d]", i), fmt.Errorf("no mechanism %q: choose from %s", m, strings.Join(forwarder.Mechanisms(), ", "))
		}
	}
	switch {
	case (h.Cert == "") != (h.Key == ""):
		return ".cert", errors.New("cert and key go together")
	case at.Scheme == "amqp" && (h.CA != "" || h.Cert != "" || h.InsecureSkipVerify):
		return ".url", fmt.Errorf("%s has no TLS: ca, cert, key and insecureSkipVerify are for amqps", at.Text)
	case at.Scheme == "amqp" && h.ServerName != "":
		return ".serverName", fmt.Errorf("%s has no TLS: write amqps://, or virtualHost for the hostname of the open frame", at.Text)
	case strings.ContainsAny(h.ServerName, " \t/:") && net.ParseIP(h.ServerName) == nil:
		return ".serverName", fmt.Errorf("%q: write a host name alone, such as broker.example", h.ServerName)
	case len(h.VirtualHost) > maxVirtualHost:
		return ".virtualHost", fmt.Errorf("%d bytes are too many: up to %d", len(h.VirtualHost), maxVirtualHost)
	case h.IdleTimeout != 0 && (h.IdleTimeout < minIdleTimeout || h.IdleTimeout > maxIdleTimeout):
		return ".idleTimeout", fmt.Errorf("%v is out of range: 1s to 24h", time.Duration(h.IdleTimeout))
	case h.Login != "" && h.Login != loginClient:
		return ".login", fmt.Errorf("%q: write client, or leave login out for the hop's own login", h.Login)
	case h.PasswordFile != "" && h.User == "":
		return ".passwordFile", errors.New("a password, and no user: set user too")
	case h.User != "" && h.PasswordFile == "":
		return ".user", errors.New("a user, and no passwordFile: set passwordFile too")
	case h.InsecureSkipVerify && h.CA != "":
		return ".insecureSkipVerify", errors.New("ca and insecureSkipVerify: one of them is allowed, not both")
	}
	return "", nil
}
