package sim

import (
	"slices"
	"time"
)

// A fault excuses something only if it lies on its path: the client's connection, and the connections
// by which the router reaches the brokers concerned. This file says what was wrong on a path.

// outage is a period in which a broker failed to serve its clients.
type outage struct {
	span
	kind  outageKind
	visit *visit // the only client connection affected, or nil for all
}

type outageKind int

const (
	refusing outageKind = iota // the broker has refused or ended something, with an error
	stalling                   // the broker only gave no credit, or kept its window closed
	dead                       // the broker could not be reached
)

// linkPath is the path from a client's connection to some places.
type linkPath struct {
	*visit
	places []linkPlace
}

// pathTo returns the path to some places. An intermediate node also depends on its own home.
func (v *visit) pathTo(places []linkPlace) linkPath {
	w := v.app.world
	all := slices.Clone(places)
	for _, p := range places {
		if via := w.gateway(p.via); via != nil {
			for _, home := range w.leadsDuring(via, "", true, span{v.life.from, w.now()}).places {
				all = append(all, linkPlace{via: p.via, broker: home.broker})
			}
		}
	}
	return linkPath{v, all}
}

// has reports whether a fault of the network lies beyond the client's node.
func (p linkPath) has(x between) bool {
	node := p.app.gateway.name
	return slices.ContainsFunc(p.places, func(to linkPlace) bool {
		if to.via == "" {
			return x.covers(node, to.broker)
		}
		return x.covers(node, to.via) || x.covers(to.via, to.broker)
	})
}

func (p linkPath) hasBroker(test func(*store) bool) bool {
	return slices.ContainsFunc(p.places, func(to linkPlace) bool {
		b, ok := p.app.world.actors[to.broker].(*store)
		return ok && test(b)
	})
}

func (p linkPath) hasOutage(during span, kind outageKind) bool {
	return p.hasBroker(func(b *store) bool {
		return slices.ContainsFunc(b.outages, func(o *outage) bool {
			return o.kind == kind && o.overlaps(during) && (o.visit == nil || o.visit == p.visit)
		})
	})
}

func (p linkPath) hasCut(during span) bool {
	return slices.ContainsFunc(p.app.world.faults, func(f *fault) bool { return f.overlaps(during) && p.has(f.between) })
}

func (p linkPath) hasSilence(during span) bool {
	return slices.ContainsFunc(p.app.world.silences, func(x *silence) bool { return x.overlaps(during) && p.has(x.between) })
}

// hasCrash reports whether a broker has died within a period. A broker that was dead before does
// not count.
func (p linkPath) hasCrash(during span) bool {
	return p.hasBroker(func(b *store) bool {
		return slices.ContainsFunc(b.outages, func(o *outage) bool { return o.kind == dead && during.contains(o.from) })
	})
}

// newsTakes is how long after a fault the router may still act on it. A lagging broker writes late,
// and a refusal also applies to an anonymous sender's messages for the next second.
const newsTakes = 2 * time.Second

// mayRefuse reports whether an attempt to attach at one of the places may have failed.
func (p linkPath) mayRefuse(during span) bool {
	return p.mayBeDown(during) || p.hasOutage(span{during.from - newsTakes, during.to}, refusing)
}

// mayBeDown reports whether the router may have considered one of the places unreachable.
func (p linkPath) mayBeDown(during span) bool {
	w := p.app.world
	during.from -= newsTakes
	isMissing := slices.ContainsFunc(p.places, func(to linkPlace) bool { return w.actors[to.broker] == nil })
	return p.hasSilence(during) || p.hasCut(during) || isMissing || p.hasOutage(during, dead)
}

// mayHoldUp reports whether a fault may have delayed frames on the path.
func (p linkPath) mayHoldUp(during span) bool {
	return p.mayRefuse(during) || p.hasOutage(during, stalling) || p.isSilent(during)
}

// hasHomeWithStandby reports whether the path leads through a node whose home has several routes.
func (p linkPath) hasHomeWithStandby() bool {
	w := p.app.world
	return slices.ContainsFunc(p.places, func(to linkPlace) bool {
		via := w.gateway(to.via)
		return via != nil && len(w.leadsDuring(via, "", true, span{w.now(), w.now()}).places) > 1
	})
}

// hasLag reports whether a peer on the path reads and writes in turns.
func (p linkPath) hasLag() bool {
	return p.app.options.has("lag") || p.hasBroker(func(b *store) bool { return b.options.has("lag") })
}

// mayDelay reports whether a frame may have been read later than it was written.
func (p linkPath) mayDelay(during span) bool { return p.hasLag() || p.mayHoldUp(during) }

// isSilent reports whether the client's own connection was silent at some time.
func (v *visit) isSilent(during span) bool {
	during.from -= time.Microsecond // See linkWorld.now.
	return slices.ContainsFunc(v.app.world.silences, func(x *silence) bool {
		return x.overlaps(during) && x.covers(v.app.name, v.app.gateway.name)
	})
}

// isCut reports whether the network has broken the connection.
func (c *conn) isCut() bool {
	c.socket.net.mu.Lock()
	defer c.socket.net.mu.Unlock()
	return *c.socket.fuse == 0
}

// place returns where the connection is, as its client's table names it.
func (c *storeConn) place() linkPlace {
	if dialler := c.socket.other.owner; c.visit != nil && dialler != c.visit.app.gateway.name {
		return linkPlace{via: dialler, broker: c.store.name}
	}
	return linkPlace{broker: c.store.name}
}

// isBroken reports whether the broker or the network has ended the connection.
func (c *storeConn) isBroken() bool { return c.isEndedByBroker || c.isCut() }

// hasLostBroker reports whether a broker connection that was opened for this client has broken.
func (v *visit) hasLostBroker() bool {
	return slices.ContainsFunc(v.conns, (*storeConn).isBroken) || v.hasLostNode()
}

// hasSeenHangUp reports whether a connection that was opened for this client may have ended without
// a close.
func (v *visit) hasSeenHangUp() bool {
	return slices.ContainsFunc(v.conns, func(c *storeConn) bool { return c.hasCrashed || c.isCut() }) || v.hasLostNode()
}

// hasLostNode reports whether the client's connection to an intermediate node may have broken.
func (v *visit) hasLostNode() bool {
	w := v.app.world
	node := v.app.gateway
	return slices.ContainsFunc(w.gateways, func(g *gateway) bool {
		if w.net.hasAbandoned(between{node.name, g.name}, v.life) {
			return true
		}
		return g != node && slices.ContainsFunc(w.faults, func(f *fault) bool {
			return f.overlaps(v.life) && f.covers(node.name, g.name)
		})
	})
}

// isBroken reports whether a fault may have dropped frames between the client's node and the far
// end. Behind a second node all far ends share one connection, which that node closes if any of
// them fails.
func (l *storeLink) isBroken() bool {
	v := l.conn.visit
	via := l.conn.place().via
	if via == "" {
		return l.isExpelled || l.conn.isBroken()
	}
	return v.hasLostNode() || slices.ContainsFunc(v.conns, func(c *storeConn) bool {
		return c.place().via == via && (c.isBroken() || c.hasExpelled)
	})
}

// isBroken reports whether the link ended for a reason other than its client's detach, end or
// close. The checker verifies the cause of each such end when it happens.
func (l *appLink) isBroken() bool {
	v := l.visit
	return l.isLost || l.session.isLost || v.isLost || v.isCut()
}

// placesOf returns where far ends are.
func placesOf(ends []*storeLink) (places []linkPlace) {
	for _, end := range ends {
		places = append(places, end.conn.place())
	}
	return places
}
