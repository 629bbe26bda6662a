package sim

import (
	"errors"
	"fmt"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// receiver is a client that consumes from an address. Each of its links is a place of its own.
type receiver struct {
	client
	consumer
	step  Step
	route *route // the route of its latest link
}

// addReceiver connects a receiver. It gets copies, unless it is a "tap" or competes by "share". Its
// "selector" is a colour. It keeps at most "credit" copies unsettled, and needs "delay" for each.
// With "default-released", the default outcome of its source is released.
func (w *world) addReceiver(s Step) {
	x := &receiver{client: client{world: w, name: s[1], node: s[2]}, consumer: newConsumer(w, s), step: s}
	x.role = x
	if w.settings[x.node] != nil && w.enrol(x.name, x) {
		w.receivers = append(w.receivers, x)
		x.connect()
	}
}

// expectShare checks that the receiver has had at "least" and at "most" so many copies. If they have to be
// "ordered", no excuse applies.
func (x *receiver) expectShare(s Step) {
	w := x.client.world
	got := 0
	var latest *message
	for _, a := range w.arrivals {
		if a.consumer != x.name {
			continue
		}
		if s.has("ordered") && latest != nil && latest.serial > a.message.serial {
			w.violate(nothingMadeUp, "order", a.message, "arrived at %s after %s", a.place, latest.id)
		}
		latest = a.message
		got++
	}
	if got < s.number("least", 0) || got > s.number("most", got) {
		w.violate(workIsShared, "expected", nil, "%s has got %d copies", x.name, got)
	}
}

func (x *receiver) attachOptions() engine.AttachOptions {
	s := x.step
	previous := x.route
	x.route = &route{
		node: x.node, pattern: s[3], address: fmt.Sprint(x.name, "#", x.links), receiver: x.name, credit: x.credit,
		pick: "all", added: span{x.client.world.now(), never}, removed: span{never, never},
	}
	x.client.world.routes = append(x.client.world.routes, x.route)
	if previous != nil {
		previous.next = x.route
	}
	source := &wire.Source{Address: s[3], HasAddress: true}
	if s.has("tap") {
		source.Capabilities = []wire.Symbol{"fingerpost:tap"}
		x.route.optional = true
	} else if s.has("share") {
		source.Capabilities = []wire.Symbol{"queue"}
		x.route.pick = "any"
	}
	if s.has("default-released") {
		source.DefaultOutcome = release.state().Append(nil)
		x.route.releases = true
	}
	if colour := s.text("selector"); colour != "" {
		source.Filter = wire.Map{{
			Key:   wire.Symbol("s"),
			Value: wire.Described{Descriptor: wire.SelectorFilter, Value: selectorFor(colour)},
		}}
		x.route.colours = []string{colour}
	}
	return engine.AttachOptions{
		Name:       x.name,
		Role:       engine.RoleReceiver,
		SenderMode: engine.SenderMixed,
		Source:     source,
		Target:     &wire.Target{},
	}
}

func selectorFor(colour string) string { return "colour = '" + colour + "'" }

func (x *receiver) Attached(l *engine.Link) {
	r := x.route
	r.added.to = x.client.world.now()
	x.client.world.log("%s is attached", r.address)
	x.addIntake(l, x.node, func(*message) string { return r.address })
}

func (x *receiver) Detached(l *engine.Link, err error) {
	r := x.route
	now := x.client.world.now()
	r.added.to = min(r.added.to, now)
	r.removed = span{now, now}
	x.client.Detached(l, err)
}

// Closed notes whether the receiver is told of a gap.
func (x *receiver) Closed(err error) {
	if e, ok := errors.AsType[*engine.ConnectionError](err); ok && e.Condition == wire.CondConnectionForced && strings.HasPrefix(e.Text, "fingerpost:gap") {
		g := gapNotice{at: x.client.world.now(), route: x.route}
		fmt.Sscanf(e.Text, "fingerpost:gap: the member %s", &g.member) // checkGap reports a text without one.
		x.client.world.gaps = append(x.client.world.gaps, g)
	}
	x.client.Closed(err)
}

func (x *receiver) Transfer(d *engine.InDelivery, payload []byte, last bool) {
	x.take(d, payload, last)
}
func (x *receiver) RemoteSettled(d *engine.InDelivery, _ []byte) { x.lose(d) }
func (x *receiver) Aborted(d *engine.InDelivery)                 { x.abort(d) }
func (x *receiver) InDropped(d *engine.InDelivery)               { x.lose(d) }
