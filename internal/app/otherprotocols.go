package app

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// otherProtocolsHome is the one value of Listener.OtherProtocols.
const otherProtocolsHome = "home"

// checkOtherProtocols says why a listener can never relay other protocols. The table decides which
// hop is the listener's home, so the node checks that hop at each change.
func (c *Config) checkOtherProtocols(l *Listener) error {
	switch {
	case l.OtherProtocols == "":
		return nil
	case l.OtherProtocols != otherProtocolsHome:
		return fmt.Errorf("%q: write home, or leave otherProtocols out to serve only AMQP 1.0", l.OtherProtocols)
	case !strings.HasPrefix(l.URL, "amqp"):
		return fmt.Errorf("%s: otherProtocols is for amqp:// and amqps:// listeners", l.URL)
	case l.Home == "":
		return errors.New("otherProtocols relays connections to the listener's home: set home too, such as home: MAIN")
	case !c.mayDelegateLogins():
		return errors.New("otherProtocols needs login: client on the home's hop, since only the broker can check these clients: set that in its entry in hops")
	}
	return nil
}

// warnOfOtherProtocols logs the listeners that will refuse most clients of other protocols.
func (c *Config) warnOfOtherProtocols(log *slog.Logger) {
	for _, l := range c.Listeners {
		address, _ := listenAddress(l.URL)
		hasRemoteClients := !c.isTrusted(address) || isPublic(address, l.ProxyProtocol)
		if l.OtherProtocols != "" && hasRemoteClients && !l.secure() && !l.AllowInsecurePlain {
			log.Warn("otherProtocols at "+l.URL+" relays only local clients, since the passwords of others would have no TLS",
				"do", "listen at amqps://, or set allowInsecurePlain: true on the listener")
		}
	}
}

// warnOfRelayedHomes logs the homes that a table routes to a hop which cannot get other protocols. It
// replaces the node's own check when no node is started.
func (c *Config) warnOfRelayedHomes(log *slog.Logger, table *routetable.Snapshot, hops dataplane.Hops) {
	for _, l := range c.Listeners {
		if l.OtherProtocols == "" {
			continue
		}
		g, _ := table.LookupLink(l.Home, false)
		for _, m := range g.Matches {
			if m.Hop == nil {
				continue
			}
			key := dataplane.HopKey(m.Hop)
			if h := hops.By[key]; h == nil || !h.ClientLogin {
				log.Warn("otherProtocols cannot relay to the home "+l.Home+": the hop "+key+" lacks login: client", "do",
					"set that in its entry in hops")
			}
		}
	}
}
