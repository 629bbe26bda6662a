package mesh

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Between members, a topic or method name is followed by a zero byte and the name of its sender. A
// private topic gets a second zero byte at the end. Names never contain control characters. The
// receiving member creates a stand-in session with the sender's name, so that the rules for tenants
// and replays apply there too.
//
// Each member has its own grants. A topic crosses only if it is private at both or at neither.

const (
	anonymousSender = "0"    // Rembus treats a number as an anonymous name.
	foreignSender   = "\x01" // marks a sender of another protocol, which reaches all tenants
)

// maxStandIns bounds a link's cache of senders, which is emptied when it is full.
const maxStandIns = 1 << 10

// memberConn is the extra state of a connection to another member.
type memberConn struct {
	name, node string
	inlet      *dataplane.Inlet    // receives publishes that the member has already routed
	standIns   map[string]*session // belongs to the reader
	passed     atomic.Int64        // the time up to which the member has forwarded all its publishes
}

// senderName returns the sender's name for frames that go to another member. A nil session means
// another protocol.
func (s *session) senderName() string {
	switch {
	case s == nil || s.tenant == "":
		return foreignSender
	case !s.named:
		return anonymousSender
	}
	return s.name
}

// senderOfTenant returns an anonymous sender name in the tenant. The empty tenant means another
// protocol.
func senderOfTenant(tenant string) string {
	if tenant == "" {
		return foreignSender
	}
	return anonymousSender + "." + tenant
}

// withSender appends the sender to a topic or method name, for the link to a member.
func (m *Mesh) withSender(topic, sender string) string {
	if m.isPrivate(topic) {
		return topic + "\x00" + sender + "\x00"
	}
	return topic + "\x00" + sender
}

func (m *Mesh) isPrivate(topic string) bool {
	return m.hasPrivateTopics.Load() && !m.allowed("", topic)
}

// takeSender strips the sender from a name that a member has sent, and makes that sender the source
// of the next messages that the connection routes. It reports whether the topic may cross, which
// requires both members to agree on whether it is private.
func (c *conn) takeSender(name *[]byte) bool {
	topic, sender, _ := bytes.Cut(*name, []byte{0})
	sender, isPrivate := bytes.CutSuffix(sender, []byte{0})
	*name = topic
	if s := c.standIn(sender); s != c.source.session {
		c.flushBatch()
		c.source.session = s
	}
	return isPrivate == c.mesh.isPrivate(string(topic))
}

func (c *conn) standIn(sender []byte) *session {
	x := c.member
	link := c.session.Load()
	if s := x.standIns[string(sender)]; s != nil {
		return s
	}
	if x.standIns == nil || len(x.standIns) >= maxStandIns {
		x.standIns = map[string]*session{}
	}
	s := newSession(c.mesh, string(sender))
	if s.name == foreignSender {
		s.tenant = ""
		s.escapedName = ""
	}
	s.actsFor = link
	s.nativeID.Store(link.nativeID.Load())
	x.standIns[s.name] = s
	return s
}

// isOfMember reports whether a session stands in for a sender at another member.
func (s *session) isOfMember() bool { return s.actsFor != nil && s.actsFor.isMember.Load() }

// mayCall reports whether a request from s may be sent to o. A request from one member is never
// forwarded to a third member: see askAnother.
func (s *session) mayCall(o *session) bool {
	return s.mayRelayTo(o) && !(s.isOfMember() && o.isMember.Load())
}

// publishInlet returns the inlet for the connection's publishes.
func (c *conn) publishInlet() *dataplane.Inlet {
	if c.member != nil {
		return c.member.inlet
	}
	return c.inlet
}

// isDeclined reports whether a response status means that the request was not run.
func isDeclined(status wire.Status) bool {
	return slices.Contains([]wire.Status{
		wire.StatusNoMethod, wire.StatusMethodUnavailable, wire.StatusLoopback, wire.StatusNoTarget, wire.StatusTargetDown,
	}, status)
}

// askAnother sends a request that a member has declined to the next peer with a route for it, and
// reports whether there was such a peer. A member advertises a method even if its exposer is
// offline or belongs to another tenant.
func (c *conn) askAnother(id wire.ID, q *pendingRequest) bool {
	m := c.mesh
	f := wire.Frame{Type: wire.Request, ID: id, Name: []byte(q.topic), Data: q.data, Target: q.target}
	address := "rpc:" + q.topic
	if q.target != nil {
		address = "node:" + string(q.target)
	}
	q.declined = append(q.declined, c.session.Load())
	groups := m.lookup(nil, address, &f)
	for _, takesRetained := range []bool{false, true} {
		for _, g := range groups {
			for _, match := range g.Matches {
				s := m.exposerOf(match, q.from)
				if s == nil || slices.Contains(q.declined, s) || s.serves(q.topic) == takesRetained {
					continue
				}
				if s.sendRequest(c, &f, q) {
					return true
				}
			}
		}
	}
	return false
}
