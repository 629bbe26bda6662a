package app

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/routeby"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// canAnybodyLogIn reports whether the router checks any login: a password, a token, or a certificate
// at a listener of AMQP or HTTP. If it does, every listener is closed unless its own key opens it.
func (c *Config) canAnybodyLogIn() bool { return c.hasLogins() || c.takesCertificates() }

func (c *Config) takesCertificates() bool {
	atListener := func(l Listener) bool { return !isRembus(l.URL) && l.TLS.ClientCA != "" }
	return slices.ContainsFunc(c.Listeners, atListener) || (c.HTTP.on() && c.HTTP.TLS.ClientCA != "")
}

// isOpen reports whether a listener with the given key sasl admits clients that do not log in.
func (c *Config) isOpen(sasl []string) bool {
	if len(sasl) > 0 {
		return slices.Contains(sasl, "ANONYMOUS")
	}
	return !c.canAnybodyLogIn()
}

func (c *Config) allowsAnonymous(l Listener) bool { return !isRembus(l.URL) && c.isOpen(l.SASL) }

func (c *Config) httpAllowsAnonymous() bool { return c.isOpen(c.HTTP.SASL) }

// mayDelegateLogins reports whether a home's broker may check logins. The table decides which hop
// is a home, so any hop with login: client counts.
func (c *Config) mayDelegateLogins() bool {
	return slices.ContainsFunc(c.Hops, func(h Hop) bool { return h.Login == loginClient })
}

// admitsAnybody reports whether an AMQP listener admits clients without a login at the router or a broker.
func (c *Config) admitsAnybody(l Listener) bool {
	isDelegated := l.Home != "" && c.mayDelegateLogins()
	return c.allowsAnonymous(l) && !isDelegated
}

// hasAnonymousListener reports whether an AMQP listener allows ANONYMOUS.
func (c *Config) hasAnonymousListener() bool {
	return slices.ContainsFunc(c.Listeners, c.allowsAnonymous)
}

func (c *Config) httpAccess() *dataplane.HTTPAccess {
	h := &c.HTTP
	return &dataplane.HTTPAccess{
		Hosts:              h.Hosts,
		SASL:               h.SASL,
		AllowInsecurePlain: h.AllowInsecurePlain,
		WholeOnly:          isOff(h.Streaming),
		RejectFailures:     isTrue(h.RejectFailures),
		PassFailures:       isOff(h.RejectFailures),
		RouteBy:            h.RouteBy,
	}
}

var hostPattern = regexp.MustCompile(`^(\*|[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*\.?)$`)

func checkRouteBy(value string) error {
	if !routeby.IsValid(value) {
		return fmt.Errorf("%q: write %s or %s", value, routeby.Target, routeby.To)
	}
	return nil
}

// checkHTTPAccess returns what is wrong with the access settings of http, and under which key.
func (c *Config) checkHTTPAccess() (key string, err error) {
	h := &c.HTTP
	for i, name := range h.Hosts {
		if _, err := netip.ParseAddr(name); err != nil && !hostPattern.MatchString(name) {
			return fmt.Sprintf(".hosts[%d]", i), fmt.Errorf("%q: write a host name without scheme or port, such as router.example, or * for every name", name)
		}
	}
	if err := checkRouteBy(h.RouteBy); err != nil {
		return ".routeBy", err
	}
	switch {
	case h.Metrics != "" && h.Metrics != "open" && h.Metrics != "login":
		return ".metrics", fmt.Errorf("%q: write open or login", h.Metrics)
	case h.Metrics == "login" && !c.hasLogins():
		return ".metrics", errors.New("login needs users: FILE, or oauth")
	case h.Metrics == "login" && slices.Equal(h.SASL, []string{"ANONYMOUS"}):
		return ".metrics", errors.New("nobody could log in: add a mechanism to http.sasl, such as SCRAM-SHA-256")
	}
	return c.checkSASL(h.SASL, h.TLS, !h.on() || h.AllowInsecurePlain || c.isTrusted(h.Listen), false)
}

// checkSASL returns what is wrong with the mechanisms of a listener, and under which key.
// plainIsSafe means that the listener may offer PLAIN even without TLS. With hasHome, a broker may
// check PLAIN, which then needs no users.
func (c *Config) checkSASL(sasl []string, t TLS, plainIsSafe, hasHome bool) (key string, err error) {
	mayDelegate := hasHome && c.mayDelegateLogins()
	for i, m := range sasl {
		at := fmt.Sprintf(".sasl[%d]", i)
		switch {
		case amqp.IsOnlyDelegated(m) && !mayDelegate:
			return at, fmt.Errorf("only a broker can check %s: it needs a listener with a home whose hop has login: client", m)
		case !amqp.IsOnlyDelegated(m) && !slices.Contains(dataplane.Mechanisms(), m):
			return at, fmt.Errorf("no mechanism %q: choose from %s", m, strings.Join(dataplane.Mechanisms(), ", "))
		case slices.Contains(sasl[:i], m):
			return at, fmt.Errorf("%s is listed twice", m)
		case m == "EXTERNAL" && t.ClientCA == "":
			return at, errors.New("EXTERNAL needs tls: {clientCA: FILE}, the CAs that sign client certificates")
		case m == "PLAIN" && !hasHome && !c.hasLogins():
			return at, errors.New("PLAIN needs users: FILE, or oauth")
		case strings.HasPrefix(m, "SCRAM") && c.Users == "":
			return at, fmt.Errorf("%s needs users: FILE", m)
		case amqp.ShowsSecret(m) && t == TLS{} && !plainIsSafe:
			return at, fmt.Errorf("%s would show passwords on the network: use TLS, or set allowInsecurePlain: true", m)
		}
	}
	return "", nil
}

// isTrusted reports whether the clients of a listener at host:port can be local.
func (c *Config) isTrusted(address string) bool {
	return IsLoopbackAddress(address) && !isOff(c.TrustLoopback)
}

// IsLoopbackAddress reports whether the host of HOST:PORT is on the loopback interface.
func IsLoopbackAddress(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || (ip != nil && ip.IsLoopback())
}

// warnOfUsers logs the likely mistakes in the users' lists. An unreadable file is reported elsewhere.
func (c *Config) warnOfUsers(log *slog.Logger) {
	if c.Users == "" {
		return
	}
	f, err := users.Read(c.Users)
	if err != nil {
		return
	}
	for _, u := range f.Users {
		if text := u.Warning(); text != "" {
			log.Warn(text)
		}
	}
}
