package app

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// checkLists says what is wrong with a hop's send and receive lists, and under which key.
func (h *Hop) checkLists() (key string, err error) {
	for _, list := range []struct {
		name     string
		patterns []string
	}{{"send", h.Send}, {"receive", h.Receive}} {
		for i, pattern := range list.patterns {
			if _, err := access.NewGrants([]string{pattern}); err != nil {
				return fmt.Sprintf(".%s[%d]", list.name, i), err
			}
		}
	}
	return "", nil
}

// warnOfTeamsHops logs the hops that a team can route to, and that may use other teams' addresses.
func (c *Config) warnOfTeamsHops(log *slog.Logger) {
	if c.Users == "" || len(c.Hops) == 0 {
		return
	}
	file, err := users.Read(c.Users)
	if err != nil {
		return // Check reports it.
	}
	for _, h := range c.Hops {
		at, err := parsePeer(h.URL)
		if err != nil || (h.Send != nil && h.Receive != nil) {
			continue
		}
		leadsThere := func(entry string) bool { return coversHop(entry, at) }
		i := slices.IndexFunc(file.Users, func(u users.User) bool { return slices.ContainsFunc(u.EditTo, leadsThere) })
		if i >= 0 {
			log.Warn("the edit-to list of "+file.Users[i].Name+" covers the hop "+h.URL+", which can attach links to every team's addresses",
				"do", "set send and receive in its entry in hops; a broker needs only send: [] and receive: []")
		}
	}
}

// coversHop reports whether an entry of an edit-to list allows some address at a hop.
func coversHop(entry string, hop *routetable.Hop) bool {
	key := dataplane.HopKey(hop)
	head, isOpen := strings.CutSuffix(entry, "*")
	if isOpen && strings.HasPrefix(key, strings.ToLower(head)) {
		return true
	}
	if isOpen {
		head += "x" // A name may not be empty.
	}
	named, err := routetable.ParseHop(head)
	return err == nil && dataplane.HopKey(named) == key
}

// warnOfLoopbackLogins logs the brokers that would mistake the router's remote clients for local
// ones.
func (c *Config) warnOfLoopbackLogins(log *slog.Logger) {
	if !c.hasRemoteClients() {
		return
	}
	isOnLoopback := func(at *routetable.Hop) bool {
		_, hostAndPort, _ := strings.Cut(dataplane.HopKey(at), "://")
		return IsLoopbackAddress(hostAndPort)
	}
	for _, h := range c.Hops {
		addresses, _, _ := h.addresses()
		if h.Login == loginClient && slices.ContainsFunc(addresses, isOnLoopback) {
			log.Warn("the hop "+h.URL+" has login: client and is on loopback: clients that are not local can use the broker's loopback-only accounts, such as RabbitMQ's guest",
				"do", "delete guest at the broker and set anonymous_login_user = none, or dial an address that is not loopback")
		}
	}
}

// hasRemoteClients reports whether a client that is not local can connect by AMQP.
func (c *Config) hasRemoteClients() bool {
	admitsRemote := func(address string, p ProxyProtocol) bool { return !c.isTrusted(address) || isPublic(address, p) }
	return (c.HTTP.on() && admitsRemote(c.HTTP.Listen, c.HTTP.ProxyProtocol)) || slices.ContainsFunc(c.Listeners, func(l Listener) bool {
		address, _ := listenAddress(l.URL)
		return !isRembus(l.URL) && admitsRemote(address, l.ProxyProtocol)
	})
}
