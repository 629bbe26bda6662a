package app

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// loginProblems lists each clientCA that can have no effect, and each listener that can offer no
// login. Both depend on the table, which says whether a home's broker checks the logins.
func (c *Config) loginProblems(table *routetable.Snapshot, hops dataplane.Hops) (all []problem.Problem) {
	add := func(key, state, reason, advice string) {
		all = append(all, problem.Problem{Severity: problem.SeverityWarning, Type: problem.TypeConfiguration, Name: key, State: state, Reason: reason, Advice: advice})
	}
	addUnused := func(path string, t TLS, why string) {
		if t.ClientCA != "" && !t.RequireCert {
			add(path+".clientCA", "no-effect", fmt.Sprintf("%s.clientCA has no effect, because %s", path, why),
				"set "+path+".requireCert: true to turn away clients without a certificate, or remove clientCA")
		}
	}
	for i, l := range c.Listeners {
		isDelegated := c.delegatesLogins(l.Home, table, hops)
		canOffer := func(mechanism string) bool { return c.canOffer(mechanism, isDelegated) }
		switch key := fmt.Sprintf("listeners[%d].sasl", i); {
		case len(l.SASL) == 0 || slices.ContainsFunc(l.SASL, canOffer):
		case isDelegated:
			add(key, "no-login", fmt.Sprintf("%s can offer no login, because %s cannot be passed on to its home's broker", l.URL, strings.Join(l.SASL, ", ")),
				"list PLAIN in "+key+"; to demand a certificate too, set tls.requireCert: true")
			continue
		default:
			add(key, "no-login", fmt.Sprintf("%s can offer no login, because nobody checks those of %s", l.URL, key),
				"set login: client on its home's hop, or give the router users and list PLAIN")
		}
		switch {
		case isRembus(l.URL):
			addUnused(listenerPath(i), l.TLS, "Rembus has no login by certificate")
		case isDelegated:
			addUnused(listenerPath(i), l.TLS, "the home's broker checks the logins, and sees no client's certificate")
		case !allowsExternal(l.SASL):
			addUnused(listenerPath(i), l.TLS, "the listener's sasl lacks EXTERNAL")
		}
	}
	if c.HTTP.on() && !allowsExternal(c.HTTP.SASL) {
		addUnused("http.tls", c.HTTP.TLS, "http.sasl lacks EXTERNAL")
	}
	addUnused("components.genesisTLS", c.Components.GenesisTLS, "genesis has no login by certificate")
	return all
}

func allowsExternal(sasl []string) bool { return len(sasl) == 0 || slices.Contains(sasl, "EXTERNAL") }

// delegatesLogins reports whether a home's broker checks the logins. It guesses for a home that has no
// route yet.
func (c *Config) delegatesLogins(home string, table *routetable.Snapshot, hops dataplane.Hops) bool {
	if home == "" {
		return false
	}
	g, _ := table.LookupLink(home, false)
	if len(g.Matches) == 0 {
		return c.mayDelegateLogins()
	}
	return slices.ContainsFunc(g.Matches, func(m routetable.Match) bool {
		if m.Hop == nil {
			return false
		}
		h := hops.By[dataplane.HopKey(m.Hop)]
		return h != nil && h.ClientLogin
	})
}

// canOffer reports whether anybody can check a mechanism that has passed checkSASL.
func (c *Config) canOffer(mechanism string, isDelegated bool) bool {
	if isDelegated {
		_, ok := amqp.Delegated(mechanism, nil)
		return ok
	}
	return !amqp.IsOnlyDelegated(mechanism) && (mechanism != "PLAIN" || c.hasLogins())
}

// loginProblems returns those of the configuration and the table in force.
func (a *App) loginProblems() []problem.Problem {
	a.secret.mu.Lock()
	defer a.secret.mu.Unlock()
	return a.secret.config.loginProblems(a.table.Snapshot(), a.secret.hops)
}

func warnOfProblems(log *slog.Logger, problems []problem.Problem) {
	for _, p := range problems {
		log.Warn(p.Text())
	}
}
