package forwarder

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A member learns of this router's receivers by attaching to the source $receivers. It gets all
// interests first, and then their changes. It gives one credit at a time, so the changes that happen
// while it applies one announcement collect into the next.

// receiversAddress is the source of announcements. Only members may attach to it.
const receiversAddress = "$receivers"

// announcement is the body of one message, as JSON.
type announcement struct {
	Added    []announced `json:"added,omitempty"`
	Removed  []uint64    `json:"removed,omitempty"`
	Credit   []uint64    `json:"credit,omitempty"`   // competing consumers of which one has credit
	NoCredit []uint64    `json:"noCredit,omitempty"` // those of which none has
	More     bool        `json:"more,omitempty"`     // further changes did not fit
}

// announced is a new interest.
type announced struct {
	ID uint64 `json:"id"`
	interest
}

// announcementBytes is roughly the size at which an announcement is full, and entryBytes what an
// interest takes besides its texts.
const (
	announcementBytes = 256 << 10
	entryBytes        = 32
)

func (a *announcement) encode() []byte {
	data, _ := json.Marshal(a) // Its types cannot fail.
	payload, _ := wire.AppendValue(nil, wire.Described{Descriptor: uint64(wire.CodeData), Value: data})
	return payload
}

func decodeAnnouncement(payload []byte) (*announcement, error) {
	data, ok := wire.OneData(payload)
	if !ok {
		return nil, errors.New("the body is not one data section")
	}
	a := &announcement{}
	return a, json.Unmarshal(data, a)
}

// announcer is the link on which one member gets announcements.
type announcer struct {
	c    *conn
	l    *engine.Link
	wake chan struct{}

	// pending holds the interests that have changed, and whether the member has yet to hear of each.
	// localInterests.mu guards it.
	pending map[*localInterest]bool

	// The goroutine of run owns these.
	unsent   []byte // an announcement that waits for the link
	upToDate bool   // the latest announcement had all changes; until then, even an empty one is sent
}

// handleAnnouncerAttach answers a member that asks for this router's receivers. The caller holds the lock.
func (c *conn) handleAnnouncerAttach(l *engine.Link) *engine.LinkError {
	a := &announcer{c: c, l: l, wake: make(chan struct{}, 1), pending: map[*localInterest]bool{}}
	if !c.n.start(a.run) {
		return &engine.LinkError{Condition: wire.CondDetachForced, Text: "this router is shutting down"}
	}
	l.Context = a
	c.noteMeeting()
	l.Accept(&wire.Source{Address: receiversAddress, HasAddress: true}, l.Remote().Target, 0, engine.AttachOptions{})
	return nil
}

// run sends announcements until the link is gone.
func (a *announcer) run() {
	n := a.c.n
	x := &n.cluster.local
	x.subscribe(a)
	defer x.unsubscribe(a)
	for a.send() {
		select {
		case <-a.wake:
		case <-n.ctx.Done():
			return
		}
	}
}

// send sends the next announcement if there is one and the link has credit. It returns false if the
// link is gone.
func (a *announcer) send() (attached bool) {
	var ready bool
	a.c.c.Do(func() { attached, ready = !a.l.Gone(), a.l.Credit() > 0 })
	if !attached || !ready {
		return attached
	}
	if a.unsent == nil {
		next := a.c.n.cluster.local.next(a)
		if len(next.Added)+len(next.Removed)+len(next.Credit)+len(next.NoCredit) == 0 && a.upToDate {
			return true
		}
		a.unsent, a.upToDate = next.encode(), !next.More
	}
	a.c.c.Do(func() {
		if !a.l.Gone() && a.l.Send(&engine.OutDelivery{}, true, 0, nil, a.unsent) != engine.Refused {
			a.unsent = nil
		}
	})
	return true
}

func (x *localInterests) subscribe(a *announcer) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.announcers[a] = struct{}{}
	for _, in := range x.byID {
		if !in.retracted {
			a.pending[in] = true
		}
	}
}

func (x *localInterests) unsubscribe(a *announcer) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.announcers, a)
}

// announce notes a change of an interest for every member. An interest that ends before a member has
// heard of it leaves nothing. The caller holds x.mu.
func (x *localInterests) announce(in *localInterest, isNew bool) {
	for a := range x.announcers {
		if unheard := isNew || a.pending[in]; unheard && in.retracted {
			delete(a.pending, in)
		} else {
			a.pending[in] = unheard
			signal(a.wake)
		}
	}
}

// next takes the pending changes of a member, the oldest interests first, until the announcement is full.
func (x *localInterests) next(a *announcer) *announcement {
	x.mu.Lock()
	defer x.mu.Unlock()
	out, size := &announcement{}, 0
	for _, in := range slices.SortedFunc(maps.Keys(a.pending), func(a, b *localInterest) int { return cmp.Compare(a.id, b.id) }) {
		if size >= announcementBytes {
			out.More = true
			return out
		}
		if size += entryBytes; a.pending[in] {
			out.Added = append(out.Added, announced{in.id, in.interest})
			size += len(in.Pattern) + len(in.Selector)
		}
		switch {
		case in.retracted:
			out.Removed = append(out.Removed, in.id)
		case in.hasCredit:
			out.Credit = append(out.Credit, in.id)
		case !a.pending[in]:
			out.NoCredit = append(out.NoCredit, in.id)
		}
		delete(a.pending, in)
	}
	if len(out.Added)+len(out.Removed) > 64 { // A map does not shrink, and each later call would walk all of it.
		a.pending = map[*localInterest]bool{}
	}
	return out
}
