package mesh

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// Another kind of broker does not recognise a publish that it has had before. If a mesh has several
// links to one, only the oldest therefore carries publishes, and the others stand by.
//
// A URL does not identify a broker, and the broker may be the one that dials. Each link therefore has an
// id, which its router advertises, and sends to the broker in a probe. The probe is a needless
// unsubscribe, which the broker floods to its other links. Those links are parallel to the first.

const (
	probePrefix      = "fingerpost-link-" // is followed by the link's id, a blank and its tenant
	maxParallelLinks = 64

	// maxProbeMarks lets a probe pass two linked brokers. On a longer path it may have passed a client
	// of two brokers, which floods commands but relays no publishes.
	maxProbeMarks = 3
)

// brokerLink is the state of a connection to a router that is not native.
type brokerLink struct {
	greeting  wire.ID                  // the id of the command reactive; the reader owns it
	id        atomic.Uint64            // the time at which the broker answered that command, or 0
	parallel  atomic.Pointer[[]uint64] // only the reader writes it
	isStandby atomic.Bool
}

func (b *brokerLink) parallelIDs() []uint64 {
	if ids := b.parallel.Load(); ids != nil {
		return *ids
	}
	return nil
}

func (s *session) isBroker() bool { return s.isRouter.Load() && !s.isNative() }

// greetBroker asks a router for its publishes. The response leads to beginBrokerLink.
func (c *conn) greetBroker() { c.broker.greeting = c.commandBroker(configTopic, "reactive") }

// commandBroker sends a command with this router's mark, and returns its id.
func (c *conn) commandBroker(topic, name string) wire.ID {
	f := newAdminFrame(topic, appendCommand(nil, &command{Cmd: &name, Marks: []routerMark{{low: c.mesh.floodMark}}}))
	c.reply(f)
	return f.ID
}

func (c *conn) beginBrokerLink() {
	s := c.session.Load()
	if !s.isBroker() || !c.broker.id.CompareAndSwap(0, uint64(time.Now().UnixNano())) {
		return
	}
	c.mesh.native.updateBrokerLink(c, true)
	c.sendProbe()
	s.subscribeToPatterns()
}

func (c *conn) sendProbe() {
	if id := c.broker.id.Load(); id != 0 {
		topic := probePrefix + linkstate.FormatID(id) + " " + c.session.Load().tenant
		c.commandBroker(topic, "unsubscribe")
	}
}

// takeProbe reports whether an unsubscribe is a probe. It answers the first probe of each parallel link.
func (c *conn) takeProbe(topic string, cmd *command) bool {
	rest, isProbe := strings.CutPrefix(topic, probePrefix)
	digits, tenant, _ := strings.Cut(rest, " ")
	id, isID := linkstate.ParseID(digits)
	if !isProbe || !isID {
		return false
	}
	s := c.session.Load()
	known := c.broker.parallelIDs()
	if s.isBroker() && tenant == s.tenant && len(cmd.Marks) <= maxProbeMarks && !slices.Contains(known, id) {
		c.broker.parallel.Store(new(append([]uint64{id}, known[:min(len(known), maxParallelLinks-1)]...)))
		c.mesh.native.updateBrokerLink(c, true)
		c.sendProbe()
	}
	return true
}

// updateBrokerLink advertises or withdraws a link, if it has an id.
func (np *nativePeers) updateBrokerLink(c *conn, isUp bool) {
	id := c.broker.id.Load()
	if id == 0 {
		return
	}
	np.mu.Lock()
	defer np.mu.Unlock()
	delete(np.brokerLinks, id)
	if isUp {
		np.brokerLinks[id] = c
	}
	np.broadcast(nil, np.advertise(nil, linkKey(id), isUp))
	np.chooseBrokerLinks()
}

// chooseBrokerLinks decides which links stand by. The caller holds np.mu.
func (np *nativePeers) chooseBrokerLinks() {
	for id, c := range np.brokerLinks {
		s := c.session.Load()
		isStandby := slices.ContainsFunc(c.broker.parallelIDs(), func(other uint64) bool { return other < id && np.reachesLink(other, s.tenant) })
		if c.broker.isStandby.Swap(isStandby) != isStandby {
			np.mesh.opts.Log.Info("only the oldest link to a Rembus broker carries publishes", "link", s.name, "standby", isStandby)
		}
	}
}

// reachesLink reports whether a tenant's publishes reach a link to a broker. The caller holds np.mu.
func (np *nativePeers) reachesLink(id uint64, tenant string) bool {
	for router, hop := range np.nextHops {
		if np.database.Has(router, linkKey(id)) {
			return wire.TenantOf(hop.name) == tenant || np.mesh.isMemberName(hop.name)
		}
	}
	return np.brokerLinks[id] != nil && !np.mesh.opts.Server
}

// isStandby reports whether the peer gets its publishes by another link. The caller holds s.mu.
func (s *session) isStandby() bool { return s.conn != nil && s.conn.broker.isStandby.Load() }

// callMark identifies the calls of a method that have come by a link.
func callMark(link uint64, method string) []byte {
	id, _ := wire.MakeID(binary.BigEndian.AppendUint64(nil, link))
	id = mixName(id, method)
	return id.Bytes()
}

// markCall extends the id of a broker's call, so that no link returns the call to that broker.
// rembus.python sends one call at a time on a link, so a returned call would wait for itself.
func (b *brokerLink) markCall(id wire.ID, method string) wire.ID {
	if link := b.id.Load(); link != 0 {
		short := id.Short()
		id, _ = wire.MakeID(append(short.Bytes(), callMark(link, method)...))
	}
	return id
}

// hasSent reports whether a call has come from this link's broker.
func (b *brokerLink) hasSent(id wire.ID, method string) bool {
	cameBy := func(link uint64) bool { return bytes.HasSuffix(id.Bytes(), callMark(link, method)) }
	return id.Len() == wire.MaxIDSize && (cameBy(b.id.Load()) || slices.ContainsFunc(b.parallelIDs(), cameBy))
}
