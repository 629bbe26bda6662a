package forwarder

import (
	"github.com/fingerpost/fingerpost/forwarder/internal/memberlogin"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// adminSeats is how many sockets of local clients are accepted when those of others are closed unread.
const adminSeats = 4

func tooManyConnections() *engine.ConnectionError {
	return &engine.ConnectionError{Condition: wire.CondResourceLimitExceeded, Text: "too many connections"}
}

// answerSurplus answers the open of a local client beyond the limits. An admin who has come to manage
// is let in, so that they can find the client that uses up the connections. Being an admin is not
// enough, since every local application without a login is one.
func (c *conn) answerSurplus(*engine.Answer) error {
	if c.c.Engine.Mechanism() == memberlogin.Mechanism {
		return nil
	}
	_, manages := c.c.Engine.Remote().Properties.Get(admin.ManagerProperty)
	account, err := c.n.access.Load().accountOf(c.c.Engine.User(), &c.client)
	if !manages || err != nil || account.Role < admin.RoleAdmin {
		return tooManyConnections()
	}
	c.n.hosts.removeClient(c.c)
	return nil
}
