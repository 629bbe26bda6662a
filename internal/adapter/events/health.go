package events

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The health of a component.
const (
	healthOK      = "OK"
	healthWarning = "WARNING"
	healthError   = "ERROR"
)

// Limits on the records of components.
const (
	maxRecords    = 1000
	maxExceptions = 20
	maxKeptBytes  = 16 << 10 // the limit for each exception, and for the vitals
)

// record holds what is known about a component. It outlives the connection. Router.mu guards it.
type record struct {
	name         string
	conn         *conn // nil while it is disconnected
	since        int64 // when it last connected or disconnected
	replied      int64 // when it last answered a health check; 0 if never on this connection
	status       string
	exceptions   []json.RawMessage // the most recent exceptions
	raised       uint64            // the total number of exceptions
	vitals       json.RawMessage
	loggedHealth string // the health that was logged last
	unstartable  bool   // the restart command is missing or has failed
}

// recordOf returns the record of a component that is connecting. The caller holds r.mu.
func (r *Router) recordOf(c *conn) *record {
	rec := r.records[c.key]
	if rec == nil {
		r.makeRoom()
		rec = &record{name: c.name, loggedHealth: healthWarning}
		r.records[c.key] = rec
	}
	rec.conn = c
	rec.since = r.now()
	rec.replied = 0
	rec.status = ""
	rec.unstartable = false
	return rec
}

// makeRoom forgets the component that has been disconnected longest, if there are too many records.
func (r *Router) makeRoom() {
	if len(r.records) < maxRecords {
		return
	}
	oldest := ""
	for key, rec := range r.records {
		if rec.conn == nil && (oldest == "" || rec.since < r.records[oldest].since) {
			oldest = key
		}
	}
	delete(r.records, oldest)
}

// replied handles the answer to a health check.
func (r *Router) replied(c *conn, f *frame) {
	status := word(f.status)
	if status != healthOK && status != healthWarning && status != healthError {
		c.refuse(&c.dirty, f.ref, "bad_request", `status: expected "OK", "WARNING" or "ERROR"`)
		return
	}
	c.confirm(f.check)
	var raised []json.RawMessage
	if !isNull(f.exceptions) && json.Unmarshal(f.exceptions, &raised) != nil {
		c.refuse(&c.dirty, f.ref, "bad_request", "exceptions: expected a list")
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	rec := c.record
	rec.status = status
	rec.replied = r.now()
	rec.raised += uint64(len(raised))
	for _, x := range raised {
		if len(x) <= maxKeptBytes {
			rec.exceptions = append(rec.exceptions, x)
		}
	}
	rec.exceptions = slices.Clone(rec.exceptions[max(0, len(rec.exceptions)-maxExceptions):])
	rec.vitals = nil
	if len(f.vitals) <= maxKeptBytes && !isNull(f.vitals) {
		rec.vitals = slices.Clone(f.vitals)
	}
	r.logHealthChange(rec, rec.replied)
}

// confirm handles the answer to a health check. It moves the restart point past the events that
// were queued before that check.
func (c *conn) confirm(check []byte) {
	number, err := strconv.ParseUint(word(check), 10, 64)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && number <= c.checked {
		c.out.unread.confirm(number)
	}
}

// health returns a component's health. The caller holds r.mu.
func (r *Router) health(rec *record, now int64) string {
	if rec.conn == nil {
		if rec.unstartable {
			return healthError
		}
		return healthWarning
	}
	silent := now - max(rec.replied, rec.since)
	limit := int64(r.options.HealthLimit+1) * int64(r.options.HealthEvery)
	switch {
	case silent >= limit || rec.status == healthError:
		return healthError
	case silent >= limit/2, rec.status != healthOK, rec.conn.isSlow():
		return healthWarning
	}
	return healthOK
}

func (c *conn) isSlow() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.slow
}

// logHealthChange logs a component whose health has changed. The caller holds r.mu.
func (r *Router) logHealthChange(rec *record, now int64) {
	was, is := rec.loggedHealth, r.health(rec, now)
	if was == is {
		return
	}
	rec.loggedHealth = is
	log := r.log.Info
	if is != healthOK {
		log = r.log.Warn
	}
	log("component health changed", "component", rec.name, "was", was, "is", is)
}

// checkHealth sends a health check to every component. The write also detects dead connections.
func (r *Router) checkHealth(n uint64) {
	var d dirty
	r.mu.Lock()
	conns := r.list()
	for _, c := range conns {
		r.tellMailbox(c.key, &d)
	}
	r.mu.Unlock()
	id := strconv.FormatUint(n, 10)
	for _, c := range conns {
		if c.link != nil {
			continue
		}
		c.say(&d, func(b []byte) []byte {
			c.checked = n
			// This runs under the same hold of c.mu, so that no event is queued in between.
			c.out.unread.ask(n)
			return append(append(append(b, `{"op":"health_check","check":"`...), id...), `"}`...)
		})
		c.mu.Lock()
		c.out.idle()
		c.mu.Unlock()
	}
	d.flush()
}

// Component describes a component to an operator.
type Component struct {
	Name       string            `json:"name"`
	Connected  bool              `json:"connected"`
	Remote     string            `json:"remote,omitempty"`
	Health     string            `json:"health"`
	LastReply  string            `json:"lastReply,omitempty"`
	Raised     uint64            `json:"exceptionCount"`
	Exceptions []json.RawMessage `json:"exceptions"`
	Vitals     json.RawMessage   `json:"vitals,omitempty"`
	Requests   []string          `json:"requests"`
	Responses  []string          `json:"responses"`
	Outbound   Outbound          `json:"outbound"`
}

// Outbound describes a connection's send queue.
type Outbound struct {
	Depth          int      `json:"depth"`
	Bytes          int      `json:"bytes"`
	Slow           bool     `json:"slow"`
	Failed         bool     `json:"failed"`
	StalledSeconds *float64 `json:"stalledSeconds"` // nil below Options.Stall
	Sent           uint64   `json:"sent"`
}

// Components returns all known components, sorted by name.
func (r *Router) Components() []Component {
	all := r.Statuses()
	s := r.table.Snapshot()
	for i := range all { // without the lock, since there may be 100,000 types
		all[i].Requests, all[i].Responses = subscriptions(s, keyOf(all[i].Name))
	}
	return all
}

// Statuses is like Components, but omits the subscriptions.
func (r *Router) Statuses() []Component {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make([]Component, 0, len(r.records))
	now := r.now()
	for _, rec := range r.records {
		x := Component{
			Name: rec.name, Connected: rec.conn != nil, Health: r.health(rec, now), Raised: rec.raised,
			Exceptions: append([]json.RawMessage{}, rec.exceptions...), Vitals: rec.vitals,
			Outbound: Outbound{Failed: rec.conn == nil},
		}
		if rec.replied != 0 {
			x.LastReply = strings.Trim(string(appendTime(nil, rec.replied)), `"`)
		}
		if c := rec.conn; c != nil {
			x.Remote = c.remote
			x.Outbound = c.outbound()
		}
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b Component) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func (c *conn) outbound() Outbound {
	c.mu.Lock()
	defer c.mu.Unlock()
	o := Outbound{Depth: c.out.depth, Bytes: c.out.bytes, Slow: c.slow, Failed: c.over, Sent: c.out.sent}
	if s := c.out.stalled(time.Now()); s >= c.router.options.Stall {
		seconds := s.Seconds()
		o.StalledSeconds = &seconds
	}
	return o
}
