package events

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// publish sequences a local event: it stamps, retains and routes the event, and queues it for its
// components. The caller flushes d afterwards.
func (r *Router) publish(e *event, d *dirty) (at int64) { return r.publishFrom(nil, "", 0, e, d) }

// publishFrom is publish for an event that may have come over a link. origin is the router that the
// event reached first, and seq is its number there. The result is 0 for a duplicate, and negative
// for an event that may not cross between routers, or that a stopping member can no longer pass on.
func (r *Router) publishFrom(from *conn, origin string, seq uint64, e *event, d *dirty) (at int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepEvents()
	at = r.tick()
	number := uint32(0)
	if from == nil && e.wantsAnswer && r.stopping && len(r.members.ids) > 0 {
		return -1
	}
	if from == nil {
		seq = r.nextSeq(e)
	} else if !r.crosses(from, e) {
		return -1
	} else if number = r.originOf(origin); number == 0 || !r.seen[number].add(seq, at) {
		return 0
	}
	r.taken++
	r.valueRequests.note(e)
	k := r.kindOf(e)
	p := r.planOf(k, e)
	to := p.to
	links := p.links
	if p.viaNode && r.inlet != nil && !e.isRepeat {
		to, links = r.sendOn(k, e, at) // The node counts the event for all routes.
	} else {
		p.uses++
		p.usedAt = at
	}
	b, frameAt := websocket.BeginFrame(r.frame[:0], false)
	b = append(r.stamp.append(append(b, k.head...), at), `",`...)
	if bodyAt := len(b); p.keep {
		b = append(b, r.ring.add(k, at, number, seq, e.wantsAnswer, e.bodySize(), e.appendBody)...)
	} else {
		b = e.appendBody(b[:bodyAt])
	}
	payload := b[frameAt+4:] // Links get the frame without "via".
	if from != nil {
		b = appendText(append(b, `,"via":`...), origin)
	}
	sent := seq != 0 && r.sendLinks(k, from, origin, seq, links, payload, e.wantsAnswer, at, d)
	if from != nil && e.receipts != nil {
		r.unsafe[eventID{origin, seq}] = nil
	} else if from == nil && e.wantsAnswer && r.shareable[k.typ] && !e.isRepeat {
		sent = r.depositForTakers(k, e, seq, payload, d) || sent
	}
	b = websocket.EndFrame(append(b, '}'), frameAt, true, false)
	r.frame = b
	var shared *sharedFrame
	if len(b) > websocket.MaxSpare { // The frame is too large to copy for each component.
		shared = shareFrame(b, r.options.Memory)
		defer shared.release()
	}
	for _, c := range to {
		c.push(b, shared, at, d)
	}
	if !p.viaNode && r.core.Traces().Any() {
		r.trace(k, p, e, at, sent)
	}
	if !p.routed && !sent && !e.isRouted {
		r.dropped(k, at)
	}
	if !p.keep {
		r.count(p) // The kind is not retained, so countAll will not see it.
	}
	if cap(b) > maxScratch {
		r.frame = nil
	}
	return at
}

// sendLinks queues an event for the links that demand it and for all members, except the router it
// came from and its origin. It reports whether the event was queued for a router that demands it.
// The payload lacks its closing brace.
func (r *Router) sendLinks(k *kind, from *conn, origin string, seq uint64, links []*conn, payload []byte, isDurable bool, at int64, d *dirty) (sent bool) {
	if len(links) == 0 && len(r.members.links) == 0 {
		return false
	}
	if from == nil {
		origin = r.options.ID
	}
	b := appendLinkEvent(append(append(r.linkFrame[:0], payload...), '}'), origin, seq, isDurable)
	r.linkFrame = b
	lacks := func(c *conn) bool { return c != from && c.link.router != origin }
	for _, c := range r.members.links {
		if lacks(c) {
			c.pushLink(b, at, d)
			sent = sent || slices.Contains(links, c)
		}
	}
	mayLeave := r.shareable[k.typ] || !r.isOfCluster(origin)
	for _, c := range links {
		if mayLeave && lacks(c) && !c.isMember() {
			c.pushLink(b, at, d)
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

var (
	errSubscriptions = errors.New("a component has at most 131072 subscriptions")
	errTypeText      = errors.New("type: it cannot be subscribed to")
)

// maxSubscriptions is how many types, by direction, a component may subscribe to.
const maxSubscriptions = 1 << 17

// subscribe adds the routes of subscriptions. For each, the component gets an answer, then the
// replay, then live events, with no gap and no duplicate.
func (r *Router) subscribe(c *conn, list []asked, d *dirty) {
	commands := make([]admin.Command, 0, len(list))
	at := make([]int, 0, len(list)) // the index in list of each command
	errs := make([]error, len(list))
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.table.Snapshot()
	for i := range list {
		pattern, ok := routetable.QuotePattern(addressOf(list[i].typ, list[i].response))
		switch {
		case !ok:
			errs[i] = errTypeText
		case c.subscriptions >= maxSubscriptions:
			errs[i] = errSubscriptions
		default:
			commands = append(commands, admin.Subscribe{Origin: c.origin, Pattern: pattern, Address: c.address})
			at = append(at, i)
			if s.Find(pattern, c.address, c.origin) == nil {
				c.subscriptions++
			}
		}
	}
	r.core.DoAll(c.caller, commands, func(i int, err error) { errs[at[i]] = err })
	for i, a := range list {
		if errs[i] != nil {
			c.refuse(d, a.ref, "bad_request", firstLine(errs[i]))
			continue
		}
		r.unrouted.clear(a.typ, a.response)
		c.subscribed(a.ref, r.replaysFor(c, a), d)
	}
	r.tellMailbox(c.key, d)
}

// replayOf returns the retained events of a name, starting at the time from. It includes events of
// other kinds if routes always lead them to the name. The caller holds r.mu.
func (r *Router) replayOf(typ string, response bool, from int64) view {
	return r.replayAt(typ, response, from, max(r.now(), r.last))
}

// replayAt is like replayOf, but includes the events from one window before the time now up to the
// present.
func (r *Router) replayAt(typ string, response bool, from, now int64) (v view) {
	k := r.kinds[direction(response)][typ]
	if k != nil {
		v = r.ring.view(k, from, now)
	}
	s := r.table.Snapshot()
	for other := range r.leading {
		if other != k && alwaysLeadsTo(s, other.address, addressOf(typ, response)) {
			v = v.merge(r.ring.view(other, from, now))
		}
	}
	v.origins = r.origins
	return v
}

// unsubscribe removes a subscription's route and answers the component.
func (r *Router) unsubscribe(c *conn, ref []byte, typ string, response bool, d *dirty) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if pattern, ok := routetable.QuotePattern(addressOf(typ, response)); ok {
		change, err := r.core.Do(c.caller, admin.Unsubscribe{Origin: c.origin, Pattern: pattern, Address: c.address})
		if err != nil {
			return fmt.Errorf("unsubscribe: %w", err)
		}
		c.subscriptions -= len(change.Removed)
	}
	c.answer(d, "unsubscribed", ref, "")
	return nil
}

// withdraw removes all routes of a component. The caller holds r.mu.
func (r *Router) withdraw(c *conn) {
	if c.subscriptions == 0 {
		return
	}
	c.subscriptions = 0
	if _, err := r.core.Do(c.caller, admin.Withdraw{Origin: c.origin}); err != nil {
		r.log.Error("failed to remove the subscriptions of a component", "component", c.name, "error", err)
	}
}

// restartPoint returns the time from which a subscriber that asks for "restart" resumes. 0 means
// the whole window.
func (r *Router) restartPoint(who string) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if box := r.mail.of[who]; box != nil && r.now() <= box.until {
		return box.from
	}
	return r.restartPoints.at(who, r.now())
}

// Unrouted describes a type whose latest event had no subscriber.
type Unrouted struct {
	Type      string `json:"type"`
	Direction string `json:"direction"`
	State     string `json:"state"` // NOT WIRED, or HANDLER GONE
	Drops     uint64 `json:"drops"`
	LastDrop  string `json:"lastDrop"`

	Address string    `json:"-"` // event:req/TYPE, event:res/TYPE
	First   time.Time `json:"-"`
	Last    time.Time `json:"-"`

	last int64
}

// maxUnrouted limits the tally. The type with the oldest last drop is evicted first.
const maxUnrouted = 1000

// tally counts events that had no subscriber, by address.
type tally struct {
	of         map[string]*Unrouted
	generation uint64 // the table generation at which no listed address had a route
}

// dropped counts an event that had no route. The caller holds r.mu.
func (r *Router) dropped(k *kind, at int64) {
	r.nowhere++
	state := "NOT WIRED"
	if _, ok := r.table.Snapshot().Emptied(k.address); ok {
		state = "HANDLER GONE"
	}
	if u := r.unrouted.of[k.address]; u != nil {
		u.State = state
		u.last = at
		u.Drops++
		return
	}
	r.log.Info("an event without a subscriber was dropped", "type", k.typ, "direction", directionOf(k.response), "state", state)
	r.unrouted.add(k.address, &Unrouted{
		Type:      k.typ,
		Direction: directionOf(k.response),
		State:     state,
		Drops:     1,
		Address:   k.address,
		First:     time.Unix(0, at),
		last:      at,
	})
}

func (t *tally) add(address string, u *Unrouted) {
	if len(t.of) >= maxUnrouted {
		oldest := ""
		for a, u := range t.of {
			if oldest == "" || u.last < t.of[oldest].last {
				oldest = a
			}
		}
		delete(t.of, oldest)
	}
	if t.of == nil {
		t.of = map[string]*Unrouted{}
	}
	t.of[address] = u
}

// clearUnrouted forgets the addresses that have a route now. The caller holds r.mu.
func (r *Router) clearUnrouted() {
	s := r.table.Snapshot()
	if r.unrouted.generation == s.Generation() {
		return
	}
	r.unrouted.generation = s.Generation()
	for address := range r.unrouted.of {
		r.groups = s.LookupInto(r.groups[:0], address, nil)
		if hasSubscriber(r.groups, r.isAbsent) {
			delete(r.unrouted.of, address)
		}
	}
}

func (t *tally) clear(typ string, response bool) { delete(t.of, addressOf(typ, response)) }

// Unrouted returns the types that have no subscriber, the most recently dropped first.
func (r *Router) Unrouted() []Unrouted {
	r.mu.Lock()
	r.clearUnrouted()
	all := make([]Unrouted, 0, len(r.unrouted.of))
	for _, u := range r.unrouted.of {
		all = append(all, *u)
	}
	r.mu.Unlock()
	slices.SortFunc(all, func(a, b Unrouted) int {
		if a.last != b.last {
			return int(max(min(b.last-a.last, 1), -1))
		}
		return strings.Compare(a.Type, b.Type)
	})
	for i := range all {
		all[i].Last = time.Unix(0, all[i].last)
		all[i].LastDrop = strings.Trim(string(appendTime(nil, all[i].last)), `"`)
	}
	return all
}
