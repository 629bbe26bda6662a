package admin

import (
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// Several protocols contribute connections, peers and unrouted addresses. This file and peers.go
// define the attributes of these entity types for all of them.

// Listing returns a Provider that calls list for every request.
func Listing(kind string, list func() []Entity, attributes ...string) Provider {
	return listing{kind, attributes, list}
}

type listing struct {
	kind       string
	attributes []string
	list       func() []Entity
}

func (l listing) Type() string         { return l.kind }
func (l listing) Attributes() []string { return l.attributes }
func (l listing) List() []Entity       { return l.list() }

// Connections returns the Provider of connections. Deleting one calls end with its name, and end
// reports whether the connection was still open.
func Connections(list func() []Entity, end func(name string) bool) Provider {
	return connections{Listing("connection", list, "class", "container", "remote", "transport",
		"user", "mechanism", "role", "nodeId", "since", "links", "received", "sent", "passedLinks", "hop", "passedTo", "brokerUser"), end}
}

type connections struct {
	Provider
	end func(name string) bool
}

func (c connections) Delete(identity string) error {
	if !c.end(strings.TrimPrefix(identity, "connection/")) {
		return fmt.Errorf("connection %s: %w", identity, refuse(StatusNotFound, "it is already closed"))
	}
	return nil
}

// Connection is a connection of any protocol.
type Connection struct {
	Name, Class, Container, Remote, Transport string
	User, Mechanism, Role, NodeID             string
	// the address in routes; empty unless the router has dialled
	Hop                string
	PassedTo           string // the brokers to which a client is connected through the router, separated by spaces
	BrokerUser         string // the name with which a passed client logs in at its broker
	Since              time.Time
	Links, PassedLinks int
	Received, Sent     uint64
}

// Entity returns the attributes of the connection.
func (c Connection) Entity() Entity {
	return Entity{
		"name": c.Name, "identity": "connection/" + c.Name, "class": c.Class, "container": c.Container,
		"remote": c.Remote, "transport": c.Transport, "user": c.User, "mechanism": c.Mechanism, "role": c.Role,
		"nodeId": c.NodeID, "since": c.Since.UTC().Format(time.RFC3339), "passedLinks": uint64(max(c.PassedLinks, 0)),
		"links": uint64(c.Links), "received": c.Received, "sent": c.Sent, "hop": c.Hop, "passedTo": c.PassedTo, "brokerUser": c.BrokerUser,
	}
}

// UnroutedAddresses returns the Provider of addresses whose messages went nowhere.
func UnroutedAddresses(list func() []Entity) Provider {
	return Listing("unrouted", list, "address", "reason", "count", "first", "last", "lacksReceiver")
}

// UnroutedReason spells out for people the reason of an unrouted address. Any other text stays as it is.
func UnroutedReason(reason string) string {
	switch reason {
	case problem.UnroutedNotWired:
		return "no route"
	case problem.UnroutedHandlerGone:
		return "route removed"
	case problem.UnroutedNobodyReads:
		return "no receiver"
	}
	return reason
}

// UnroutedEntity describes one such address.
func UnroutedEntity(address, reason string, lacksReceiver bool, count uint64, first, last time.Time) Entity {
	return Entity{
		"name": address, "identity": "unrouted/" + address, "address": address, "reason": reason, "count": count,
		"first": first.UTC().Format(time.RFC3339), "last": last.UTC().Format(time.RFC3339), "lacksReceiver": lacksReceiver,
	}
}
