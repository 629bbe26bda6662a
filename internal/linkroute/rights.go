package linkroute

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/brokername"
	"github.com/fingerpost/fingerpost/internal/amqp/brokername/inframe"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A broker authorizes the login that it is given. With login: client, that is the client's own
// login, and the router has nothing to decide. Otherwise it is the hop's login, so the router must
// know the client and check its rights:
//
//	the client's login was    hop with login: client    hop with the router's login
//	verified by a broker      the broker decides        refused
//	verified by the router    refused                   needs an entry in its list
//	ANONYMOUS                 the broker decides        needs an entry, unless the client is local
//
// For example, alice has the send list `orders.*`. At a hop with the router's login, she may attach
// a sender to "orders.uk", but no sender to "billing", and no receiver unless her receive list names
// its address. rights_message.go checks the names inside her messages.

// checkRights returns an error if the client may not pass a link to a destination. For a home, s is
// nil.
func (c *Client) checkRights(d *destination, s *subject) *wire.Error {
	switch {
	case d.isSelf():
		return nil // The node checks the links to its message routes.
	case slices.Contains(pathOf(c.conn.Engine.Remote()), any(c.router.ID)):
		return newError(condLoop, "link routes form a loop: this connection has passed through this router before")
	case d.broker.ClientLogin && c.conn.Engine.User() != "":
		return unauthorized("this broker takes the client's own login, and a login that the router has verified is not passed on: connect to a listener whose home has login: client")
	case d.broker.ClientLogin:
		return nil
	case c.login.isBrokers:
		return unauthorized("this client has logged in at a broker, so its links are passed only to hops with login: client")
	case !c.needsEntry(d), s == nil:
		return nil // The client is local, or its links to the home are checked one by one.
	}
	if err := c.checkEntry(s); err != nil {
		return err
	}
	return asRefusal(c.checkFurtherNames(d, s))
}

// needsEntry reports whether the client's send and receive lists restrict what it may do at a
// destination.
func (c *Client) needsEntry(d *destination) bool {
	_, isLocal := c.host.Account()
	return !d.isSelf() && !d.broker.ClientLogin && !isLocal
}

// listFor returns the client's list for a direction, and its name.
func (c *Client) listFor(isSender bool) (_ *access.Grants, name string) {
	account, _ := c.host.Account()
	if isSender {
		return account.Send, "send"
	}
	return account.Receive, "receive"
}

// checkEntry returns an error unless the client's list contains the address that the client used.
func (c *Client) checkEntry(s *subject) *wire.Error {
	account, _ := c.host.Account()
	if s.address == "" && (s.isDynamic || s.isSender || account.Name != "") {
		return nil // Anonymous messages and subscription names are checked separately.
	}
	grants, list := c.listFor(s.isSender)
	if c.temporary[s.address] != nil || grants.Lists(s.name) || grants.Lists(s.address) {
		return nil
	}
	return unauthorized("this link would use the router's login at the broker: the client needs an entry for %.200q in its %s list",
		s.name, list)
}

// checkFurtherNames checks everything else that the broker would interpret as a name, both in the
// attach and in the address that the broker receives.
func (c *Client) checkFurtherNames(d *destination, s *subject) error {
	limit := access.LimitOf(c.listFor(s.isSender))
	if !limit.IsSet() { // The list allows every name.
		return nil
	}
	if s.attach != nil {
		if err := inframe.CheckAttach(limit, s.attach, c.containerAt(&d.broker)); err != nil {
			return err
		}
	}
	written := ""
	target := cmp.Or(d.address, s.name)
	if d.route != nil && !d.isHome {
		written = d.route.Address
	}
	switch {
	case c.temporary[s.address] != nil:
		return nil // The client has created this node.
	case !brokername.AddsNames(written, target):
		return nil // Names that come from the route itself need no entry.
	case limit.List.Spells(s.name):
		return nil // The list has this very address.
	}
	if target == s.name && !brokername.IsPlain(s.address) { // The list may include the prefix.
		target = s.address
	}
	return limit.CheckAddress(target)
}

func asRefusal(err error) *wire.Error {
	if err == nil {
		return nil
	}
	return unauthorized("%v", err)
}

// subjectTo returns the subject for one of the link's messages. It includes the link's attach,
// because the message's far end is attached with it.
func (l *link) subjectTo(address string) subject {
	s := l.client.Naming().subjectFor(address, true)
	s.attach = l.asked
	return s
}

// CheckRights detaches the links that the client's account no longer allows.
func (c *Client) CheckRights() {
	for l := range c.allLinks() {
		l.anonymous.dropTargets()
		if l.standby != nil { // The standby may have become allowed or forbidden.
			c.markStale()
		}
		for _, far := range l.ends {
			if far.isAttached && far.broker != nil {
				far.setChecks()
			}
		}
		if far := l.main(); far != nil {
			if err := c.checkRights(&far.destination, &l.subject); err != nil {
				l.fail(err)
			}
		}
	}
}

// containerAt returns the client's container id at a broker. Clients that share the hop's login
// must not be able to take over each other's subscriptions. So the id is prefixed with the user's
// name, in a form that no other client can produce.
func (c *Client) containerAt(b *Broker) string {
	id := c.conn.Engine.Remote().ContainerID
	account, isLocal := c.host.Account()
	sharesLogin := b.Key != "" && !b.ClientLogin
	cannotPoseAsUser := account.Name == "" && !strings.Contains(id, "/")
	if !sharesLogin || isLocal || cannotPoseAsUser {
		return id
	}
	user := strings.NewReplacer("%", "%25", "/", "%2F").Replace(account.Name)
	if account.HasToken() {
		user = "%token:" + user // No escaped name begins like this.
	}
	return user + "/" + id
}

// pathProperty is the property of an open frame that lists the routers which have passed its links.
const pathProperty = "fingerpost-link-path"

func pathOf(open *wire.Open) wire.List {
	value, _ := open.Properties.Get(pathProperty)
	path, _ := value.(wire.List)
	return slices.DeleteFunc(slices.Clone(path), func(id any) bool { _, isText := id.(string); return !isText })
}
