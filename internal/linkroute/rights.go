package linkroute

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A broker judges the login that it is shown. With login: client that is the client's own, and the router
// has nothing to decide. Otherwise it is the hop's, so the router must know the client and its rights.

// checkRights returns an error if the client may not pass a link to a destination. For a home, s is nil.
func (c *Client) checkRights(d *destination, s *subject) *wire.Error {
	if d.isSelf() {
		return nil
	}
	if slices.Contains(pathOf(c.conn.Engine.Remote()), any(c.r.ID)) {
		return newError(condLoop, "link routes form a loop: this connection has passed through this router before")
	}
	if d.broker.ClientLogin {
		if c.conn.Engine.User() != "" {
			return unauthorized("this broker takes the client's own login, and a login that the router has verified is not passed on: connect to a listener whose home has login: client")
		}
		return nil
	}
	if c.login.isBrokers {
		return unauthorized("this client has logged in at a broker, so its links are passed only to hops with login: client")
	}
	account, _ := c.host.Account()
	if !c.needsEntry(d) || s == nil || s.address == "" && (s.isDynamic || s.isSender || account.Name != "") {
		return nil // Each message of an anonymous sender is checked, and a subscription has the user's container id.
	}
	list, grants := "receive", account.Receive
	if s.isSender {
		list, grants = "send", account.Send
	}
	if c.temporary[s.address] != nil || grants.Lists(s.name) || grants.Lists(s.address) {
		return nil
	}
	return unauthorized("this link would use the router's login at the broker: the client needs an entry for %.200q in its %s list", s.name, list)
}

// needsEntry reports whether the client's lists bound what it may do at a destination.
func (c *Client) needsEntry(d *destination) bool {
	_, isLocal := c.host.Account()
	return !d.isSelf() && !d.broker.ClientLogin && !isLocal
}

// mayNameAddress checks the address of the message that p begins, for a far end at another router. That one
// prefers a message's own address to the link's target. If the result is false, the message waits or is rejected.
func (l *link) mayNameAddress(p *part, far *farEnd) bool {
	to, ok := l.addressOf(p)
	if !ok || len(to) == 0 || string(to) == l.address {
		return ok
	}
	err := l.c.checkRights(&far.destination, new(l.c.Naming().subjectFor(string(to), true)))
	if err != nil {
		p.d.reject(err)
	}
	return err == nil
}

// CheckRights detaches the links that the client's account no longer allows.
func (c *Client) CheckRights() {
	for l := range c.allLinks() {
		clear(l.anonymous.targets)
		if far := l.main(); far != nil {
			if err := c.checkRights(&far.destination, &l.subject); err != nil {
				l.fail(err)
			}
		}
	}
}

// containerAt returns the client's container id at a broker. Clients that share the hop's login must not be
// able to take each other's subscriptions, so a user's name comes first, and nobody else can write it there.
func (c *Client) containerAt(b *Broker) string {
	id := c.conn.Engine.Remote().ContainerID
	account, isLocal := c.host.Account()
	if b.Key == "" || b.ClientLogin || isLocal || account.Name == "" && !strings.Contains(id, "/") {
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
