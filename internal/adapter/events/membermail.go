package events

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
)

// A component with a mailbox may return to any member of a cluster. So its member tells the others
// what it still needs, and they keep a mailbox for it as if it had left them.

// mailboxFrame says what a component needs. It is sent when that changes, and with each health check.
type mailboxFrame struct {
	Op        string   `json:"op"`
	Key       string   `json:"key"`
	Addresses []string `json:"addresses"`
	Age       int64    `json:"age"` // of the oldest event that it may need, in nanoseconds
}

// tellMailbox tells the other members of a component's mailbox, if it outlasts the window. The
// caller holds r.mu.
func (r *Router) tellMailbox(key string, d *dirty) {
	box, now := r.mail.of[key], r.now()
	if box == nil || box.stays <= r.ring.window || len(r.members.links) == 0 {
		return
	}
	addresses := slices.Collect(maps.Keys(box.wanted(r.table.Snapshot(), now)))
	text, _ := json.Marshal(mailboxFrame{"mailbox", key, addresses, now - earlier(now, box.oldest(now))})
	for _, c := range r.members.links {
		r.sendToLink(c.link.router, d, text)
	}
}

// handleMailbox takes a mailboxFrame. Members stamp an event at different times, so the mailbox
// reaches back one window further.
func (c *conn) handleMailbox(text []byte) error {
	var f mailboxFrame
	if !c.isMember() || json.Unmarshal(text, &f) != nil {
		return errors.New("mailbox: expected a key, addresses and an age, from a member of the cluster")
	}
	r := c.r
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conns[f.Key] != nil {
		return nil
	}
	box, now := r.mailboxOf(f.Key), r.now()
	box.stays, box.addresses = r.mail.ring.window, map[string]bool{}
	box.from, box.until = now-f.Age-r.ring.window, now+box.stays
	for _, address := range f.Addresses {
		box.addresses[address] = true
	}
	return nil
}
