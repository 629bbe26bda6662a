package app

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/routetable"
)

// checkHome says what is wrong with a listener's home and send list, and under which key.
func (l *Listener) checkHome() (key string, err error) {
	switch {
	case l.Home != "" && isRembus(l.URL):
		return ".home", fmt.Errorf("%s: home is for AMQP", l.URL)
	case l.Home != "" && l.IdleTimeout != 0:
		return ".idleTimeout", errors.New("a listener with a home has the idle time-out of its broker: set it there, and remove this key")
	case len(l.Send) > 0 && l.Home == "":
		return ".send", errors.New("send is for clients that a home broker has logged in: set home too, or give users a send list in the users file")
	}
	if hop, err := routetable.ParseHop(l.Home); err == nil && strings.Contains(l.Home, "://") {
		return ".home", fmt.Errorf("%s is an address: write a name such as MAIN, and add the route with `routectl add MAIN %s --mode link`", hop.Text, shellword.Quote(hop.Text))
	}
	for i, pattern := range l.Send {
		if _, err := access.NewGrants([]string{pattern}); err != nil {
			return fmt.Sprintf(".send[%d]", i), err
		}
	}
	return "", nil
}

// warnOfHomes logs what an operator may have overlooked about listeners with a home.
func (c *Config) warnOfHomes(log *slog.Logger) {
	for _, l := range c.Listeners {
		if address, _ := listenAddress(l.URL); len(l.Send) > 0 && isPublic(address, l.ProxyProtocol) {
			log.Warn("the home broker decides who logs in at "+l.URL+": if it admits anybody, anybody can send to the addresses in the listener's send list",
				"do", "check that the broker requires logins")
		}
	}
	hasHome := func(l Listener) bool { return l.Home != "" }
	isManageable := func(l Listener) bool { return l.Home == "" && !isRembus(l.URL) }
	if slices.ContainsFunc(c.Listeners, hasHome) && !slices.ContainsFunc(c.Listeners, isManageable) && !c.HTTP.on() {
		log.Warn("every AMQP listener has a home, where $management is the broker's: routectl cannot reach this router",
			"do", "add a listener without home, such as amqp://127.0.0.1:5673")
	}
}

// warnOfHomesInFiles logs the mistakes that depend on where the table files route the homes.
func (c *Config) warnOfHomesInFiles(log *slog.Logger) {
	table := routetable.New()
	hops, err := c.hops()
	if err == nil && slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.Home != "" }) {
		err = newTableFiles(admin.New(table, admin.Options{}), slog.New(slog.DiscardHandler)).use(c.Tables)
	}
	if err != nil {
		return // Check reports it.
	}
	c.warnOfRelayedHomes(log, table.Snapshot(), hops)
	warnOfProblems(log, c.loginProblems(table.Snapshot(), hops))
}

// explainHomes adds the listeners that have a home to an explanation.
func explainHomes(x *routetable.Explanation, listeners []Listener) {
	for _, l := range listeners {
		if l.Home != "" {
			x.AddHome(l.URL, l.Home)
		}
	}
}
