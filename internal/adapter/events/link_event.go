package events

import (
	"errors"
	"slices"
	"strconv"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Links may form cycles, and a replay may repeat events, so an event can arrive more than once. It
// therefore carries its origin, the first router that it reached, and its sequence number there. The
// second arrival of A's event 41 is dropped in silence.
//
// A handover is an event that another router has stored for this one's amqp: hops (handover.go). It
// comes with a path, along which it is answered whether it was new or not.

// handleLinkEvent publishes an event from another router, unless it is a duplicate. path is nil
// unless the frame is a handover.
func (c *conn) handleLinkEvent(path []string) error {
	r := c.router
	f := &c.frame
	e := &c.event
	if err := f.event(e); err != nil {
		return err
	}
	origin := word(f.origin)
	seq, err := strconv.ParseUint(string(f.seq), 10, 64)
	switch {
	case origin == "" || len(origin) > maxNameBytes || err != nil || seq == 0:
		return errors.New("origin and seq: expected the event's first router, and its sequence number there")
	case origin == r.options.ID && (!c.isMember() || seq > r.firstSeq):
		return nil // The event is this router's own. A member accepts back those of its earlier runs.
	case f.age != nil:
		return c.handleMail(origin, seq, e)
	}
	r.mu.Lock()
	e.isRouted = r.isRoutedElsewhere(origin)
	r.mu.Unlock()
	e.sender = c
	e.wantsAnswer = string(f.durable) == "true"
	e.retry = dataplane.RetryAll
	if c.done || (e.wantsAnswer && !c.awaitHops(e)) {
		return nil // The link is closing, and the next one replays the event.
	}
	id := eventID{origin, seq}
	if path != nil {
		defer func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.answerHandover(id, path, &c.dirty)
		}()
		if !r.needsHandover(id, e) {
			return nil
		}
	}
	c.received.Add(1)
	mayCross := r.publishFrom(c, id, e, &c.dirty)
	if e.receipts != nil {
		r.awaitSafety(id, e.receipts)
	}
	if !mayCross {
		c.log.Debug("event from a linked router refused: its type is not shareable", "type", string(e.typ))
		c.refuse(&c.dirty, f.ref, "not_shareable", "this type is not shareable here, and has no subscriber behind this router")
	}
	return nil
}

// originOf returns the index of a router in r.origins, adding it if necessary. ok is false if
// there are too many origins. The caller holds r.mu.
func (r *Router) originOf(id string) (index uint32, ok bool) {
	// Index 0 is skipped, because an earlier run of this router gets an index of its own.
	if n := slices.Index(r.origins[1:], id); n >= 0 {
		return uint32(n + 1), true
	}
	if len(r.origins) >= maxOrigins {
		return 0, false
	}
	r.origins = append(slices.Clip(r.origins), id) // a link's replay may read the list
	r.seen = append(r.seen, &seen{})
	return uint32(len(r.origins) - 1), true
}

// appendLinkEvent adds the members that only links use to the frame of an event.
func appendLinkEvent(b []byte, origin string, seq uint64, isDurable bool) []byte {
	b = appendText(append(b[:len(b)-1], `,"origin":`...), origin)
	b = strconv.AppendUint(append(b, `,"seq":`...), seq, 10)
	if isDurable {
		b = append(b, `,"durable":true`...)
	}
	return append(b, '}')
}
