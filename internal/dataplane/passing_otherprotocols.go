package dataplane

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/internal/access"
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

func (o *otherProtocols) listHomes() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.homes)
}

// serveOther relays a connection to the listener's home, or logs why not.
func (pa *passing) serveOther(nc net.Conn, first []byte, o *ListenOptions) {
	err := pa.relayOther(nc, first, o)
	if err != nil && !pa.node.draining.Load() {
		pa.node.stats.count.othersRefused.Add(1)
		pa.node.log.Warn("connection refused: its protocol cannot be relayed to the home",
			"listener", o.Address, "from", nc.RemoteAddr().String(), "reason", err)
	}
}

// relayOther serves a client of another protocol, if the access and the limits allow that.
func (pa *passing) relayOther(nc net.Conn, first []byte, o *ListenOptions) error {
	a := pa.node.access.Load()
	if !a.allowsPlain(nc, o) {
		return errors.New("the client is not local, and its password would have no TLS: listen at amqps://, or set allowInsecurePlain on the listener")
	}
	if !pa.node.listeners.hosts.addClient(nc.RemoteAddr(), &a.Limits) {
		pa.node.listeners.noteTooMany(nc.RemoteAddr())
		return nil
	}
	defer pa.node.listeners.hosts.removeUnlisted(nc.RemoteAddr())
	pa.node.stats.count.connections.Add(1)
	defer pa.node.stats.count.connections.Add(-1)
	return pa.others.Serve(passthrough.Client{
		ID: pa.node.nextID.Add(1), Conn: nc, First: first, Transport: amqp.TransportOf(nc),
		Dial: func(ctx context.Context, host string) (net.Conn, string, error) {
			return pa.links.DialHome(ctx, nc, o.Home, host)
		},
	})
}

func (pa *passing) otherConnections() (all []Connection) {
	for _, c := range pa.others.Connections() {
		all = append(all, Connection{
			ID: c.ID, Class: otherProtocolClass, Remote: c.Remote, Transport: c.Transport, Role: access.RoleNone.String(),
			Hop: c.Hop, Since: c.Since, Received: c.Received, Sent: c.Sent,
		})
	}
	return all
}

// checkOtherProtocols returns a warning for each hop of a home that cannot be given other protocols.
func (pa *passing) checkOtherProtocols(table *routetable.Snapshot) (warnings []string) {
	for _, home := range pa.others.listHomes() {
		for _, err := range pa.links.CheckOtherProtocols(table, home) {
			warnings = append(warnings, fmt.Sprintf("otherProtocols cannot relay to the home %s: %v", home, err))
		}
	}
	return warnings
}

// warnOfOtherProtocols logs the warnings that are new after a change of the table or of the hops.
func (pa *passing) warnOfOtherProtocols() {
	warnings := pa.checkOtherProtocols(pa.node.table.Snapshot())
	pa.others.mu.Lock()
	logged := pa.others.logged
	pa.others.logged = warnings
	pa.others.mu.Unlock()
	for _, text := range warnings {
		if !slices.Contains(logged, text) {
			pa.node.log.Warn(text)
		}
	}
}
