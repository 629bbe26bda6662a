package app

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/cluster/nats"
)

// NATS configures the NATS of a cluster and of component brokers.
type NATS struct {
	// URL is `embedded` for a server inside the router, `nats://HOST:PORT` for external servers
	// (separate several by commas), or `off`. Default: `embedded`.
	URL string `yaml:"url"`
	// Listen is the `HOST:PORT` where other routers connect to the embedded server. `url:
	// embedded://HOST:PORT` means the same. Without it the server is private.
	Listen string `yaml:"listen"`
	// Cluster is the `HOST:PORT` where the embedded servers of other routers connect to form a
	// cluster. A cluster of three survives the loss of any one.
	Cluster string `yaml:"cluster"`
	// Routes lists the `cluster` addresses of the other routers, as `nats://HOST:PORT`. The
	// router's own may be among them.
	Routes []string `yaml:"routes"`
	// Replicas is how many servers hold each stream and bucket, from 1 to 5. Default: 3 in a
	// cluster of three or more routers, else 1; the log has 5 in a cluster of five or more members.
	Replicas int `yaml:"replicas"`
	// ServerName identifies the embedded server in its cluster. Default: the router's name if it is a
	// member of a [cluster](../concepts/cluster.md); else derived from the node id, or, if `state` names no directory,
	// from `cluster`.
	ServerName string `yaml:"serverName"`
	// User is the user to log in as. An embedded server requires this login from its clients,
	// and [may have to have one](access.md#logins).
	User string `yaml:"user"`
	// Password is the user's password. A file is read again when it changes.
	Password Secret `yaml:"password"`
	// PasswordFile is short for `password: {file: PATH}`.
	PasswordFile string `yaml:"passwordFile"`
	// PasswordEnv is short for `password: {env: NAME}`.
	PasswordEnv string `yaml:"passwordEnv"`
	// Token is a token, in place of `user`. The cluster port requires it too. A file is read again when
	// it changes.
	Token Secret `yaml:"token"`
	// TokenFile is short for `token: {file: PATH}`.
	TokenFile string `yaml:"tokenFile"`
	// TokenEnv is short for `token: {env: NAME}`.
	TokenEnv string `yaml:"tokenEnv"`
	// Credentials is a file with a user JWT and its seed, for an external server.
	Credentials string `yaml:"credentials" form:"secret"`
	// NKey is a file with an NKey seed, for an external server.
	NKey string `yaml:"nkey" form:"secret"`
	// TLS turns on TLS to an external server, or on the ports of the embedded one. Its files are
	// read again when they change.
	TLS NATSTLS `yaml:"tls"`
}

// NATSTLS names the certificate files of NATS.
type NATSTLS struct {
	// CA is the PEM file of the CAs that verify the other side. With it an embedded server requires
	// client certificates. In a cluster, these CAs and the system's also verify a member that
	// advertises `amqps`, unless an entry in `hops` gives it a `ca`.
	CA string `yaml:"ca"`
	// Cert is the PEM file of this router's certificate. An embedded server with TLS needs one.
	Cert string `yaml:"cert"`
	// Key is the PEM file of the certificate's private key.
	Key string `yaml:"key" form:"secret"`
}

// UnmarshalYAML accepts a plain string or a map of keys.
func (n *NATS) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.ScalarNode {
		return node.Decode(&n.URL)
	}
	type keys NATS
	return node.Decode((*keys)(n))
}

func (n *NATS) files() []*string {
	return []*string{&n.PasswordFile, &n.TokenFile, &n.Credentials, &n.NKey, &n.TLS.CA, &n.TLS.Cert, &n.TLS.Key}
}

func (n *NATS) embedded() bool {
	return n.URL == "" || n.URL == "embedded" || strings.HasPrefix(n.URL, "embedded://")
}

// check validates the settings. If they are invalid, key is the configuration key at fault.
func (n *NATS) check() (key string, err error) {
	if n.URL == "off" {
		return "", nil
	}
	if err := nats.CheckURL(n.URL); err != nil {
		return ".url", err
	}
	for _, l := range []struct{ key, at string }{{".listen", n.Listen}, {".cluster", n.Cluster}} {
		if l.at == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(l.at); err != nil {
			return l.key, fmt.Errorf("%q: write HOST:PORT", l.at)
		}
		if !n.embedded() {
			return l.key, errors.New("it applies only to the embedded server: leave out url, or remove this key")
		}
	}
	for i, r := range n.Routes {
		if err := nats.CheckURL(r); err != nil || !strings.Contains(r, "://") || strings.HasPrefix(r, "embedded") {
			return fmt.Sprintf(".routes[%d]", i), fmt.Errorf("%q: write nats://HOST:PORT", r)
		}
	}
	switch {
	case len(n.Routes) > 0 && n.Cluster == "":
		return ".routes", errors.New("they need cluster: set nats.cluster to the HOST:PORT where the other routers connect")
	case n.Listen != "" && strings.HasPrefix(n.URL, "embedded://"):
		return ".listen", errors.New("nats.url already gives the address to listen on: leave out one of them")
	case strings.ContainsFunc(n.ServerName, unicode.IsSpace):
		return ".serverName", fmt.Errorf("%q: write it without spaces", n.ServerName)
	case n.Replicas < 0 || n.Replicas > 5:
		return ".replicas", fmt.Errorf("%d is out of range: 1 to 5", n.Replicas)
	}
	return n.checkLogin()
}

func (n *NATS) checkLogin() (key string, err error) {
	var ways []string
	for _, w := range []struct {
		key string
		set bool
	}{
		{".user", n.User != ""}, {".tokenFile", n.TokenFile != "" || n.TokenEnv != ""}, {".credentials", n.Credentials != ""}, {".nkey", n.NKey != ""},
	} {
		if w.set {
			ways = append(ways, w.key)
		}
	}
	password := n.PasswordFile != "" || n.PasswordEnv != ""
	switch {
	case len(ways) > 1:
		return ways[1], errors.New("one login is enough: user, token, credentials or nkey")
	case password != (n.User != ""):
		return ".user", errors.New("a user needs a password, and the other way round: set user, and password, passwordFile or passwordEnv")
	case n.embedded() && (n.Credentials != "" || n.NKey != ""):
		return ways[0], errors.New("the embedded server (url: embedded) accepts only a user or a token")
	case (n.TLS.Cert == "") != (n.TLS.Key == ""):
		return ".tls", errors.New("cert and key must be set together")
	case n.embedded() && n.TLS != (NATSTLS{}) && n.TLS.Cert == "":
		return ".tls", errors.New("the embedded server needs cert and key: with url: embedded the router is the TLS server")
	case n.Cluster != "" && n.TLS.Cert != "" && n.TLS.CA == "":
		return ".tls", errors.New("a cluster needs ca, because its servers verify each other's certificates")
	}
	return "", nil
}

// options returns the options for package nats. It reads the files and variables that the
// configuration names.
func (n *NATS) options() (o nats.Options, key string, err error) {
	o = nats.Options{URL: n.URL, Replicas: n.Replicas, Cluster: nats.Cluster{Listen: n.Cluster, Routes: n.Routes}}
	if n.Listen != "" {
		o.URL = "embedded://" + n.Listen
	}
	o.Login = nats.Login{User: n.User, Credentials: n.Credentials, NKey: n.NKey}
	if o.Login.Password, key, err = secretOf("password", n.PasswordFile, n.PasswordEnv); err != nil {
		return o, key, err
	}
	if o.Login.Token, key, err = secretOf("token", n.TokenFile, n.TokenEnv); err != nil {
		return o, key, err
	}
	for _, f := range []struct{ key, name string }{{".credentials", n.Credentials}, {".nkey", n.NKey}} {
		if f.name == "" {
			continue
		}
		text, err := readSecret(f.name)
		if err != nil {
			return o, f.key, err
		}
		if isVariable(f.name) {
			o.Login.Text = string(text)
		}
	}
	o.TLS, key, err = n.tlsConfig()
	return o, key, err
}

// tlsConfig returns one configuration for both client and server. The CAs verify the other side in
// either case.
func (n *NATS) tlsConfig() (t *tls.Config, key string, err error) {
	if n.TLS == (NATSTLS{}) {
		return nil, "", nil
	}
	t = &tls.Config{MinVersion: tls.VersionTLS12}
	if n.TLS.CA != "" {
		if t.RootCAs, err = readAuthorities(n.TLS.CA); err != nil {
			return nil, ".tls.ca", err
		}
		t.ClientCAs = t.RootCAs
		t.ClientAuth = tls.RequireAndVerifyClientCert
	}
	if n.TLS.Cert != "" {
		pair, at, err := keyPair(n.TLS.Cert, n.TLS.Key)
		if err != nil {
			return nil, ".tls" + at, err
		}
		t.Certificates = []tls.Certificate{pair}
	}
	return t, "", nil
}

// secretOf returns the first line of a file, or else an environment variable, or "" if neither is
// set. After an error, key is the configuration key at fault.
func secretOf(what, file, env string) (secret, key string, err error) {
	switch {
	case file != "":
		text, err := readSecret(file)
		if err != nil {
			return "", "." + what + "File", err
		}
		first, _, _ := strings.Cut(string(text), "\n")
		first = strings.TrimRight(first, "\r")
		if first == "" {
			return "", "." + what + "File", fmt.Errorf("%s: its first line is empty", file)
		}
		return first, "", nil
	case env != "":
		if text := os.Getenv(env); text != "" {
			return text, "", nil
		}
		return "", "." + what + "Env", fmt.Errorf("the environment variable %s is not set", env)
	}
	return "", "", nil
}

func (c *Config) usesNATS() bool {
	return c.NATS.URL != "off" && (c.inCluster() || c.Components.File != "")
}

// checkNATSPorts refuses a port of the embedded server that needs no login. Its clients can edit a
// cluster's table and forge the events of components, so it may be open only where they would be
// admins anyway.
func (c *Config) checkNATSPorts() error {
	n := &c.NATS
	hasLogin := n.User != "" || n.TokenFile != "" || n.TokenEnv != "" || n.TLS.CA != ""
	if !c.usesNATS() || !n.embedded() || hasLogin {
		return nil
	}
	_, inURL, _ := strings.Cut(n.URL, "://")
	for _, port := range []struct{ key, at string }{{"nats.url", inURL}, {"nats.listen", n.Listen}, {"nats.cluster", n.Cluster}} {
		var why string
		switch {
		case port.at == "":
			continue
		case c.canAnybodyLogIn():
			why = "the router's other ports need one"
		case !IsLoopbackAddress(port.at):
			why = "other hosts can reach it"
		case isOff(c.TrustLoopback):
			why = "trustLoopback is false"
		default:
			continue
		}
		return c.at(port.key, fmt.Errorf("%s needs a login, because %s: set the same nats.user and nats.passwordFile at every router that uses this NATS", port.at, why))
	}
	return nil
}

// checkNATS reads the files that the configuration names for NATS, if the router needs it.
func (c *Config) checkNATS() error {
	if _, key, err := c.NATS.options(); err != nil && c.usesNATS() {
		return c.at("nats"+key, err)
	}
	return nil
}

// startNATS starts the server of the configuration, or connects to it, if the router needs it.
func (a *App) startNATS() error {
	if !a.config.usesNATS() {
		return nil
	}
	o, key, err := a.config.NATS.options()
	if err != nil {
		return &ConfigError{a.config.at("nats"+key, err)}
	}
	o.Name = a.config.serverName(a.node.ID())
	o.Log = a.log
	o.MaxMessage = int(a.config.Components.MaxEvent) * 3 / 2
	// With the "current" subjects, nothing else would detect a broker that hangs.
	o.Impatient = strings.HasPrefix(a.config.Components.Subjects, "current")
	if a.config.State != "" {
		o.Dir = filepath.Join(a.config.State, "nats")
	}
	o.Member = a.config.inCluster()
	if advertised, err := url.Parse(a.config.Cluster.Advertise); err == nil {
		o.Cluster.Host = advertised.Hostname()
	}
	if a.nats, err = nats.Open(o); err == nil {
		a.followNATS()
	}
	return err
}

// serverName returns the name of the embedded server. A cluster knows its members by name, so the
// name must survive a restart. The node id is sure to survive only in a named state directory. Without
// one, the name is made from the cluster address, and includes the host's name if other hosts may
// have the same address.
func (c *Config) serverName(nodeID string) string {
	host, port, err := net.SplitHostPort(c.NATS.Cluster)
	switch ip := net.ParseIP(host); {
	case c.NATS.ServerName != "":
		return c.NATS.ServerName
	case c.inCluster() && c.Name != "": // A replacement member then also replaces the server.
		return c.Name
	case c.isKnownByNodeID() || err != nil || port == "0":
		return "broker-" + nodeID
	case host == "" || host == "localhost" || ip.IsUnspecified() || ip.IsLoopback():
		machine, err := os.Hostname()
		if err != nil {
			return "broker-" + nodeID
		}
		return "broker-" + strings.Join(strings.Fields(machine), "-") + "-" + c.NATS.Cluster
	}
	return "broker-" + c.NATS.Cluster
}

// rereadNATS reads the passwords and certificates of the running NATS again. Calling use applies
// them.
func (a *App) rereadNATS() (use func() error, err error) {
	if a.nats == nil {
		return func() error { return nil }, nil
	}
	o, key, err := a.config.NATS.options()
	if err != nil {
		return nil, fmt.Errorf("nats%s: %w", key, err)
	}
	return func() error { return a.nats.UseSecrets(o.Login, o.TLS) }, nil
}

// followNATS arranges for the password and certificate files of NATS to be read again when they
// change.
func (a *App) followNATS() {
	n := &a.config.NATS
	paths := []string{n.PasswordFile, n.TokenFile, n.Credentials, n.NKey, n.TLS.CA, n.TLS.Cert, n.TLS.Key}
	group := &secretGroup{what: "password and certificates of NATS", key: "nats", paths: paths, refused: &a.secret.refusedCertificates, read: func() error {
		use, err := a.rereadNATS()
		if err != nil {
			return err
		}
		return errors.Join(use(), a.rereadMemberCAs())
	}}
	a.secret.fixed = append(a.secret.fixed, group)
}
