package forwarder

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/linkroute/passthrough"
	"github.com/fingerpost/fingerpost/routetable"
)

// otherProtocolClass is the class of the connections that ListenOptions.OtherProtocols relays.
const otherProtocolClass = "other-protocol"

// otherProtocols joins passthrough, which relays connections, to linkroute, which dials their home.
type otherProtocols struct {
	*passthrough.Server

	mu     sync.Mutex // guards the fields below; a leaf lock
	homes  []string   // the homes of the listeners that relay
	logged []string   // the latest result of checkOtherProtocols
}

func (o *otherProtocols) addHome(name string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Contains(o.homes, name) {
		o.homes = append(o.homes, name)
	}
}

// serveOther relays a connection to the listener's home, or logs why not.
func (n *Node) serveOther(nc net.Conn, first []byte, o *ListenOptions) {
	err := n.relayOther(nc, first, o)
	if err != nil && !n.draining.Load() {
		n.count.othersRefused.Add(1)
		n.log.Warn("connection refused: its protocol cannot be relayed to the home",
			"listener", o.Address, "from", nc.RemoteAddr().String(), "reason", err)
	}
}

// relayOther serves a client of another protocol, if the access and the limits allow that.
func (n *Node) relayOther(nc net.Conn, first []byte, o *ListenOptions) error {
	a := n.access.Load()
	if !a.allowsPlain(nc, o) {
		return errors.New("the client is not local, and its password would have no TLS: listen at amqps://, or set allowInsecurePlain on the listener")
	}
	if !n.hosts.addClient(nc.RemoteAddr(), &a.Limits) {
		n.tooMany(nc.RemoteAddr())
		return nil
	}
	defer n.hosts.removeUnlisted(nc.RemoteAddr())
	n.count.connections.Add(1)
	defer n.count.connections.Add(-1)
	return n.others.Serve(passthrough.Client{
		ID: n.nextID.Add(1), Conn: nc, First: first, Transport: amqp.TransportOf(nc),
		Dial: func(ctx context.Context, host string) (net.Conn, string, error) {
			return n.links.DialHome(ctx, nc, o.Home, host)
		},
	})
}

func (n *Node) otherConnections() (all []Connection) {
	for _, c := range n.others.Connections() {
		all = append(all, Connection{
			ID: c.ID, Class: otherProtocolClass, Remote: c.Remote, Transport: c.Transport, Role: admin.RoleNone.String(),
			Hop: c.Hop, Since: c.Since, Received: c.Received, Sent: c.Sent,
		})
	}
	return all
}

// checkOtherProtocols returns a warning for each hop of a home that cannot be given other protocols.
func (n *Node) checkOtherProtocols(table *routetable.Snapshot) (warnings []string) {
	n.others.mu.Lock()
	homes := n.others.homes
	n.others.mu.Unlock()
	for _, home := range homes {
		for _, err := range n.links.CheckOtherProtocols(table, home) {
			warnings = append(warnings, fmt.Sprintf("otherProtocols cannot relay to the home %s: %v", home, err))
		}
	}
	return warnings
}

// warnOfOtherProtocols logs the warnings that are new after a change of the table or of the hops.
func (n *Node) warnOfOtherProtocols() {
	warnings := n.checkOtherProtocols(n.table.Snapshot())
	n.others.mu.Lock()
	logged := n.others.logged
	n.others.logged = warnings
	n.others.mu.Unlock()
	for _, text := range warnings {
		if !slices.Contains(logged, text) {
			n.log.Warn(text)
		}
	}
}
