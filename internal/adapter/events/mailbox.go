package events

import (
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// A component that asks for a mailbox in its hello misses nothing when it is behind or disconnected
// for longer than the window. When events leave the ring, the events that a mailbox still needs
// move to a second ring, which all mailboxes share. Events that no mailbox needs therefore cannot
// evict them.

// maxMailboxes bounds the components that have a mailbox. Further components get only the replay
// window.
const maxMailboxes = 1000

// mailboxes has the events that are retained beyond the window. Router.mu guards it.
type mailboxes struct {
	of     map[string]*mailbox // keyed by the component's key
	ring   ring
	kinds  map[string]*kind // the kinds in ring, keyed by address
	logged uint64           // ring.dropped when it was last logged

	lastSeq map[string]uint64 // the highest sequence number stored in ring, by origin
}

// mailbox says which events one component still needs.
type mailbox struct {
	conn  *conn // nil while the component is absent
	stays int64 // how long the mailbox outlasts a disconnection, in nanoseconds

	// The component missed the events of addresses, starting at from, when it last disconnected.
	// These fields expire at until.
	addresses map[string]bool
	from      int64
	until     int64
}

func (m *mailboxes) init(o Options) {
	m.of = map[string]*mailbox{}
	m.kinds = map[string]*kind{}
	m.lastSeq = map[string]uint64{}
	m.ring = ring{window: int64(max(o.Mailbox, o.Window)), max: o.WindowBytes, meter: memory.Meter{Account: o.Memory}}
	m.ring.forget = func(k *kind) { delete(m.kinds, k.address) }
}

// openMailbox opens or drops a connecting component's mailbox, according to the retain member of
// its hello. The caller holds r.mu.
func (r *Router) openMailbox(c *conn, retain string) {
	if retain != "unconfirmed" && retain != "mailbox" {
		delete(r.mail.of, c.key)
		return
	}
	box := r.mailboxOf(c.key)
	box.conn = c
	box.stays = r.ring.window
	if retain == "mailbox" {
		box.stays = r.mail.ring.window
	}
	// The component has one window to subscribe again.
	box.until = min(box.until, r.now()+r.ring.window)
}

// mailboxOf returns a component's mailbox, and creates it if necessary. The caller holds r.mu.
func (r *Router) mailboxOf(key string) *mailbox {
	box := r.mail.of[key]
	if box != nil {
		return box
	}
	box = &mailbox{}
	if len(r.mail.of) < maxMailboxes {
		r.mail.of[key] = box
	} else {
		r.log.Warn("too many mailboxes: a component gets only the replay window", "component", key, "most", maxMailboxes)
	}
	return box
}

// leaveMailbox records that a disconnecting component misses the events from the time from on. It
// must be called before the subscriptions are removed. The caller holds r.mu.
func (r *Router) leaveMailbox(c *conn, from, now int64) {
	box := r.mail.of[c.key]
	if box == nil {
		return
	}
	if c.subscriptions == 0 && now <= box.until {
		from = box.from
	}
	box.addresses = box.wanted(r.table.Snapshot(), now)
	box.conn = nil
	box.from = from
	box.until = now + box.stays
}

// oldest returns the time of the oldest event that the component may need, or 0 if there is none.
func (b *mailbox) oldest(now int64) (at int64) {
	if now <= b.until {
		at = b.from
	}
	if c := b.conn; c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		at = earlier(at, earlier(c.out.unread.oldest(), c.missed))
	}
	return at
}

// wanted returns the addresses whose events the component needs.
func (b *mailbox) wanted(s *routetable.Snapshot, now int64) map[string]bool {
	all := map[string]bool{}
	if now <= b.until {
		maps.Copy(all, b.addresses)
	}
	if b.conn != nil {
		for _, route := range s.OfOrigin(b.conn.origin) {
			address, _ := pattern.LiteralOf(route.Pattern)
			all[address] = true
		}
	}
	return all
}

// awaits reports whether an absent component needs the events of an address.
func (m *mailboxes) awaits(address string) bool {
	for _, box := range m.of {
		if box.conn == nil && box.addresses[address] {
			return true
		}
	}
	return false
}

// saveMail copies what the mailboxes need of a chunk that leaves the ring. The caller holds r.mu.
func (r *Router) saveMail(c *chunk) {
	from := r.neededOf(c)
	for at := 0; len(from) > 0 && at < c.used; {
		e := entryAt(c.data[at:])
		at += headBytes + len(e.body)
		if oldest := from[e.kind]; oldest == 0 || e.at < oldest {
			continue
		}
		source := r.ring.kinds[e.kind]
		origin := r.origins[e.origin]
		k := r.mail.kindOf(source.typ, source.response)
		r.mail.lastSeq[origin] = max(r.mail.lastSeq[origin], e.seq)
		r.mail.ring.add(k, e.at, e.origin, e.seq, e.isDurable, len(e.body), func(b []byte) []byte { return append(b, e.body...) })
	}
}

// kindOf returns a kind of the mail ring, and creates it if necessary.
func (m *mailboxes) kindOf(typ string, response bool) *kind {
	k := m.kinds[addressOf(typ, response)]
	if k == nil {
		k = newKind(typ, response)
		m.kinds[k.address] = k
	}
	return k
}

// neededOf returns the earliest time from which any mailbox needs a chunk's events, keyed by kind
// id.
func (r *Router) neededOf(c *chunk) map[uint32]int64 {
	from := map[uint32]int64{}
	now := r.now()
	s := r.table.Snapshot()
	for _, box := range r.mail.of {
		oldest := box.oldest(now)
		if oldest == 0 || oldest > c.newest {
			continue
		}
		wanted := box.wanted(s, now)
		for _, run := range c.runs {
			k := run.kind
			leadsTo := func(address string) bool { return alwaysLeadsTo(s, k.address, address) }
			_, isLeading := r.leading[k]
			if wanted[k.address] || (isLeading && slices.ContainsFunc(slices.Collect(maps.Keys(wanted)), leadsTo)) {
				from[k.id] = earlier(from[k.id], oldest)
			}
		}
	}
	return from
}

// replaysFor returns the replay for a subscription: first from the mailbox, then from the ring. The
// caller holds r.mu.
func (r *Router) replaysFor(c *conn, a asked) []view {
	if r.mail.of[c.key] == nil || a.from == 0 {
		return []view{r.replayOf(a.typ, a.response, a.from)}
	}
	var mail view
	address := addressOf(a.typ, a.response)
	s := r.table.Snapshot()
	for _, k := range r.mail.kinds {
		if k.address == address || alwaysLeadsTo(s, k.address, address) {
			mail = mail.merge(r.mail.ring.view(k, a.from, r.now()))
		}
	}
	mail.origins = r.origins
	mail.isMail = true
	// The ring's oldest chunk may be partly older than the window, and has not been copied to the
	// mailboxes yet. The second replay therefore ignores the window.
	return []view{mail, r.replayAt(a.typ, a.response, a.from, 0)}
}

// sweepMail drops the mailboxes that have expired, and the events that no mailbox needs. The caller
// holds r.mu.
func (r *Router) sweepMail(now int64) {
	m := &r.mail
	needed := now
	for key, box := range m.of {
		if box.conn == nil && now > box.until {
			delete(m.of, key)
			r.scheduleDemands()
		}
		needed = earlier(needed, box.oldest(now))
	}
	m.ring.evict(max(now, needed+m.ring.window))
	if m.ring.dropped > m.logged {
		r.log.Warn("the oldest events in mailboxes were dropped because memory is low", "events", m.ring.dropped-m.logged)
		m.logged = m.ring.dropped
	}
}
