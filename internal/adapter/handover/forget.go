package handover

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// A stored message never expires. If its taker is gone for good, an operator must forget the taker.

// Awaited lists the takers that are unreachable or have no route for a queued message, sorted by
// name.
func (x *Takers) Awaited() (list []admin.AwaitedRouter) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, t := range x.all {
		if waiting := len(t.stranded()); !t.isReachable() || waiting > 0 {
			hop := x.options.ShownHop(Record{Identity: t.Identity, Hop: t.hop})
			list = append(list, admin.AwaitedRouter{
				Name:       t.Label,
				Class:      x.options.Class,
				Hop:        hop,
				Waiting:    waiting,
				IsRefusing: t.isReachable(),
			})
		}
	}
	slices.SortFunc(list, func(a, b admin.AwaitedRouter) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// Forget implements admin.Awaiter.
func (x *Takers) Forget(label string) (discarded int, err error) {
	discarded, err = x.discardStranded(label)
	if err != nil {
		return 0, err
	}
	x.options.Log.Warn("an operator has ended the wait for a router: its "+x.options.Noun+" are discarded", "router", label, x.options.Noun, discarded)
	return discarded, x.Save()
}

// discardStranded discards the messages that a taker has no route for, and forgets the names that
// it no longer offers.
func (x *Takers) discardStranded(label string) (int, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t := cmp.Or( // A router that has lost its state directory has two entries.
		x.find(func(t *taker) bool { return t.Label == label && !t.isReachable() }),
		x.find(func(t *taker) bool { return t.Label == label }))
	if t == nil {
		return 0, admin.ErrNotAwaited
	}
	stranded := t.stranded()
	if !t.isReachable() {
		x.all = slices.DeleteFunc(x.all, func(o *taker) bool { return o == t })
	} else if len(stranded) == 0 {
		return 0, admin.ErrReachable
	}
	for _, id := range stranded {
		t.end(id, inDoubt())
	}
	t.former = x.newSet()
	x.isUnsaved = true
	return len(stranded), nil
}

// stranded returns the ids of the messages that wait for the taker to become reachable, or to offer
// their name again.
func (t *taker) stranded() (ids []string) {
	for id, h := range t.byID {
		if !t.hasRoute(h.Name) {
			ids = append(ids, id)
		}
	}
	return ids
}
