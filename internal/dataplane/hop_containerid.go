package dataplane

import (
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Some brokers, such as ActiveMQ Classic and IBM MQ, allow one connection for each container id. The
// node cannot tell which of its addresses lead to the same broker, so no two connections that it
// dials share an id:
//
//	NAME, NAME/2, ...                   hops, in the order in which they were first dialled
//	NAME/source/S, NAME/source/S/2      the source S, and its replacement while S finishes
//	NAME/probe/N                        a prober's connection, or the check of a primary address
//	ID/renewed                          every second connection of a hop or a source that renews its token
//
// Routers identify each other by nodeIDProperty, so replies do not depend on these ids.

// nameProperty is the property of the open frame that holds a router's name, if its container id differs.
const nameProperty = "fingerpost-name"

// ownContainerID returns the container id of a hop's connections. A hop keeps its id until it is
// removed. Some brokers close the older of two connections with the same id, so a reconnect then
// closes only this hop's dead connection.
func (p *peer) ownContainerID() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.containerID == "" {
		p.containerID = p.node.hops.containerIDs.Acquire(p.node.name)
	}
	return p.containerID
}

// asProbe returns the options for a brief extra connection. Its id is never used again, since the
// broker may not have finished with one probe's connection when the next arrives.
func (hs *hopSet) asProbe(o amqp.DialOptions) amqp.DialOptions {
	return hs.withContainerID(o, fmt.Sprintf("%s/probe/%d", hs.node.name, hs.node.nextID.Add(1)))
}

// withContainerID returns the options with a container id.
func (hs *hopSet) withContainerID(o amqp.DialOptions, id string) amqp.DialOptions {
	o.Engine.ContainerID = id
	if _, has := o.Engine.Properties.Get(nameProperty); !has && id != hs.node.name {
		o.Engine.Properties = append(slices.Clip(o.Engine.Properties), wire.KV{Key: wire.Symbol(nameProperty), Value: hs.node.name})
	}
	return o
}

// routerName returns the name that a Fingerpost router gave in its open frame, or else the container id.
func routerName(open *wire.Open) string {
	value, _ := open.Properties.Get(nameProperty)
	if name, _ := value.(string); name != "" {
		return name
	}
	return open.ContainerID
}
