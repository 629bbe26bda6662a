package events

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// A handover has no time limit. If its taker is gone for good, an operator has this router forget it.

// Awaited lists the takers that are unreachable, or that no longer take the type of a stored event, by name.
func (r *Router) Awaited() (list []admin.AwaitedRouter) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.takers {
		if waiting := len(t.stranded()); t.offer == nil || waiting > 0 {
			list = append(list, admin.AwaitedRouter{Name: t.Key, Class: "event-router", Hop: t.Hop, Waiting: waiting, IsRefusing: t.offer != nil})
		}
	}
	slices.SortFunc(list, func(a, b admin.AwaitedRouter) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// Forget implements admin.Awaiter.
func (r *Router) Forget(name string) (discarded int, err error) {
	if discarded, err = r.discardStranded(name); err != nil {
		return 0, err
	}
	r.log.Warn("an operator has ended the wait for a linked router: its events are discarded", "router", name, "events", discarded)
	return discarded, r.saveTakers()
}

// discardStranded ends the handovers that a taker cannot take, and removes the taker if it is unreachable.
func (r *Router) discardStranded(name string) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.IndexFunc(r.takers, func(t *taker) bool { return t.Key == name })
	if i < 0 {
		return 0, admin.ErrNotAwaited
	}
	t := r.takers[i]
	stranded := t.stranded()
	if t.offer == nil {
		r.takers, r.takersChanged = slices.Delete(r.takers, i, i+1), true
	} else if len(stranded) == 0 {
		return 0, admin.ErrReachable
	}
	for _, h := range stranded {
		t.end(h, notConfirmed)
	}
	return len(stranded), nil
}

// stranded returns the handovers that wait for the taker to return, or to take their type again.
func (t *taker) stranded() (list []*handover) {
	for _, h := range t.queue {
		if !h.hasEnded() && (t.offer == nil || !t.takes(h.address)) {
			list = append(list, h)
		}
	}
	return list
}
