package events

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// All subscribers must see the events in one order, and a replay must agree with it. So one lock,
// Router.mu, covers all that happens to an event:
//
//	stamp    it gets a time, which is later than that of the event before it
//	admit    publish and publishFrom may refuse it, and then nothing below happens
//	route    its plan (plan.go) names the components and links; other hops get it through the node
//	retain   it goes into the ring, if the plan says so
//	queue    it is encoded once, and queued for the links and then for the components
//
// Nothing is written to a socket here. The caller flushes the connections that are noted in d.

// arrival says where and when an event has entered this router.
type arrival struct {
	from *conn // the link that brought it, or nil for a local event
	// id names the event among all routers. Its seq is 0 if the event may not cross between routers.
	id          eventID
	originIndex uint32 // the index of id.origin in Router.origins; 0 for a local event
	at          int64
}

func (a *arrival) isLocal() bool { return a.from == nil }

// publish sequences an event from a component or an AMQP sender, and returns its time. A stopping
// cluster member refuses an event whose sender wants an answer, because it can no longer pass the
// event to the other members. The sender then gets no acceptance.
func (r *Router) publish(e *event, d *dirty) (at int64, isPublished bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepEvents()
	at = r.tick()
	hasOtherMembers := len(r.members.ids) > 0
	if e.wantsAnswer && r.stopping && hasOtherMembers {
		return 0, false
	}
	r.distribute(e, &arrival{id: eventID{r.options.ID, r.nextSeq(e)}, at: at}, d)
	return at, true
}

// publishFrom sequences an event that came over a link, and reports whether its type may cross that link.
func (r *Router) publishFrom(from *conn, id eventID, e *event, d *dirty) (mayCross bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepEvents()
	at := r.tick()
	if !r.crosses(from, e) {
		return false
	}
	index, isTracked := r.originOf(id.origin)
	if !isTracked { // The event is dropped, because maxOrigins other routers are known.
		return true
	}
	if isNew := r.seen[index].add(id.seq, at); isNew {
		r.distribute(e, &arrival{from: from, id: id, originIndex: index, at: at}, d)
	}
	return true
}

// distribute routes, retains and queues an event. The caller holds r.mu.
func (r *Router) distribute(e *event, a *arrival, d *dirty) {
	r.taken++
	r.valueRequests.note(e)
	k := r.kindOf(e)
	p := r.planOf(k, e)
	to := p.to
	links := p.links
	if p.viaNode && r.inlet != nil && !e.isRepeat {
		to, links = r.sendOn(k, e, a.at) // The node counts the event for all routes.
	} else {
		p.uses++
		p.usedAt = a.at
	}

	b, frameAt := websocket.BeginFrame(r.frame[:0], false)
	b = append(r.stamp.append(append(b, k.head...), a.at), `",`...)
	if p.keep {
		b = append(b, r.ring.add(k, a.at, a.originIndex, a.id.seq, e.wantsAnswer, e.bodySize(), e.appendBody)...)
	} else {
		b = e.appendBody(b)
	}
	payload := b[frameAt+4:] // Links get the frame without "via".
	if !a.isLocal() {
		b = appendText(append(b, `,"via":`...), a.id.origin)
	}
	isSentOn := r.sendToRouters(k, e, a, links, payload, d)
	r.sendToComponents(to, websocket.EndFrame(append(b, '}'), frameAt, true, false), a.at, d)

	if !p.viaNode && r.core.Traces().Any() {
		r.trace(k, p, e, a.at, isSentOn)
	}
	if !p.routed && !isSentOn && !e.isRouted {
		r.dropped(k, a.at)
	}
	if !p.keep {
		r.count(p) // The kind is not retained, so countAll will not see it.
	}
}

// sendToComponents queues a frame, which is in the buffer that r.frame lends to each event.
func (r *Router) sendToComponents(to []*conn, frame []byte, at int64, d *dirty) {
	var shared *sharedFrame
	if len(frame) > websocket.MaxSpare { // The frame is too large to copy for each component.
		shared = shareFrame(frame, r.options.Memory)
		defer shared.release()
	}
	for _, c := range to {
		c.push(frame, shared, at, d)
	}
	r.frame = frame
	if cap(frame) > maxScratch {
		r.frame = nil
	}
}

// sendToRouters reports whether the event was queued or stored for a router that wants it. The payload
// lacks its closing brace.
func (r *Router) sendToRouters(k *kind, e *event, a *arrival, links []*conn, payload []byte, d *dirty) (isSent bool) {
	if a.id.seq != 0 && len(links)+len(r.members.links) > 0 {
		isSent = r.sendLinks(k, a, links, payload, e.wantsAnswer, d)
	}
	switch {
	case !a.isLocal():
		if e.receipts != nil {
			r.unsafe[a.id] = nil // The amqp: hops here do not have it yet: see handover.go.
		}
	case e.wantsAnswer && r.shareable[k.typ] && !e.isRepeat:
		// The answer promises the event to the takers too: other routers that route it to amqp: hops.
		if r.depositForTakers(k, e, a.id.seq, payload, d) {
			isSent = true
		}
	}
	return isSent
}

// sendLinks queues an event for the links that demand it and for all members, except the router it
// came from and its origin. It reports whether the event was queued for a router that demands it.
func (r *Router) sendLinks(k *kind, a *arrival, links []*conn, payload []byte, isDurable bool, d *dirty) (sent bool) {
	b := appendLinkEvent(append(append(r.linkFrame[:0], payload...), '}'), a.id.origin, a.id.seq, isDurable)
	r.linkFrame = b
	lacks := func(c *conn) bool { return c != a.from && c.link.router != a.id.origin }
	for _, c := range r.members.links {
		if lacks(c) {
			c.pushLink(b, a.at, d)
			sent = sent || slices.Contains(links, c)
		}
	}
	mayLeave := r.shareable[k.typ] || !r.isOfCluster(a.id.origin)
	for _, c := range links {
		if mayLeave && lacks(c) && !c.isMember() {
			c.pushLink(b, a.at, d)
			sent = true
		}
	}
	return sent
}

// maxScratch is the size of the largest buffer that is reused.
const maxScratch = 64 << 10

// tick returns the time of the next event, which is later than the last. The caller holds r.mu.
func (r *Router) tick() int64 {
	r.last = max(r.last+1, r.now())
	return r.last
}

// nextSeq numbers an event that may cross to other routers, and returns 0 for any other. The caller
// holds r.mu.
func (r *Router) nextSeq(e *event) uint64 {
	if !r.options.InCluster && !r.shareable[string(e.typ)] {
		return 0
	}
	r.ownSeq++
	return r.ownSeq
}

func (r *Router) kindOf(e *event) *kind {
	m := r.kinds[direction(e.response)]
	if k := m[string(e.typ)]; k != nil {
		return k
	}
	k := newKind(string(e.typ), e.response)
	if r.planOf(k, e).keep {
		m[k.typ] = k // The kind stays until its last event leaves the ring.
	}
	return k
}

func (r *Router) forgetKind(k *kind) {
	r.count(&k.plan)
	delete(r.leading, k)
	delete(r.kinds[direction(k.response)], k.typ)
}

func direction(response bool) int {
	if response {
		return 1
	}
	return 0
}
