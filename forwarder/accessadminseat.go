package forwarder

import (
	"github.com/fingerpost/fingerpost/forwarder/internal/memberlogin"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// adminSeats is the number of extra connections that local clients may open after the connection
// limit is reached. Other clients' sockets are then closed unread.
const adminSeats = 4

func tooManyConnections() *engine.ConnectionError {
	return &engine.ConnectionError{Condition: wire.CondResourceLimitExceeded, Text: "too many connections"}
}

// answerSurplus answers the open frame of a local client that exceeds the connection limits. It
// admits an admin who connects to manage the router, so that they can find the client that is using
// up the connections. The admin role alone is not enough, since every local application without a
// login has that role.
func (c *conn) answerSurplus(*engine.Answer) error {
	if c.transport.Engine.Mechanism() == memberlogin.Mechanism {
		return nil
	}
	_, manages := c.transport.Engine.Remote().Properties.Get(admin.ManagerProperty)
	account, err := c.node.access.Load().accountOf(c.transport.Engine.User(), &c.client)
	if !manages || err != nil || account.Role < admin.RoleAdmin {
		return tooManyConnections()
	}
	c.node.listeners.hosts.removeClient(c.transport)
	return nil
}
