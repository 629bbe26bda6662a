package ctl

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/admin"
	transport "github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/base/keyfile"
	"github.com/fingerpost/fingerpost/internal/base/textfile"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// DefaultURL is where a router listens by default.
const DefaultURL = "amqp://127.0.0.1:5672"

// dialTimeout bounds connecting, TLS and SASL together. callTimeout bounds each management call. A
// router answers in milliseconds, so these only keep the user from waiting for ever.
const (
	dialTimeout = 10 * time.Second
	callTimeout = 30 * time.Second

	longCallTimeout = 5 * time.Minute // see call.timeout
)

// maxReplyBytes bounds one received message, because go-amqp has no limit of its own and decodes
// recursively. The router keeps a page of the table below 4 MiB.
const maxReplyBytes = 16 << 20

// maxToken bounds the password of a login, which may be a token.
const maxToken = 16 << 10

// endpoint is a parsed --url, with the login.
type endpoint struct {
	addr                string // scheme://host:port, without userinfo: safe to print
	user                string
	password            string
	hasUser             bool
	tls                 *tls.Config
	path                string // the WebSocket path, with its slash; empty without WebSocket
	allowsInsecurePlain bool   // the password may be sent unencrypted
	manages             bool   // the connection is only for $management
}

// tlsFiles are the flags that make the TLS configuration of an amqps URL.
type tlsFiles struct {
	ca, cert, key string
}

func parseEndpoint(raw string, files tlsFiles) (endpoint, error) {
	return parseEndpointOf("--url", raw, files)
}

// parseEndpointOf is parseEndpoint for the value of any flag.
func parseEndpointOf(flag, raw string, files tlsFiles) (endpoint, error) {
	if !strings.Contains(raw, "://") {
		raw = "amqp://" + raw
	}
	path := ""
	u, err := url.Parse(raw)
	if err != nil {
		// Do not include err, which would show the password.
		return endpoint{}, usage("%s: not a URL: give amqp://host:port or amqps://host:port", flag)
	}
	port := "5672"
	switch u.Scheme {
	case "amqp":
	case "amqps", "amqp+ssl":
		u.Scheme = "amqps"
		port = "5671"
	case "ws", "wss":
		port = map[string]string{"ws": "80", "wss": "443"}[u.Scheme]
		path = u.Path
		if path == "" || path == "/" {
			path = "/amqp"
		}
	default:
		return endpoint{}, usage("%s: scheme %q: routectl speaks amqp, amqps, ws and wss", flag, u.Scheme)
	}
	if u.Hostname() == "" {
		return endpoint{}, usage("%s: no host: give %s://host:port", flag, u.Scheme)
	}
	if path == "" && strings.Trim(u.Path, "/") != "" {
		return endpoint{}, usage("%s: an %s URL names a router, and has no path: give %s://host:port", flag, u.Scheme, u.Scheme)
	}
	if u.Port() != "" {
		port = u.Port()
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return endpoint{}, usage("%s: port %q is out of range", flag, port)
	}
	e := endpoint{addr: u.Scheme + "://" + net.JoinHostPort(u.Hostname(), port), path: path}
	if u.User != nil {
		e.hasUser = true
		e.user = u.User.Username()
		e.password, _ = u.User.Password()
	}
	if u.Scheme == "amqps" || u.Scheme == "wss" {
		if e.tls, err = files.config(u.Hostname()); err != nil {
			return endpoint{}, err
		}
	}
	return e, nil
}

// credentials completes the URL's login with the user and the password from the flags.
func (r *run) credentials(ctx context.Context, e *endpoint) error {
	if r.user != "" {
		if e.hasUser && e.user != r.user {
			return usage("--user %s: the URL names another user", r.user)
		}
		e.hasUser = true
		e.user = r.user
	}
	if r.passwordFile != "" {
		line, err := r.readPasswordFile(ctx)
		e.password = transport.TrimToken(line)
		if err != nil || e.hasUser {
			return err
		}
		if !transport.IsJWT(e.password) {
			return usage("--password-file needs a user: give --user, or a URL with a user, unless the file has a whole JWT and nothing else")
		}
		// The router takes the name from the token.
		e.hasUser = true
		e.user = tokenUser
		return nil
	}
	if e.hasUser && e.password == "" && (e.tls == nil || len(e.tls.Certificates) == 0) {
		return usage("no password for %s: give --password-file FILE", e.user)
	}
	return nil
}

// readPasswordFile returns the first line of --password-file.
func (r *run) readPasswordFile(ctx context.Context) (string, error) {
	if r.passwordFile == "-" {
		return r.askSecret(ctx, "password", maxToken)
	}
	f, err := os.Open(r.passwordFile)
	if err != nil {
		return "", usage("--password-file: %v", err)
	}
	defer f.Close()
	return readLine(f, maxToken)
}

func (f tlsFiles) config(host string) (*tls.Config, error) {
	c := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	if f.ca != "" {
		pem, err := readPEM(f.ca)
		if err != nil {
			return nil, usage("--ca: %v", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, usage("--ca: %v", cmp.Or(keyfile.CheckFormat(f.ca, pem), fmt.Errorf("%s holds no certificate", f.ca)))
		}
	}
	if f.cert != "" || f.key != "" {
		cert, certErr := readPEM(f.cert)
		key, keyErr := readPEM(f.key)
		pair, err := tls.X509KeyPair(cert, key)
		if err != nil {
			return nil, usage("--cert and --key: %v", cmp.Or(keyfile.CheckFormat(f.key, key), keyfile.CheckFormat(f.cert, cert), certErr, keyErr, err))
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// readPEM reads a file of certificates or keys, which may be a pipe.
func readPEM(file string) ([]byte, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return keyfile.ReadPEM(file, textfile.Decode(data))
}

// dial connects, authenticates and opens one session.
func (e endpoint) dial(ctx context.Context) (*amqp.Conn, *amqp.Session, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	o := amqp.ConnOptions{
		ContainerID: fmt.Sprintf("routectl-%d-%x", os.Getpid(), time.Now().UnixNano()),
	}
	if e.manages {
		o.Properties = map[string]any{admin.ManagerProperty: true}
	}
	conn, err := e.connect(ctx, &o)
	if err != nil {
		return nil, nil, becauseOf(err, e.explain(ctx, err))
	}
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		conn.Close()
		return nil, nil, becauseOf(err, e.explain(ctx, err))
	}
	return conn, session, nil
}

// connect opens the AMQP connection. It logs in before it hands the connection to go-amqp, which
// has no SCRAM and would send a password unencrypted to any host.
func (e endpoint) connect(ctx context.Context, o *amqp.ConnOptions) (*amqp.Conn, error) {
	_, address, _ := strings.Cut(e.addr, "://")
	nc, err := e.transport(ctx, address)
	if err != nil {
		return nil, err
	}
	o.HostName, _, _ = net.SplitHostPort(address)
	login, err := e.engineDial()
	if err != nil {
		nc.Close()
		return nil, err
	}
	login.Engine.Hostname = o.HostName
	if err := transport.Login(ctx, nc, login); err != nil {
		nc.Close()
		return nil, err
	}
	return amqp.NewConn(ctx, nc, o)
}

// transport connects to host:port, with TLS and a WebSocket where the URL says so.
func (e endpoint) transport(ctx context.Context, address string) (net.Conn, error) {
	nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if e.tls != nil {
		t := tls.Client(nc, e.tls)
		if err := t.HandshakeContext(ctx); err != nil {
			nc.Close()
			return nil, err
		}
		nc = t
	}
	if e.path == "" {
		return nc, nil
	}
	return transport.DialWebSocket(ctx, nc, address, e.path)
}

// explain turns a network, TLS or SASL error into one line with advice.
func (e endpoint) explain(ctx context.Context, err error) error {
	if errors.Is(err, context.Canceled) {
		return failure("interrupted")
	}
	if remote, ok := errors.AsType[*amqp.Error](err); ok {
		return unreachable("%s: %s", e.addr, describe(remote))
	}
	var dns *net.DNSError
	var cert *tls.CertificateVerificationError
	var record tls.RecordHeaderError
	text := err.Error()
	switch {
	case errors.Is(err, socket.ErrRefused):
		return unreachable("%s: connection refused: is the router running, and listening there? (--url or ROUTECTL_URL)", e.addr)
	case errors.As(err, &dns):
		return unreachable("%s: no such host: check --url", e.addr)
	case errors.As(err, &cert):
		return unreachable("%s: the router's certificate is not trusted: %v (--ca FILE)", e.addr, cert.Err)
	case errors.As(err, &record):
		return unreachable("%s: the port does not use TLS: use amqp:// or another port", e.addr)
	case errors.Is(err, transport.ErrInsecurePlain):
		return unreachable("%s: the password would be sent unencrypted: use amqps:// or wss://, or --allow-insecure-plain", e.addr)
	case errors.Is(err, engine.ErrNoMechanism) && !e.hasUser && e.password == "":
		return unreachable("%s: the router requires a login, also on its own machine: %s, or --cert and --key; "+
			"routectl user add NAME --role admin makes a user", e.addr, e.credentialHint())
	case errors.Is(err, engine.ErrNoMechanism):
		return unreachable("%s: %s: %s", e.addr, text, e.credentialHint())
	case errors.Is(err, engine.ErrAuthentication) && transport.IsJWT(e.password): // SASL carries no reason.
		return unreachable("%s: authentication failed: the router refused the token, and its log says why: "+
			"a token needs a scope such as fingerpost.role:viewer, the right issuer and audience, and must not have expired", e.addr)
	case errors.Is(err, engine.ErrAuthentication):
		return unreachable("%s: authentication failed: %s", e.addr, e.credentialHint())
	case transport.IsHangUp(err) || errors.Is(err, engine.ErrProtocolHeader),
		strings.Contains(text, "bad HTTP protocol"): // a TLS server's alert, parsed as HTTP
		return unreachable("%s: the peer hung up: %s", e.addr, e.portHint())
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(ctx.Err(), context.DeadlineExceeded):
		return unreachable("%s: no answer within %v: is that an AMQP 1.0 port?", e.addr, dialTimeout)
	}
	return unreachable("%s: %s", e.addr, oneLine(text))
}

// portHint returns advice for a port that does not speak the expected protocol.
func (e endpoint) portHint() string {
	kind := "an AMQP 1.0 port"
	if e.path != "" {
		kind = "a port with WebSocket"
	}
	if e.tls != nil {
		return "is that " + kind + ", and may this client connect?"
	}
	with, _, _ := strings.Cut(e.addr, "://")
	return "is that " + kind + ", and one without TLS (" + with + "s://)?"
}

// tokenUser is the user name that goes with a token if none is given.
const tokenUser = "token"

// mechanisms returns the SASL mechanisms that may be used, or nil for any. A token needs PLAIN,
// because SCRAM would not reveal it to the router.
func (e endpoint) mechanisms() []string {
	if e.user == tokenUser && transport.IsJWT(e.password) {
		return []string{"PLAIN"}
	}
	return nil
}

func (e endpoint) credentialHint() string {
	if transport.IsJWT(e.password) {
		return "a token needs a listener that offers PLAIN, which needs TLS from another host"
	}
	if e.hasUser {
		return "check the user and the password (--url, --user, --password-file)"
	}
	return "give a user (--user, or amqps://user@host:port) and --password-file"
}
