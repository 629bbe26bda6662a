package dataplane

import (
	"errors"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/refusedlinks"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// noteIfRefused handles a link that has ended before the node took it, whether the node or the engine has
// refused it. The caller holds the lock.
func (c *conn) noteIfRefused(l *engine.Link, err error) {
	refusal, _ := errors.AsType[*engine.LinkError](err)
	if refusal != nil && !refusal.Remote && !l.Local() && l.Remote() != nil {
		c.NoteRefusal(l.Remote(), refusal.Condition, refusal.Text)
	}
}

// NoteRefusal counts and logs a link that the router has refused. It implements linkroute.Host.
func (c *conn) NoteRefusal(asked *wire.Attach, condition wire.Symbol, text string) {
	n := c.node
	n.stats.count.linksRefused.Add(1)
	if condition == wire.CondUnauthorizedAccess {
		n.stats.count.byCause[cause.Unauthorized].Add(1)
	}
	role := "sender"
	address := ""
	isReceiver := asked.Role == engine.RoleReceiver
	if isReceiver {
		role = "receiver"
		if asked.Source != nil {
			address = asked.Source.Address
		}
	} else if asked.Target != nil {
		address = asked.Target.Address
	}
	if strings.HasPrefix(address, replyPrefix) {
		address = replyPrefix + "***" // Anybody who knows a reply address may send to it.
	}
	from := c.transport.RemoteAddr().String()
	r := refusedlinks.Refusal{Client: c.container() + " at " + from, Text: shownText(text)}
	r.Kind = refusedlinks.Kind{IsReceiver: isReceiver, Address: shownText(masked(address)), Condition: string(condition)}
	switch {
	case isReceiver && address == joinAddress && c.claimsRouter():
		r.IsOfSite = true
		r.Site = shownText(c.container())
		r.Client = from
	case c.isOfSite():
		r.IsOfSite = true
		r.Client = c.site.site.Name
	}
	if n.refusals.Note(r, time.Now()) {
		n.log.Warn("link refused", "role", role, "address", r.Address, "container", c.container(), "user", c.caller.User, "from", from,
			"condition", r.Condition, "reason", r.Text)
	}
}

// shownText bounds a text that a client has had a say in.
func shownText(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), 500)], "?"))
}

// RefusedReceivers lists the receivers that keep being refused.
func (n *Node) RefusedReceivers() []problem.Problem { return n.refusals.Problems(time.Now()) }
