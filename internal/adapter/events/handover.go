package events

import (
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// An acknowledged event stays in the outbox of its first router until each taker of its type (takers.go) has it as
// safe as an event of its own: stored, or else at the hop. The first router sends a handover, which is the event's
// link frame with a path, and the taker answers "taken" by the same path. The routers between them only pass both on.
// The event also crosses like any other, and the taker drops whichever comes second.

const (
	handoverBytes = 1 << 20         // may be on their way to one taker; far below a link's Options.HardBytes
	handoverRetry = 5 * time.Second // is how long a handover waits for its answer before it is sent again
)

// handover is an event that waits for a taker.
type handover struct {
	seq     uint64
	address string
	frame   []byte // its link frame, a part of the deposit
	receipt *forwarder.Receipt
	since   time.Time // when it was deposited, or restored
	sentAt  time.Time // zero unless it counts in handovers.inFlight

	isBrief bool // an AMQP sender waits for its outcome, so it is given up after one window
}

// handovers is the send queue of a taker.
type handovers struct {
	queue    []*handover // oldest first; those that have ended stay until the next sweep
	bySeq    map[uint64]*handover
	next     int // the first in queue that may be unsent
	inFlight int // bytes
}

func (q *handovers) add(h *handover) {
	if q.bySeq == nil {
		q.bySeq = map[uint64]*handover{}
	}
	q.queue, q.bySeq[h.seq] = append(q.queue, h), h
}

func (q *handovers) end(h *handover, o forwarder.Outcome) {
	if !h.sentAt.IsZero() {
		q.inFlight -= len(h.frame)
	}
	h.receipt.Settle(o)
	delete(q.bySeq, h.seq)
	*h = handover{}
}

func (h *handover) hasEnded() bool { return h.receipt == nil }

// rewind has all handovers sent again.
func (q *handovers) rewind() {
	for _, h := range q.queue {
		h.sentAt = time.Time{}
	}
	q.next, q.inFlight = 0, 0
}

// handOver deposits a local event for each taker of its type, and reports whether there is one. payload is its frame
// without the closing brace. The caller holds r.mu.
func (r *Router) handOver(k *kind, e *event, seq uint64, payload []byte, d *dirty) bool {
	var message, frame []byte
	for _, t := range r.takers {
		if !t.takes(k.address) || r.isOfCluster(t.Key) {
			continue
		}
		if message == nil {
			frame = appendLinkEvent(append(slices.Clip(payload), '}'), r.o.ID, seq, true)
			message = wire.AppendDataMessage(nil, strconv.AppendUint(nil, seq, 10), k.address, contentType, wire.Timestamp(r.last/1e6), frame)
			frame = message[len(message)-len(frame):]
		}
		h := &handover{seq: seq, address: k.address, frame: frame, since: time.Now(), isBrief: e.retry == forwarder.RetryBackPressure}
		h.receipt = r.node.Deposit(t.Hop, message, e.retry)
		e.receipts = append(e.receipts, h.receipt)
		t.add(h)
		r.sendHandovers(t, d)
	}
	return message != nil
}

// restoreHandover takes a deposit of an earlier run back.
func (r *Router) restoreHandover(hop string, message []byte, receipt *forwarder.Receipt) {
	var f frame
	var e event
	text, _, _ := (&forwarder.Message{Payload: message}).Data()
	err := errors.Join(f.parse(text), f.event(&e))
	seq, badSeq := strconv.ParseUint(string(f.seq), 10, 64)
	if err = errors.Join(err, badSeq); err != nil {
		r.log.Error("a stored event for a linked router cannot be read, and stays in the outbox", "hop", hop, "error", err)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.IndexFunc(r.takers, func(t *taker) bool { return t.Hop == hop })
	if i < 0 { // The process ended before it had written the file.
		key, _ := url.PathUnescape(strings.TrimPrefix(hop, "event-conn:"+linkPrefix))
		addresses := map[string]int64{addressOf(string(e.typ), e.response): 0}
		i, r.takers = len(r.takers), append(r.takers, &taker{storedTaker: storedTaker{Hop: hop, Key: key, Addresses: addresses}})
	}
	r.ownSeq = max(r.ownSeq, seq) // The clock may have gone back.
	r.takers[i].add(&handover{seq: seq, address: addressOf(string(e.typ), e.response), frame: text, receipt: receipt, since: time.Now()})
}

// sendHandovers sends the next handovers, as far as handoverBytes allows. The caller holds r.mu.
func (r *Router) sendHandovers(t *taker, d *dirty) {
	if t.offer == nil {
		return
	}
	for ; t.next < len(t.queue) && t.inFlight < handoverBytes; t.next++ {
		if h := t.queue[t.next]; !h.hasEnded() && h.sentAt.IsZero() && t.isOffered(h.address) {
			h.sentAt, t.inFlight = time.Now(), t.inFlight+len(h.frame)
			r.sendAlong(append([]string{r.o.ID}, t.offer.Path...), h.frame[:len(h.frame)-1], d)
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

// followPath passes a frame with a path on to the next router. If this one is the last, it returns the path.
func (c *conn) followPath(text []byte) (path []string, err error) {
	r := c.r
	err = json.Unmarshal(c.f.path, &path)
	i := slices.Index(path, r.o.ID)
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

// awaitSafety has an event that came by a link count as unsafe until its receipts have their answers. publishFrom has
// added it to r.unsafe.
func (r *Router) awaitSafety(id eventID, receipts []*forwarder.Receipt) {
	thenAll(receipts, func(forwarder.Outcome) {
		var d dirty
		defer d.flush()
		r.mu.Lock()
		defer r.mu.Unlock()
		path := r.unsafe[id]
		if delete(r.unsafe, id); path != nil {
			r.sayTaken(id, path, &d)
		}
	})
}

// answerHandover says "taken" now, or when the event is safe. It says nothing if this router has not taken the event,
// so that it comes again. The caller holds r.mu.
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

// needsHandover reports whether the event of a handover is new, and the outbox has capacity for it. An unsafe event
// may be older than what r.seen remembers.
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
	r := c.r
	seq, err := strconv.ParseUint(string(c.f.seq), 10, 64)
	if err != nil || path == nil {
		return errors.New("taken: expected a sequence number and a path")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.takers {
		if h := t.bySeq[seq]; h != nil && t.offer != nil && t.offer.id() == path[0] {
			t.end(h, forwarder.Outcome{Kind: wire.Accepted})
			r.sendHandovers(t, &c.dirty)
		}
	}
	return nil
}

// fullTaker reports whether the outbox is full for a taker of an event, and whether such a one is unreachable.
func (r *Router) fullTaker(e *event) (isFull, isUnreachable bool) {
	if r.node == nil || !r.node.MayHaveToWait() {
		return false, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.takers {
		if address := addressOf(string(e.typ), e.response); r.shareable[string(e.typ)] && t.takes(address) && r.node.IsHopFull(t.Hop) {
			isFull, isUnreachable = true, isUnreachable || !t.isOffered(address)
		}
	}
	return isFull, isUnreachable
}

// notConfirmed is the outcome of a handover that is given up. The taker may have the event.
var notConfirmed = forwarder.Outcome{Kind: wire.Modified, State: &wire.State{Kind: wire.Modified, DeliveryFailed: true}}

// sweepTakers sweeps the handovers, and removes the takers that take nothing and have none.
func (r *Router) sweepTakers(now time.Time) {
	var d dirty
	defer d.flush()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.takers = slices.DeleteFunc(r.takers, func(t *taker) bool {
		if t.offer != nil {
			r.updateAddresses(t)
		}
		r.sweepHandovers(t, now)
		r.sendHandovers(t, &d)
		isGone := len(t.Addresses) == 0 && len(t.queue) == 0
		r.takersChanged = r.takersChanged || isGone
		return isGone
	})
}

// sweepHandovers repeats the handovers that have no answer. It gives up only those whose sender can still be told.
func (r *Router) sweepHandovers(t *taker, now time.Time) {
	isOverdue := false
	for _, h := range t.queue {
		switch {
		case h.hasEnded():
		case h.isBrief && now.Sub(h.since) >= r.o.Window, !t.takes(h.address) && !h.receipt.IsStored():
			t.end(h, notConfirmed)
		case !h.sentAt.IsZero() && now.Sub(h.sentAt) >= handoverRetry:
			isOverdue = true
		}
	}
	if t.queue, t.next = slices.DeleteFunc(t.queue, (*handover).hasEnded), 0; isOverdue {
		t.rewind()
	}
}
