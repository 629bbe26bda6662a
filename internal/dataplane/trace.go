package dataplane

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/route/address"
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

	// The attempts of a durable message (outbox_durable.go) share the record, and give it its outcome.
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
		if name, ok := address.URLName(view(own)); ok {
			addresses = append(addresses, name)
		}
	}
	switch {
	case l.isTargetFirst(&d.Message):
		addresses = slices.Insert(addresses, 0, l.target)
	case l.hasTarget || len(addresses) == 0:
		addresses = append(addresses, l.target)
	}
	d.startRecord(addresses)
	if own, ok := d.ownAddress(); d.traced && ok && l.kind == senderLink && string(own) != l.target {
		d.extra.trace.Target = peerText(masked(l.target))
	}
}

// startRecord gives a message a record if a trace selects one of its addresses, or a name behind them.
// The addresses are in the order in which they are looked up.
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
	switch {
	case x.isDurable && d.keeper() != keptByOutbox:
		return // The attempts decide the outcome.
	case x.isDurable && x.Outcome != "" && o.Kind == wire.Accepted:
		return // One attempt's success must not hide another's failure.
	}
	x.Outcome = o.Kind.String()
	x.Error = peerText(errorText(o))
	if o.Kind == wire.Released && x.Error == "" && d.link.gone.Load() {
		x.Error = "its sender left before the message had an outcome"
	}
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
