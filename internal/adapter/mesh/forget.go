package mesh

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	"github.com/fingerpost/fingerpost/internal/admin"
)

// A handover has no time limit. If its taker is gone for good, an operator has this router forget it.

// Awaited lists the takers that are unreachable, or that have no route for a publish that waits, by name.
func (m *Mesh) Awaited() (list []admin.AwaitedRouter) {
	x := &m.takers
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, t := range x.all {
		if waiting := len(t.stranded()); !t.isReachable() || waiting > 0 {
			list = append(list, admin.AwaitedRouter{Name: t.label, Class: "rembus-router", Hop: hopOf(t.via), Waiting: waiting, IsRefusing: t.isReachable()})
		}
	}
	slices.SortFunc(list, func(a, b admin.AwaitedRouter) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// Forget implements admin.Awaiter.
func (m *Mesh) Forget(name string) (discarded int, err error) {
	if discarded, err = m.takers.discardStranded(name); err != nil {
		return 0, err
	}
	m.opts.Log.Warn("an operator has ended the wait for a router of the mesh: its publishes are discarded", "router", name, "publishes", discarded)
	return discarded, m.takers.save()
}

// discardStranded ends the handovers that a taker has no route for, and forgets the topics that it does not take now.
func (x *takers) discardStranded(name string) (int, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t := cmp.Or( // A router that has lost its state directory has two entries.
		x.find(func(t *taker) bool { return t.label == name && !t.isReachable() }),
		x.find(func(t *taker) bool { return t.label == name }))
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
		t.end(id, inDoubt)
	}
	t.former, x.isUnsaved = topicSet{}, true
	return len(stranded), nil
}

// stranded returns the handovers that wait for the taker to return, or to take their topic again.
func (t *taker) stranded() (ids []wire.ID) {
	for id, h := range t.byID {
		if t.lacksRoute(h.topic) {
			ids = append(ids, id)
		}
	}
	return ids
}
