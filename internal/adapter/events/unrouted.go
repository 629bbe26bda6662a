package events

import (
	"container/list"
	"slices"
	"strings"
	"time"
)

// An event without a subscriber counts as dropped, although a replay may still find it, and its sender
// is not told. Operators see such types in a tally.
//
// A type that never had a route is NOT WIRED, and one whose last route was removed is HANDLER GONE.
// Either leaves the tally when it gets a subscriber.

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

	last  int64
	place *list.Element // in tally.byAge
}

// maxUnrouted limits the tally. The type with the oldest last drop is evicted first, but not within
// leastListed of that drop. Otherwise more types than fit would cost a log line for each event.
const (
	maxUnrouted = 1000
	leastListed = time.Second
)

// tally counts events that had no subscriber, by address.
type tally struct {
	of         map[string]*Unrouted
	byAge      list.List // holds the same entries, the oldest last drop first
	generation uint64    // the table generation at which no listed address had a route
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
		r.unrouted.byAge.MoveToBack(u.place)
		return
	}
	if !r.unrouted.makeSpace(at) {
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

// makeSpace reports whether the tally can take another type at a time, and evicts one if it must.
func (t *tally) makeSpace(at int64) bool {
	if len(t.of) < maxUnrouted {
		return true
	}
	oldest := t.byAge.Front().Value.(*Unrouted)
	if time.Duration(at-oldest.last) < leastListed {
		return false
	}
	t.remove(oldest.Address)
	return true
}

func (t *tally) add(address string, u *Unrouted) {
	if t.of == nil {
		t.of = map[string]*Unrouted{}
	}
	t.of[address] = u
	u.place = t.byAge.PushBack(u)
}

func (t *tally) remove(address string) {
	if u := t.of[address]; u != nil {
		t.byAge.Remove(u.place)
		delete(t.of, address)
	}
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
			r.unrouted.remove(address)
		}
	}
}

func (t *tally) clear(typ string, response bool) { t.remove(addressOf(typ, response)) }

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
