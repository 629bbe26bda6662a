package load

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// receiver is one connection that receives. The connection's lock guards its fields.
type receiver struct {
	endpoint
	index  uint32
	credit uint32
	now    int64 // the time of the current read; 0 until it is needed
	hint   int   // where the stamp was in the last message

	copies, fresh, duplicates, unexpected uint64
	hist                                  Histogram
}

// inlet is the state of one receiving link.
type inlet struct {
	streams []stream // indexed by sender
	at      int64    // when the arriving message was due to be sent
	counts  bool     // the arriving message belongs to this run, and is no duplicate
}

func (r *runner) newReceiver(i int, c *amqp.Conn) *receiver {
	return &receiver{conn: c, runner: r, index: uint32(i), credit: uint32(r.options.Credit)}
}

// plan attaches to the only address, or attaches the receiver's share of the addresses or consumers.
func (x *receiver) plan(session *engine.Session, attach func(engine.AttachOptions, *engine.Session) (*engine.Link, error)) error {
	o := &x.runner.options
	from := func(k int, address string, in *inlet) error {
		source := &wire.Source{Address: address, HasAddress: true}
		if o.Routed != nil && strings.HasSuffix(address, "*") {
			source.Capabilities = []wire.Symbol{"fingerpost:pattern"}
		}
		if o.Consumers > 0 {
			source.DistributionMode = "move"
		}
		_, err := attach(engine.AttachOptions{
			Name: x.runner.linkName("r", x.index, k), Role: engine.RoleReceiver, SenderMode: engine.SenderMixed, Credit: x.credit,
			Source: source, Target: &wire.Target{}, Context: in,
		}, session)
		return err
	}
	if o.Routed != nil {
		if err := from(0, o.Routed.Source, x.newInlet()); err != nil || o.Routed.Decoy == "" {
			return err
		}
		// It expects no sender, so every message is unexpected.
		return from(1, o.Routed.Decoy, &inlet{})
	}
	if o.Consumers > 0 {
		for k := int(x.index); k < o.Consumers; k += o.Receivers {
			if err := from(k, x.runner.address(k%o.Addresses), x.newInlet()); err != nil {
				return err
			}
		}
		return nil
	}
	for k := range o.Addresses {
		if o.Addresses >= o.Receivers && o.Addresses > 1 && k%o.Receivers != int(x.index) {
			continue
		}
		if err := from(k, x.runner.address(k), x.newInlet()); err != nil {
			return err
		}
	}
	return nil
}

func (x *receiver) newInlet() *inlet {
	return &inlet{streams: make([]stream, x.runner.options.Senders)}
}

// Attached handles the answer to one of the receiver's own links. It also accepts the router's link
// at a hop, and the sender's link behind a relay.
func (x *receiver) Attached(l *engine.Link) {
	if !l.Local() {
		l.Context = x.newInlet()
		l.Accept(l.Remote().Source, l.Remote().Target, x.credit, engine.AttachOptions{})
	}
	x.runner.linkUp()
}

// Transfer counts a copy, and accepts it unless it is pre-settled.
func (x *receiver) Transfer(d *engine.InDelivery, payload []byte, last bool) {
	l := d.Link()
	in := l.Context.(*inlet)
	if d.First {
		var s stamp
		in.counts = false
		switch {
		case !s.find(payload, &x.hint) || s.run != x.runner.id || int(s.sender) >= len(in.streams):
			x.unexpected++
		case in.streams[s.sender].take(s.seq):
			in.at = s.at
			in.counts = true
		default:
			x.duplicates++
		}
	}
	if !last {
		return
	}
	x.copies++
	if in.counts {
		x.fresh++
		x.latency(in.at)
	}
	if !d.Settled {
		d.SettleAs(wire.Accepted)
	}
	if l.Credit() <= x.credit/2 {
		l.Grant(x.credit)
	}
}

// latency records a message's latency, if the message was due during the measurement.
func (x *receiver) latency(at int64) {
	if x.now == 0 {
		x.now = x.runner.clock()
	}
	if at >= x.runner.from.Load() && at < x.runner.until.Load() {
		x.hist.Add(x.now - at)
	}
}

// AfterInput makes the next read fetch the time again.
func (x *receiver) AfterInput(bool) { x.now = 0 }
