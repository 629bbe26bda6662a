package forwarder

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message that a trace selects gets a record on arrival. The record is filled in as the message is
// routed and answered, and goes to the traces when the last copy has ended. Other messages pay for
// one atomic load, and for tests of Message.traced. The caller of each function here holds the lock of
// the message's connection.

// messageTrace is the record of a traced message, and the traces that get it.
type messageTrace struct {
	admin.TracedMessage
	traces []*admin.Trace
	byName []nameTrace

	// The attempts of a durable message (outboxdurable.go) share the record, and give it its outcome.
	isDurable bool
	others    int // the deliveries that have not ended, minus one
}

func (x *messageTrace) addAttempt() {
	x.isDurable = true
	x.PreSettled = false
	x.others++
}

// maxTraced bounds the routes, and the copies, that one record lists.
const maxTraced = 1000

// beginTrace gives a message a record if a trace selects it, by its own address or its link's target.
func (l *inboundLink) beginTrace(d *delivery) {
	if d.traced || !l.rules().isTraffic {
		return
	}
	d.readMarks()
	if d.annotated {
		l.readGivenName(d)
	}
	addresses := make([]string, 0, 3)
	if own, ok := d.lookupName(); ok {
		addresses = append(addresses, view(own))
		if name, ok := routetable.URLName(view(own)); ok {
			addresses = append(addresses, name)
		}
	}
	if l.hasTarget || len(addresses) == 0 {
		addresses = append(addresses, l.target)
	}
	d.startRecord(addresses)
}

// startRecord gives a message a record if a trace selects one of its addresses, or a name behind them.
func (d *delivery) startRecord(addresses []string) {
	traces := d.conn.node.traces.Select(addresses...)
	var byName []nameTrace
	if len(traces) < d.conn.node.traces.Len() {
		byName = d.tracesByName(addresses)
	}
	if traces == nil && byName == nil {
		return
	}
	x := &messageTrace{traces: traces, byName: byName}
	if !d.isOpaque() {
		x.ID = admin.TracedIDOf(d.Payload)
	}
	x.Time = wallTime(d.receivedAt).UTC()
	x.PreSettled = d.Settled
	x.Address = peerText(masked(addresses[0]))
	x.Routes = []admin.TracedRoute{}
	if to, ok := d.To(); ok {
		x.To = peerText(masked(view(to)))
	}
	x.Sender = peerText(d.senderName())
	x.User = peerText(d.conn.caller.User)
	x.Remote = d.conn.caller.Remote
	d.traced = true
	d.ensureExtras().trace = x
}

// joinTrace adds the attempt of a durable message to the record of that message.
func (d *delivery) joinTrace(x *messageTrace) {
	d.traced = true
	d.extra.trace = x
	x.addAttempt()
}

// setSender names the client of an adapter that has sent the message.
func (x *messageTrace) setSender(name, user, remote string) {
	x.Sender = peerText(name)
	x.User = peerText(user)
	x.Remote = remote
}

// noteHeld records that the message has failed for now, and is kept for another attempt.
func (x *messageTrace) noteHeld() { x.Outcome = "held" }

func (d *delivery) senderName() string {
	switch c, l := d.conn, d.link; {
	case d.extras().letter.isLetter:
		return "dead letter"
	case l.source() != nil:
		return "source " + l.source().config.Name
	case l.kind == inletLink:
		return cmp.Or(c.account.Name, "adapter")
	default:
		return c.transport.Engine.Remote().ContainerID
	}
}

// traceRoutes records the routes of a traced message's plan. They are read now, since a receiver's
// route may be gone by the time of the outcome.
func (d *delivery) traceRoutes(p *plan) {
	x := d.extra.trace
	table := d.conn.node.table.Snapshot()
	if p.isFound() {
		x.Address = peerText(masked(p.addressOf(&d.Message)))
	}
	x.Routes = x.Routes[:0]
	x.Omitted = 0
	add := func(routes []*routeCount) {
		for _, counted := range routes {
			if len(x.Routes) == maxTraced {
				x.Omitted++
			} else if r := table.Row(counted.id); r != nil {
				x.Routes = append(x.Routes, admin.TracedRoute{
					Pattern: peerText(r.Pattern),
					Address: peerText(routetable.MaskUserinfo(r.Address)),
				})
			}
		}
	}
	add(p.lookup.routes)
	for _, t := range p.targets {
		if t.lookup != nil {
			add(t.lookup.routes)
		}
	}
}

// traceOutcome records what the sender of a traced message is told.
func (d *delivery) traceOutcome(o Outcome) {
	x := d.extra.trace
	if x.isDurable && (!d.extra.durable.isAttempt() || (x.Outcome != "" && o.Kind == wire.Accepted)) {
		return
	}
	x.Outcome = o.Kind.String()
	x.Error = peerText(errorText(o))
	x.Millis = d.millisUntil(now())
	switch {
	case o.Kind == wire.Accepted:
	case d.Settled:
		x.Outcome = "dropped"
	case d.link.source() != nil && !d.senderWaits() && !d.extra.letter.isLetter:
		x.noteHeld()
	}
}

func (d *delivery) millisUntil(at int64) float64 { return float64((at-d.receivedAt)/1e3) / 1e3 }

// endTrace completes the record of a traced message whose copies have all ended, and hands it over.
func (d *delivery) endTrace() {
	x := d.extra.trace
	x.DeadLetter = cmp.Or(x.DeadLetter, d.extra.letter.sent.traced())
	if x.To == x.Address {
		x.To = ""
	}
	listed := min(len(d.copies), maxTraced-len(x.Copies))
	x.Omitted += len(d.copies) - listed
	x.Copies = append(make([]admin.TracedCopy, 0, len(x.Copies)+listed), x.Copies...)
	for i := range listed {
		x.Copies = append(x.Copies, d.copies[i].traced())
	}
	x.others--
	if x.others >= 0 {
		return
	}
	for _, t := range x.traces {
		t.Add(&x.TracedMessage)
	}
	for _, t := range x.byName {
		if !slices.Contains(x.traces, t.trace) && t.offer(&x.TracedMessage) {
			x.traces = append(x.traces, t.trace)
		}
	}
	x.byName = nil
	x.traces = nil // A record that waits must not keep other traces in memory.
}

func (c *Copy) traced() admin.TracedCopy {
	x := c.extras()
	why := c.cause
	o := c.outcome
	if x.deadLetter != nil {
		why = x.deadLetter.cause
		o = x.deadLetter.original
	}
	return admin.TracedCopy{
		Hop: peerText(masked(c.Hop().Text)), Outcome: o.Kind.String(), Error: peerText(cmp.Or(errorText(o), why.Rule().Text)),
		Millis: c.delivery.millisUntil(x.endedAt), Optional: !c.counts(), Retries: int(x.releases + x.attempts), DeadLetter: x.deadLetter.traced(),
	}
}

// traced returns the letter as a trace shows it. x may be nil.
func (x *deadLetter) traced() *admin.TracedDeadLetter {
	if x == nil {
		return nil
	}
	return &admin.TracedDeadLetter{Name: x.name, Reason: x.cause.Rule().Letter.String(), Accepted: x.accepted}
}

// nameTrace is a trace that matches a name to which a message's routes may lead. The name is read
// from the table, because a plan may serve many names. A group may pick another route, so the
// message's copies decide whether the trace gets the record.
type nameTrace struct {
	trace *admin.Trace
	name  string
	hops  []string // the hops behind the name, as a record lists them
}

// tracesByName returns the traces that match no address of a message, but a name behind them.
func (d *delivery) tracesByName(addresses []string) []nameTrace {
	x := d.conn.inquire(d.conn.node.table.Snapshot(), &d.Message)
	hasTarget := d.link.hasTarget && slices.Contains(addresses, d.link.target)
	x.groups, _, _ = x.snapshot.Route(x.groups[:0], addresses[0], true, d.link.target, hasTarget, x.property)
	groups := x.groups
	defer func() { clear(x.groups) }()
	if !x.mayReachTracedName(addresses) {
		return nil
	}
	// The copy keeps the caller's list off the heap.
	own := make([]string, len(addresses))
	copy(own, addresses)
	return d.followTracedNames(x, groups, own)
}

func (d *delivery) followTracedNames(x *inquiry, groups []routetable.Group, addresses []string) (found []nameTrace) {
	x.snapshot.Resolve(nil, groups, func(g *routetable.Group) (names []routetable.Match) {
		for _, m := range g.Matches {
			if m.Hop == nil || !m.Hop.IsName() {
				continue
			}
			if outlet, _ := d.conn.node.owned(m.Hop.Text, d.link.inlet.inside); outlet != nil {
				continue // Its adapter makes a record under that name.
			}
			names = append(names, m)
			for _, t := range d.conn.node.traces.SelectByName(m.Hop.LookupName(), addresses) {
				found = append(found, nameTrace{t, m.Hop.LookupName(), x.hopsBehind(*g, m)})
			}
		}
		return names
	}, x.property)
	return found
}

// maxScreenedGroups ends the quick search of mayReachTracedName, which does not notice circles.
const maxScreenedGroups = 32

// mayReachTracedName saves most messages the allocations of Resolve. It appends to x.groups the groups
// that they lead to.
func (x *inquiry) mayReachTracedName(addresses []string) bool {
	for i := 0; i < len(x.groups); i++ {
		for _, m := range x.groups[i].Matches {
			if m.Hop == nil || !m.Hop.IsName() {
				continue
			}
			if len(x.groups) > maxScreenedGroups || x.from.node.traces.SelectByName(m.Hop.LookupName(), addresses) != nil {
				return true
			}
			x.groups = x.snapshot.Inner(x.groups, m.Hop, x.property)
		}
	}
	return false
}

func (x *inquiry) hopsBehind(g routetable.Group, m routetable.Match) (hops []string) {
	g.Matches = []routetable.Match{m}
	for _, end := range x.snapshot.Resolve(nil, []routetable.Group{g}, nil, x.property) {
		if end.End == routetable.EndHop {
			hops = append(hops, peerText(masked(end.Hop.Text)))
		}
	}
	return hops
}

// offer adds a complete record to the trace unless all copies went another way, and reports whether
// it did. A reader who may not see the message's own address gets only what lies behind the name.
func (t nameTrace) offer(m *admin.TracedMessage) bool {
	isElsewhere := func(c admin.TracedCopy) bool { return !slices.Contains(t.hops, c.Hop) }
	copies := slices.DeleteFunc(slices.Clone(m.Copies), isElsewhere)
	if len(copies) == 0 && len(m.Copies) > 0 {
		return false
	}
	if !t.trace.MaySee(m.Address) {
		m = &admin.TracedMessage{
			Time: m.Time, Address: peerText(t.name), PreSettled: m.PreSettled,
			Routes: []admin.TracedRoute{}, Copies: copies, Outcome: m.Outcome, Millis: m.Millis,
		}
	}
	t.trace.Add(m)
	return true
}
