package events

import (
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/handover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// An acknowledged event stays in the outbox of its first router until every taker has stored or
// delivered it. A taker is a remote router that forwards the event's type to a broker. The first
// router sends a handover, which is the event's link frame with a path, and the taker answers
// "taken" along the same path. Routers in between only forward both frames. The event also crosses
// the links like any other, and the taker drops whichever copy comes second.

// depositForTakers deposits a local event for each taker of its type, and reports whether there was
// any. payload is the event's frame without the closing brace. The caller holds r.mu.
func (r *Router) depositForTakers(k *kind, e *event, seq uint64, payload []byte, d *dirty) bool {
	if r.takers == nil || r.takers.IsEmpty() {
		return false
	}
	id := strconv.FormatUint(seq, 10)
	isOutside := func(t handover.Candidate) bool { return !r.isOfCluster(t.Name) }
	receipts := r.takers.Deposit(id, k.address, e.retry, isOutside, func() []byte {
		frame := appendLinkEvent(append(slices.Clip(payload), '}'), r.options.ID, seq, true)
		return wire.AppendDataMessage(nil, []byte(id), k.address, contentType, wire.Timestamp(r.last/1e6), frame)
	})
	e.receipts = append(e.receipts, receipts...)
	r.sendHandovers(d)
	return len(receipts) > 0
}

// frameOf returns the link frame in a deposit.
func frameOf(message []byte) []byte {
	text, _, _ := (&dataplane.Message{Payload: message}).Data()
	return text
}

// restoreHandover restores a deposit that an earlier run left in the outbox.
func (r *Router) restoreHandover(hop string, message []byte, receipt *dataplane.Receipt) {
	var f frame
	var e event
	err := errors.Join(f.parse(frameOf(message)), f.event(&e))
	seq, badSeq := strconv.ParseUint(string(f.seq), 10, 64)
	if err = errors.Join(err, badSeq); err != nil {
		r.log.Error("a stored event for a linked router cannot be read, and stays in the outbox", "hop", hop, "error", err)
		return
	}
	key, _ := url.PathUnescape(strings.TrimPrefix(hop, takerScheme+":"+linkPrefix))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ownSeq = max(r.ownSeq, seq) // The clock may have gone back.
	r.hasStoredFor[key] = true
	m := handover.Message{ID: string(f.seq), Name: addressOf(string(e.typ), e.response), Payload: message}
	r.takers.Restore(handover.Record{Name: key, Label: key, Hop: hop}, m, receipt)
}

// sendHandovers sends the handovers that are due. The caller holds r.mu.
func (r *Router) sendHandovers(d *dirty) {
	for _, taker := range r.takers.Waiting() {
		path := append([]string{r.options.ID}, r.offers[taker.Name].Path...)
		for _, due := range r.takers.TakeDue(taker, time.Now()) {
			frame := frameOf(due.Payload)
			r.sendAlong(path, frame[:len(frame)-1], d)
		}
	}
}

// sendAlong sends a frame from the first router of a path to the last. The frame lacks its closing brace. The caller
// holds r.mu.
func (r *Router) sendAlong(path []string, frame []byte, d *dirty) {
	text, _ := json.Marshal(path)
	r.sendToLink(path[1], d, frame, []byte(`,"path":`), text, []byte("}"))
}

// sendToLink queues a frame for a linked router, or drops it if there is no such link. The caller holds r.mu.
func (r *Router) sendToLink(id string, d *dirty, parts ...[]byte) {
	if c := r.conns[linkPrefix+keyOf(id)]; c != nil {
		c.say(d, func(b []byte) []byte {
			for _, part := range parts {
				b = append(b, part...)
			}
			return b
		})
	}
}

// followPath forwards a frame to the next router on its path. If this router is the last, it
// returns the path instead.
func (c *conn) followPath(text []byte) (path []string, err error) {
	r := c.router
	err = json.Unmarshal(c.frame.path, &path)
	i := slices.Index(path, r.options.ID)
	switch {
	case err != nil || i < 1 || path[i-1] != c.link.router:
		return nil, errors.New("path: expected a list of routers in which this one follows the linked one")
	case i == len(path)-1:
		return path, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sendToLink(path[i+1], &c.dirty, text)
	return nil, nil
}

// eventID identifies an event at every router.
type eventID struct {
	origin string
	seq    uint64
}

// awaitSafety removes an event from r.unsafe once its receipts are settled, and answers the event's
// handover if a handover is waiting. publishFrom has added the event to r.unsafe.
func (r *Router) awaitSafety(id eventID, receipts []*dataplane.Receipt) {
	thenAll(receipts, func(dataplane.Outcome) {
		var d dirty
		defer d.flush()
		r.mu.Lock()
		defer r.mu.Unlock()
		path := r.unsafe[id]
		delete(r.unsafe, id)
		if path != nil {
			r.sayTaken(id, path, &d)
		}
	})
}

// answerHandover sends "taken" now, or once the event is stored or delivered. It sends nothing if
// this router has not accepted the event, so that the handover is resent. The caller holds r.mu.
func (r *Router) answerHandover(id eventID, path []string, d *dirty) {
	if _, ok := r.unsafe[id]; ok {
		r.unsafe[id] = path
	} else if r.hasSeen(id) {
		r.sayTaken(id, path, d)
	}
}

func (r *Router) sayTaken(id eventID, path []string, d *dirty) {
	slices.Reverse(path)
	r.sendAlong(path, strconv.AppendUint([]byte(`{"op":"taken","seq":`), id.seq, 10), d)
}

// needsHandover reports whether the event of a handover is new, and the outbox has capacity for it.
// It checks r.unsafe too, because an event there may be older than anything that r.seen remembers.
func (r *Router) needsHandover(id eventID, e *event) bool {
	r.mu.Lock()
	_, isKnown := r.unsafe[id]
	isKnown = isKnown || r.hasSeen(id)
	r.mu.Unlock()
	return !isKnown && !r.mustWaitHere(e)
}

func (r *Router) hasSeen(id eventID) bool {
	n := slices.Index(r.origins, id.origin)
	return n > 0 && r.seen[n].has(id.seq)
}

// handleTaken ends a handover. path starts at its taker.
func (c *conn) handleTaken(path []string) error {
	r := c.router
	if _, err := strconv.ParseUint(string(c.frame.seq), 10, 64); err != nil || path == nil {
		return errors.New("taken: expected a sequence number and a path")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.takers != nil {
		r.takers.Confirm(path[0], string(c.frame.seq))
		r.sendHandovers(&c.dirty)
	}
	return nil
}

// fullTaker reports whether the outbox is full for a taker of an event, and whether that taker is
// unreachable.
func (r *Router) fullTaker(e *event) (isFull, isUnreachable bool) {
	if r.node == nil || !r.node.MayHaveToWait() {
		return false, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.shareable[string(e.typ)] {
		return false, false
	}
	return r.takers.IsFull(addressOf(string(e.typ), e.response))
}
