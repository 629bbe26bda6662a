package events

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// maxShareable bounds the types that may cross to other routers.
const maxShareable = 10_000

// handleTypes declares the listed types shareable, so that they may cross to other routers. It
// accepts either all of them or none.
func (c *conn) handleTypes() {
	f := &c.frame
	var values []json.RawMessage
	if json.Unmarshal(f.shareable, &values) != nil {
		c.refuse(&c.dirty, f.ref, "bad_request", "shareable: expected a list of types")
		return
	}
	types := make([]string, 0, len(values))
	for _, value := range values {
		t, err := typeOf(value)
		if err != nil {
			c.refuse(&c.dirty, f.ref, "bad_request", "shareable: "+err.Error())
			return
		}
		if !allowed(c.account.Shareable, addressOf(string(t), false)) {
			c.refuse(&c.dirty, f.ref, "not_shareable", "not allowed to be shareable: "+string(t))
			return
		}
		types = append(types, string(t))
	}
	if !c.router.share(types) {
		c.refuse(&c.dirty, f.ref, "bad_request", "there are too many shareable types")
		return
	}
	c.router.tellMembersShareable(types, &c.dirty)
	c.answer(&c.dirty, "ok", f.ref)
}

// share notes types that may cross to other routers.
func (r *Router) share(types []string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	fresh := 0
	for _, t := range types {
		if !r.shareable[t] {
			fresh++
		}
	}
	if len(r.shareable)+fresh > maxShareable {
		r.forgetShareable(types)
		fresh = 0
		for _, t := range types {
			if !r.shareable[t] {
				fresh++
			}
		}
	}
	if len(r.shareable)+fresh > maxShareable {
		return false
	}
	for _, t := range types {
		r.shareable[t] = true
	}
	r.scheduleDemands()
	return true
}

// forgetShareable frees capacity by dropping the shareable types that no route names. It keeps the
// types listed in but. A dropped type may cross again once it is declared again. The caller holds
// r.mu.
func (r *Router) forgetShareable(but []string) {
	keep := map[string]bool{}
	for _, t := range but {
		keep[t] = true
	}
	s := r.table.Snapshot()
	named := func(t string, response bool) bool {
		r.groups = s.LookupInto(r.groups[:0], addressOf(t, response), nil)
		return pick.Conditional(s, addressOf(t, response)) || slices.ContainsFunc(r.groups, func(g routetable.Group) bool {
			return slices.ContainsFunc(g.Matches, func(m routetable.Match) bool { return m.Hop == nil || m.Hop.Scheme != "replay" })
		})
	}
	maps.DeleteFunc(r.shareable, func(t string, _ bool) bool { return !keep[t] && !named(t, false) && !named(t, true) })
}

// crosses reports whether an event may arrive by a link. Its type must be shareable here, or
// demanded by a router behind another link. The caller holds r.mu.
func (r *Router) crosses(from *conn, e *event) bool {
	if from.isMember() || r.shareable[string(e.typ)] {
		return true
	}
	if k := r.kinds[direction(e.response)][string(e.typ)]; k != nil {
		return slices.ContainsFunc(r.planOf(k, e).links, func(c *conn) bool { return c != from && !c.isMember() })
	}
	r.groups = r.table.Snapshot().LookupInto(r.groups[:0], addressOf(string(e.typ), e.response), nil)
	for i := range r.groups {
		for j := range r.groups[i].Matches {
			if h := r.groups[i].Matches[j].Hop; isLink(h) && h.Name != from.key && r.isOutside(h.Name) {
				return true
			}
		}
	}
	return false
}

// isOutside reports whether the link with this key leaves the cluster. It is true for an unknown
// key.
func (r *Router) isOutside(key string) bool {
	c := r.conns[key]
	return c == nil || !c.isMember()
}

// subscriptions returns the types that a component's own routes subscribe to.
func subscriptions(s *routetable.Snapshot, key string) (requests, responses []string) {
	requests = []string{}
	responses = []string{}
	for _, row := range s.OfOrigin("event:" + key) {
		name, ok := pattern.LiteralOf(row.Pattern)
		if t, isRequest := strings.CutPrefix(name, "event:req/"); ok && isRequest {
			requests = append(requests, t)
		} else if t, isResponse := strings.CutPrefix(name, "event:res/"); ok && isResponse {
			responses = append(responses, t)
		}
	}
	slices.Sort(requests)
	slices.Sort(responses)
	return requests, responses
}
