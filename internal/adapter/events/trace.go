package events

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// maxTraced bounds the routes, and the copies, that one record lists.
const maxTraced = 1000

// asSender returns the connection as traces show it. c may be nil.
func (c *conn) asSender() dataplane.Sender {
	if c == nil {
		return dataplane.Sender{Name: "events"}
	}
	return dataplane.Sender{Name: c.origin, User: c.account.Name, Remote: c.remote}
}

// trace adds an event's record to the traces that select it. It is used for events that the node
// does not route, because the node traces the others itself. A copy is accepted once it is in the
// component's send queue. The caller holds r.mu, and has queued the event.
func (r *Router) trace(k *kind, p *plan, e *event, at int64, linked bool) {
	traces := r.core.Traces().Select(k.address)
	if traces == nil {
		return
	}
	sender := e.sender
	from := sender.asSender()
	m := &admin.TracedMessage{
		Time: time.Unix(0, at).UTC(), Sender: from.Name, User: from.User, Remote: from.Remote, Address: strings.ToValidUTF8(k.address, "?"),
		Routes: []admin.TracedRoute{}, Copies: []admin.TracedCopy{}, Outcome: "accepted",
	}
	var id string
	if json.Unmarshal(e.id, &id) == nil {
		m.ID = admin.TracedID(id)
	}
	for _, route := range p.routes[:min(len(p.routes), maxTraced)] {
		m.Routes = append(m.Routes, admin.TracedRoute{Pattern: route.Pattern, Address: routetable.MaskUserinfo(route.Address)})
	}
	m.Omitted = len(p.routes) - len(m.Routes)
	add := func(c *conn) {
		if len(m.Copies) == maxTraced {
			m.Omitted++
			return
		}
		traced := admin.TracedCopy{Hop: c.address, Outcome: "accepted"}
		c.mu.Lock()
		if c.over {
			traced.Outcome = "released"
			traced.Error = "its connection is closing"
		}
		c.mu.Unlock()
		m.Copies = append(m.Copies, traced)
	}
	for _, c := range p.to {
		add(c)
	}
	for _, c := range p.links {
		if linked && c != sender {
			add(c)
		}
	}
	for _, t := range traces {
		t.Add(m)
	}
}
