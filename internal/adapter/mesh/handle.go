package mesh

import (
	"errors"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// A connection's reader handles its frames one at a time, in order. A peer that must log in and has
// not done so is disconnected if it publishes. publish.go, request.go, admin.go and login.go have the
// handlers.

var errNotPermitted = errors.New("the peer has not identified itself")

// handle dispatches one frame. An error ends the connection without a response.
func (c *conn) handle(f *wire.Frame) error {
	// Publishes, responses and acks are still handled on a replaced connection.
	if (f.Type == wire.Request || f.Type == wire.Admin) && c.isReplaced() {
		return nil
	}
	switch f.Type {
	case wire.Publish:
		return c.handlePublish(f)
	case wire.Request:
		return c.handleRequest(f)
	case wire.Admin:
		return c.handleAdmin(f)
	case wire.Response:
		c.handleResponse(f)
	case wire.Ack:
		c.session.Load().handleAck(c, f.ID)
	case wire.Ack2:
		c.session.Load().handleAck2(f.ID)
	case wire.Identity:
		c.handleIdentity(f)
	case wire.Attestation:
		c.handleAttestation(f)
	case wire.Register:
		c.handleRegister(f)
	case wire.Unregister:
		c.handleUnregister(f)
	}
	return nil
}

// permitted reports whether the peer may do more than log in.
func (c *conn) permitted() bool {
	if !c.mesh.isAuthenticated.Load() || c.login.Attested || c.isTrustedLink() {
		return true
	}
	return c.isLocal() && !c.mesh.node.CanAnybodyLogIn()
}

func (c *conn) isTrustedLink() bool { return c.dialled != nil || c.member != nil }
