package app

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"iter"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/adapter/relay"
	"github.com/fingerpost/fingerpost/internal/base/keyfile"
	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// TLS names the certificate files of a listener.
type TLS struct {
	// Cert is the PEM file of the server certificate. It is read again when it changes.
	Cert string `yaml:"cert"`
	// Key is the PEM file of the certificate's private key.
	Key string `yaml:"key" form:"secret"`
	// ClientCA is the PEM file of the CAs that sign client certificates. Without it clients are not
	// asked for a certificate.
	ClientCA string `yaml:"clientCA"`
	// RequireCert turns away a client without a certificate of `clientCA` in the TLS handshake, whatever
	// its protocol and login. Otherwise a certificate is optional, unless an AMQP listener's `sasl` is
	// `[EXTERNAL]`.
	RequireCert bool `yaml:"requireCert"`
}

// isOff reports whether a setting that is on by default was set to false.
func isOff(setting *bool) bool { return setting != nil && !*setting }

// isTrue reports whether a setting is given as true.
func isTrue(setting *bool) bool { return setting != nil && *setting }

// secured holds the login and TLS settings of a configuration, with all files read.
type secured struct {
	access    dataplane.Access
	listeners map[string]*tls.Config // keyed by the configuration path of the certificate
	hops      dataplane.Hops
	keys      *relay.Keys // nil if the relay is off
	openFiles []string    // secret files that other users can read
	began     time.Time   // before the first file was read
}

// resolve makes the configuration's relative file names relative to dir.
func (c *Config) resolve(dir string) error {
	var all faults
	in := func(names ...*string) {
		for _, n := range names {
			if !isVariable(*n) && shellSyntax.MatchString(*n) {
				c.shellPaths = append(c.shellPaths, *n)
			}
			path, err := pathIn(dir, *n)
			*n = path
			all.add(err)
		}
	}
	in(&c.State, &c.Users, &c.Relay.Keys, &c.Events.Tokens, &c.HTTP.TLS.Cert, &c.HTTP.TLS.Key, &c.HTTP.TLS.ClientCA)
	for i := range c.Events.Links {
		in(&c.Events.Links[i].TokenFile)
	}
	in(c.Components.files()...)
	in(c.NATS.files()...)
	in(c.OAuth.files()...)
	in(c.Mesh.files()...)
	for i := range c.Tables {
		in(&c.Tables[i])
	}
	for i := range c.Listeners {
		t := &c.Listeners[i].TLS
		in(&t.Cert, &t.Key, &t.ClientCA)
	}
	for i := range c.Hops {
		in(c.Hops[i].files()...)
	}
	return all.err()
}

// secure validates a configuration, and reads the files that it names. An error has the position of
// the fault in the configuration.
func (c *Config) secure() (*secured, error) {
	s := &secured{began: time.Now()}
	var all faults
	role, err := c.validate()
	all.add(err)
	s.access = dataplane.Access{AnonymousRole: role, DistrustLoopback: isOff(c.TrustLoopback), HTTP: c.httpAccess(), Limits: dataplane.Limits{
		Connections: c.Limits.Connections, ConnectionsPerHost: c.Limits.ConnectionsPerHost, Sessions: c.Limits.Sessions, Links: c.Limits.Links,
	}}
	s.access.TakesCertificates = c.takesCertificates()
	if s.access.Users, err = c.users(); err != nil {
		all.add(c.at("users", err))
	}
	s.listeners = map[string]*tls.Config{}
	for path, l := range c.withTLS() {
		if l.TLS.Cert == "" || l.TLS.Key == "" {
			continue // validate reports it.
		}
		t, key, err := l.tlsConfig()
		if err != nil {
			all.add(c.at(path+key, err))
		}
		s.listeners[path] = t
	}
	s.hops, err = c.hops()
	all.add(err)
	if s.keys, err = c.relayKeys(); err != nil {
		all.add(c.at("relay.keys", err))
	}
	if _, err := readTokens(c.Events.Tokens); err != nil {
		all.add(c.at("events.tokens", err))
	}
	if err := all.err(); err != nil {
		return nil, err
	}
	s.openFiles = c.openFiles()
	return s, nil
}

// users reads the users file. It returns nil if none is configured.
func (c *Config) users() (dataplane.Users, error) {
	if c.Users == "" {
		return nil, nil
	}
	f, err := users.Read(c.Users)
	if err != nil {
		return nil, err
	}
	d, err := f.Directory()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.Users, err)
	}
	return d, nil
}

// relayKeys reads the relay's keys. It returns nil if no file is configured.
func (c *Config) relayKeys() (*relay.Keys, error) {
	if c.Relay.Keys == "" {
		return nil, nil
	}
	if !isVariable(c.Relay.Keys) {
		return relay.ReadKeys(c.Relay.Keys)
	}
	text, err := readSecret(c.Relay.Keys)
	if err != nil {
		return nil, err
	}
	return relay.ParseKeys(text)
}

// openFiles returns the secret files that users other than their owner can access.
func (c *Config) openFiles() (open []string) {
	if runtime.GOOS == "windows" { // Its file modes do not say who may read a file.
		return nil
	}
	names := []string{c.Users, c.Relay.Keys, c.Events.Tokens}
	for _, l := range c.withTLS() {
		names = append(names, l.TLS.Key)
	}
	for _, h := range c.Hops {
		for _, name := range h.secretFiles() {
			names = append(names, *name)
		}
	}
	for _, p := range c.Mesh.Peers {
		names = append(names, p.KeyFile, p.SecretFile)
	}
	for _, l := range c.Events.Links {
		names = append(names, l.TokenFile)
	}
	n := &c.NATS
	names = append(names, n.PasswordFile, n.TokenFile, n.Credentials, n.NKey, n.TLS.Key, c.Components.TokenReview.TokenFile)
	for _, n := range names {
		if info, err := os.Stat(n); n != "" && err == nil && info.Mode().Perm()&0o077 != 0 && !slices.Contains(open, n) {
			open = append(open, n)
		}
	}
	return open
}

// listenerPath returns the configuration path of a listener's certificate.
func listenerPath(i int) string { return fmt.Sprintf("listeners[%d].tls", i) }

// withTLS yields the listeners that have certificates, with the configuration path of each. It
// includes the HTTP listener, with an https URL, and the component broker's listeners.
func (c *Config) withTLS() iter.Seq2[string, *Listener] {
	return func(yield func(string, *Listener) bool) {
		for i := range c.Listeners {
			if l := &c.Listeners[i]; l.secure() && !yield(listenerPath(i), l) {
				return
			}
		}
		if c.HTTP.on() && c.HTTP.TLS != (TLS{}) && !yield("http.tls", &Listener{URL: c.HTTP.url(), TLS: c.HTTP.TLS}) {
			return
		}
		for path, l := range c.Components.listenersTLS() {
			if !yield(path, l) {
				return
			}
		}
	}
}

// url returns the address of the HTTP listener, for the log and for errors.
func (h *HTTP) url() string {
	if h.TLS != (TLS{}) {
		return "https://" + h.Listen
	}
	return "http://" + h.Listen
}

// tlsConfig reads the certificate. After an error, key is the configuration key at fault.
func (l *Listener) tlsConfig() (c *tls.Config, key string, err error) {
	pair, key, err := keyPair(l.TLS.Cert, l.TLS.Key)
	if err != nil {
		return nil, key, err
	}
	c = &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}}
	switch {
	case strings.HasPrefix(l.URL, grpcScheme):
		c.NextProtos = []string{"h2"}
	case strings.HasSuffix(l.URL, genesisPath):
		c.NextProtos = []string{"h2", "http/1.1"}
	}
	if l.TLS.ClientCA == "" && l.TLS.RequireCert {
		return nil, ".requireCert", errors.New("requireCert needs clientCA: FILE, the CAs that sign client certificates")
	}
	if l.TLS.ClientCA == "" {
		return c, "", nil
	}
	if c.ClientCAs, err = readAuthorities(l.TLS.ClientCA); err != nil {
		return nil, ".clientCA", err
	}
	c.ClientAuth = tls.VerifyClientCertIfGiven
	if l.TLS.RequireCert || slices.Equal(l.SASL, []string{"EXTERNAL"}) {
		c.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return c, "", nil
}

// keyPair reads a certificate and its key. After an error, at is the configuration key at fault.
func keyPair(cert, key string) (pair tls.Certificate, at string, err error) {
	public, err := readPEM(cert)
	if err != nil {
		return pair, ".cert", err
	}
	private, err := readPEM(key)
	if err != nil {
		return pair, ".key", err
	}
	if pair, err = tls.X509KeyPair(public, private); err != nil {
		if err := keyfile.CheckFormat(key, private); err != nil {
			return pair, ".key", err
		}
		return pair, ".cert", cmp.Or(keyfile.CheckFormat(cert, public), fmt.Errorf("%s and %s: %w", cert, key, err))
	}
	return pair, "", nil
}

// maxSecret bounds a file with certificates, a key or a password.
const maxSecret = 16 << 20

// readSecret reads a file or a variable that the configuration names. It refuses anything but a
// regular file, because it is called while the router runs and must not block.
func readSecret(file string) ([]byte, error) {
	if name, ok := Secret(file).variable(); ok {
		return readVariable(name)
	}
	return smallfile.ReadText(file, maxSecret)
}

// readPEM is readSecret for certificates and keys.
func readPEM(file string) ([]byte, error) {
	text, err := readSecret(file)
	if err != nil {
		return nil, err
	}
	return keyfile.ReadPEM(file, text)
}

func readAuthorities(file string) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	if err := addAuthorities(pool, file); err != nil {
		return nil, err
	}
	return pool, nil
}

// addAuthorities adds the certificates of a PEM file to a pool.
func addAuthorities(pool *x509.CertPool, file string) error {
	text, err := readPEM(file)
	if err != nil {
		return err
	}
	if !pool.AppendCertsFromPEM(text) {
		return cmp.Or(keyfile.CheckFormat(file, text), fmt.Errorf("%s: no certificate in it", file))
	}
	return nil
}

// maxPassword bounds a password. It leaves space for a JWT.
const maxPassword = 16 << 10

// readPassword reads the first line of a file.
func readPassword(file string) (string, error) {
	text, err := readSecret(file)
	if err != nil {
		return "", err
	}
	line, _, _ := strings.Cut(string(text), "\n")
	line = strings.TrimRight(line, "\r")
	if line == "" || len(line) > maxPassword {
		return "", fmt.Errorf("%s: its first line is the password, and must have 1 to %d bytes", file, maxPassword)
	}
	return line, nil
}

// secure reports whether the listener has TLS.
func (l *Listener) secure() bool {
	scheme, _, _ := strings.Cut(l.URL, ":")
	return slices.Contains([]string{"amqps", "wss", "rembus+wss", "rembus+tls"}, scheme)
}

// checkListener says what is wrong with a listener, and under which of its keys, without reading files.
func (c *Config) checkListener(l *Listener) (key string, err error) {
	address, err := listenAddress(l.URL)
	if err != nil {
		return ".url", err
	}
	switch {
	case l.secure() && (l.TLS.Cert == "" || l.TLS.Key == ""):
		return ".tls", fmt.Errorf("%s needs tls: {cert: FILE, key: FILE}, in a configuration file", l.URL)
	case !l.secure() && l.TLS != TLS{}:
		return ".tls", fmt.Errorf("%s has no TLS: write amqps:// or wss://", l.URL)
	case isRembus(l.URL) && (len(l.SASL) > 0 || l.AllowInsecurePlain || l.Direct || l.Shared):
		return ".url", fmt.Errorf("%s: sasl, allowInsecurePlain, direct and shared are for AMQP", l.URL)
	}
	if isRembus(l.URL) && l.Streaming != nil {
		return ".streaming", fmt.Errorf("%s: streaming is for AMQP", l.URL)
	}
	if isRembus(l.URL) && isTrue(l.RejectFailures) {
		return ".rejectFailures", fmt.Errorf("%s: rejectFailures is for AMQP", l.URL)
	}
	if isRembus(l.URL) && l.RouteBy != "" {
		return ".routeBy", fmt.Errorf("%s: routeBy is for AMQP", l.URL)
	}
	if err := checkRouteBy(l.RouteBy); err != nil {
		return ".routeBy", err
	}
	if isRembus(l.URL) && l.RouteWait != nil {
		return ".routeWait", fmt.Errorf("%s: routeWait is for AMQP", l.URL)
	}
	if l.RouteWait != nil && *l.RouteWait < 0 {
		return ".routeWait", errors.New("it cannot be negative")
	}
	if isRembus(l.URL) && l.IdleTimeout != 0 {
		return ".idleTimeout", fmt.Errorf("%s: idleTimeout is for AMQP", l.URL)
	}
	if err := checkIdleTimeout(l.IdleTimeout); err != nil {
		return ".idleTimeout", err
	}
	if _, key, err := l.ProxyProtocol.networks(); err != nil {
		return key, err
	}
	if key, err := l.checkHome(); err != nil {
		return key, err
	}
	if err := c.checkOtherProtocols(l); err != nil {
		return ".otherProtocols", err
	}
	return c.checkSASL(l.SASL, l.TLS, l.AllowInsecurePlain || c.isTrusted(address), l.Home != "")
}
