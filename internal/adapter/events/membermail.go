package events

import (
	"encoding/json"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
)

// A component with a mailbox may reconnect to any member of a cluster. Its member therefore reports
// to the other members which events the component still needs. Each of them keeps a mailbox, as if
// the component had disconnected from that member. A newly linked member is sent all mailboxes, and
// its replay begins with the events that are older than the window.

// mailboxFrame says what a component needs. It is sent when that changes, and with each health check.
type mailboxFrame struct {
	Op        string   `json:"op"`
	Key       string   `json:"key"`
	Addresses []string `json:"addresses"`
	Age       int64    `json:"age"`   // age of the oldest event that it may need, in nanoseconds
	Stays     int64    `json:"stays"` // how long the mailbox lasts without another frame

	IsCopy bool `json:"copy"` // The component is not connected to the sender, so this may be stale.
}

// tellMailbox sends a component's mailbox to the other members. The caller holds r.mu.
func (r *Router) tellMailbox(key string, d *dirty) {
	if r.mail.of[key] == nil || len(r.members.links) == 0 {
		return
	}
	text := r.describeMailbox(key, false)
	for _, c := range r.members.links {
		r.sendToLink(c.link.router, d, text)
	}
}

func (r *Router) describeMailbox(key string, isCopy bool) []byte {
	box := r.mail.of[key]
	now := r.now()
	stays := box.until - now
	if box.conn != nil {
		stays = box.stays + int64(r.options.HealthEvery)
	}
	addresses := slices.Collect(maps.Keys(box.wanted(r.table.Snapshot(), now)))
	text, _ := json.Marshal(mailboxFrame{"mailbox", key, addresses, now - earlier(now, box.oldest(now)), stays, isCopy})
	return text
}

// replayMailTo sends all mailboxes, and then their events, to a newly linked member. The caller
// holds r.mu.
func (r *Router) replayMailTo(c *conn) {
	for key, box := range r.mail.of {
		r.sendToLink(c.link.router, &c.dirty, r.describeMailbox(key, box.conn == nil))
	}
	v := r.linkViewOf(c, &r.mail.ring)
	v.from = math.MaxInt64
	v.isMail = true
	c.replayLink(v)
}

// handleMailbox applies a mailboxFrame. Members stamp an event at different times, so the mailbox
// reaches back one window further.
func (c *conn) handleMailbox(text []byte) error {
	var f mailboxFrame
	if !c.isMember() || json.Unmarshal(text, &f) != nil {
		return errors.New("mailbox: expected a key, addresses and an age, from a member of the cluster")
	}
	r := c.router
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conns[f.Key] != nil {
		return nil
	}
	box := r.mailboxOf(f.Key)
	now := r.now()
	if !f.IsCopy || box.addresses == nil {
		box.from = now - f.Age - r.ring.window
		box.addresses = map[string]bool{}
	}
	box.until = max(box.until, now+f.Stays)
	for _, address := range f.Addresses {
		box.addresses[address] = true
	}
	r.scheduleDemands()
	return nil
}

// handleMail stores an event that is older than the window, for the mailboxes only. Each member
// sends an origin's events in order, so the highest sequence number shows which events are stored
// already. Only events from before this run are accepted, because later events come from the ring,
// and times in the mail ring must increase.
func (c *conn) handleMail(origin string, seq uint64, e *event) error {
	age, err := strconv.ParseInt(string(c.frame.age), 10, 64)
	if !c.isMember() || err != nil {
		return errors.New("age: expected nanoseconds, from a member of the cluster")
	}
	r := c.router
	m := &c.router.mail
	r.mu.Lock()
	defer r.mu.Unlock()
	at := r.now() - age
	number, isTracked := r.originOf(origin)
	if at >= r.began.UnixNano() || seq <= m.lastSeq[origin] || !isTracked {
		return nil
	}
	if n := len(m.ring.chunks); n > 0 {
		at = max(at, m.ring.chunks[n-1].newest+1)
	}
	m.ring.add(m.kindOf(string(e.typ), e.response), at, number, seq, false, e.bodySize(), e.appendBody)
	m.lastSeq[origin] = seq
	return nil
}
