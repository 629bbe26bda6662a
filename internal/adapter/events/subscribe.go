package events

import (
	"errors"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// A component that subscribes with a time in the past must get the older events and then the newer
// ones, with no gap and no duplicate. So the route is added, and the answer and the replay are queued,
// under the sequencer's lock. An event is then either in the replay or comes after it.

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
	c.answer(d, "unsubscribed", ref)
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
