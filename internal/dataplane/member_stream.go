package dataplane

import (
	"context"
	"io"
	"net"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberlogin"
)

// The adapters of two members communicate over streams. A stream is a connection to the advertised
// AMQP port that begins with the member login, and then carries the adapter's own protocol.

// protocolsProperty is the property of a member's open frame that lists MemberStreams.Protocols.
const protocolsProperty = "fingerpost-protocols"

// maxMemberStreams is how many streams one member may have open to another.
const maxMemberStreams = 3

// MemberStreams opens and serves the streams between this node and the other members.
type MemberStreams interface {
	// Protocols returns the protocols for which this member wants streams. There must be at least
	// one.
	Protocols() []string

	// Connected is called when the node's AMQP connection to a member is up. ctx ends with that
	// connection.
	Connected(ctx context.Context, to MemberConnection)

	// Serve serves a stream that a member has opened. The node closes it when Serve returns.
	Serve(member, protocol string, nc net.Conn)
}

// MemberConnection describes the node's AMQP connection to another member.
type MemberConnection struct {
	// Name and NodeID identify the member.
	Name, NodeID string
	// Protocols lists the protocols that the member wants streams for.
	Protocols []string

	// Dial opens a stream to the member.
	Dial func(ctx context.Context, protocol string) (net.Conn, error)
}

// MemberStream is an authenticated connection between the adapters of two members.
type MemberStream struct {
	// Conn is the connection, positioned after the login.
	Conn net.Conn
	// Member and NodeID are the name and the node id of the other end.
	Member, NodeID string

	// Dial opens another stream to the same adapter. It is nil at the end that was dialled.
	Dial func(context.Context) (net.Conn, error)
}

// SetMemberStreams lets the node's AMQP listeners accept streams. Call it before the node listens.
func (n *Node) SetMemberStreams(x MemberStreams) { n.cluster.streams = x }

// offerStreams reports the connection to the node's MemberStreams. ctx ends with the connection.
func (x *memberConn) offerStreams(ctx context.Context, all *membership) {
	n := x.node
	if n.cluster.streams == nil {
		return
	}
	var value any
	x.conn.Do(func() { value, _ = x.conn.Engine.Remote().Properties.Get(protocolsProperty) })
	protocols, _ := value.(string)
	to := MemberConnection{Name: x.name, NodeID: all.nodeIDOf[x.name], Protocols: strings.Fields(protocols)}
	to.Dial = func(ctx context.Context, protocol string) (net.Conn, error) {
		return n.cluster.dialStream(ctx, all, to.Name, protocol)
	}
	n.start(func() { n.cluster.streams.Connected(ctx, to) })
}

func (x *cluster) dialStream(ctx context.Context, all *membership, member, protocol string) (net.Conn, error) {
	o, err := x.node.hops.memberDialOptions(all.hops[member])
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, failover.DialTimeout(&o))
	defer cancel()
	nc, err := amqp.DialTransport(ctx, o)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	if err := all.Dial(member).OpenStream(nc, protocol); err != nil {
		nc.Close()
		return nil, err
	}
	return nc, nil
}

// readStreamHeader keeps reading for as long as first is a prefix of the stream header.
func readStreamHeader(nc net.Conn, first []byte) []byte {
	nc.SetReadDeadline(time.Now().Add(amqp.HandshakeTimeout))
	defer nc.SetReadDeadline(time.Time{})
	for len(first) < len(memberlogin.StreamHeader) && strings.HasPrefix(memberlogin.StreamHeader, string(first)) {
		var next [1]byte
		if _, err := io.ReadFull(nc, next[:]); err != nil {
			break
		}
		first = append(first, next[0])
	}
	return first
}

func (x *cluster) serveStream(nc net.Conn) {
	all := x.membership.Load()
	if all == nil {
		return
	}
	nc.SetDeadline(time.Now().Add(amqp.HandshakeTimeout))
	member, protocol, err := all.Listen().AcceptStream(nc)
	if err == nil {
		nc.SetDeadline(time.Time{})
		x.streams.Serve(member, protocol, nc)
	} else if !amqp.IsHangUp(err) { // A joining router hangs up while it is unlisted.
		x.node.listeners.reportFailedLogin(nc.RemoteAddr(), err)
	}
}
