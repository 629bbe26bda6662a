package components

import (
	"bytes"
	"errors"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/routetable"
)

// handle takes an event that came by NATS.
func (o *others) handle(in *inlet, f *rules.Finder, m *nats.Message) {
	e := &proto.Event{}
	if _, err := e.Parse(bytes.Clone(m.Data)); err != nil {
		o.b.warn(m.Subject, "nats: message is not a valid event", "subject", m.Subject)
		m.Done(true)
		return
	}
	switch {
	case e.Type == typeProbe && e.TTL == 0:
		m.Done(true)
		return
	case e.Category == proto.Response:
		o.b.responding.Add(1)
		defer o.b.responding.Add(-1)
		o.awaited.drop(e.ParentID)
	case e.Source.BrokerID == o.b.id.ID: // it is back, and its answer will not come by NATS
		o.awaited.drop(e.ID)
	}
	if !m.At.IsZero() {
		e.TTL -= int64(max(time.Since(m.At)+o.nc.Skew(), 0))
		if e.TTL <= 0 {
			o.b.warn(m.Subject, "nats: an event expired before it arrived", "subject", m.Subject)
		}
	}
	o.b.send(in, f, e, viaNATS, natsSender{o, m})
	in.flush()
}

// natsSender takes what became of an event that came by NATS.
type natsSender struct {
	o *others
	m *nats.Message
}

// maxTries is how many brokers an event is offered to.
const maxTries = 3

// again is in the header of an event that is offered to another broker, where NATS counts nothing.
var again = [2]string{"fingerpost-again", "1"}

// answer has the event offered to another broker where the last replica here has just gone and others serve the group; else a request is
// answered with the failure. An event goes nowhere again when its life is over.
func (s natsSender) answer(e *proto.Event, f *Failure) {
	if f != nil && (f.Code == codeComponentGone || f.Code == codeBrokerUnavailable) && e.TTL > 0 && s.offer(e, f) {
		return
	}
	s.m.Done(true)
	s.refuse(e, f)
}

// offer offers the event to another broker, where there may be one and it was not to too many.
func (s natsSender) offer(e *proto.Event, f *Failure) bool {
	switch {
	case s.m.Tries > 0 && s.m.Tries < maxTries && s.o.b.hasRows(&e.Target):
		s.m.Done(false)
		return true
	case s.o.b.o.Current && s.m.Header(again[0]) == "" && strings.HasPrefix(s.m.Subject, currentSubjects):
		err := s.o.nc.Post(s.m.Subject, e.ID, again, s.m.Data, func(err error) {
			if err != nil {
				s.refuse(e, f)
			}
		})
		return err == nil && s.o.nc.Ask() == nil
	}
	return false
}

// refuse answers a request with a failure.
func (s natsSender) refuse(e *proto.Event, f *Failure) {
	if f == nil || e.Category != proto.Request || f.Code == codeTimeout || e.Source.BrokerID == "" {
		return
	}
	s.o.publish(brokerSubjects+e.Source.BrokerID, s.o.b.errorEvent(e, f))
}

// hasRows tells whether a row leads to a replica of a component, here or at another broker.
func (b *Broker) hasRows(c *proto.Component) bool {
	return len(b.core.Table().Snapshot().LookupInto(nil, "comp:"+c.Address(), nil)) > 0
}

// publish publishes a response; one that is too large becomes an error that says so.
func (o *others) publish(subject string, e *proto.Event) error {
	if err := o.nc.Publish(subject, e.ID, e.Append(nil, o.b.o.Between)); !errors.Is(err, nats.ErrTooLarge) {
		return err
	}
	become(e, o.tooLarge(e))
	return o.nc.Publish(subject, e.ID, e.Append(nil, o.b.o.Between))
}

// tooLarge is the failure of an event that NATS does not take, which it logs.
func (o *others) tooLarge(e *proto.Event) *Failure {
	f := fail(codeContentTooLarge, "larger than the max_payload of NATS")
	o.b.warnOfEvent(&e.Source, f)
	return f
}

// Outlet finds the outlet of a subject. It is the broker's part of forwarder.Scheme.
func (o *others) Outlet(hop *routetable.Hop, _ *routetable.Route, _ string) forwarder.Outlet {
	if !strings.HasPrefix(hop.Name, o.b.groupSubjects()) {
		return nil
	}
	_, probeAt := o.servers(hop.Name)
	return subject{o, hop.Name, len(probeAt) > 0}
}

// subject is a NATS subject as an outlet. Two that say the same are equal.
type subject struct {
	o     *others
	name  string
	known bool // who takes it can be found out; not so where only an operator's row leads to JetStream
}

// Deliver publishes copies, but none that came by NATS, and none while NATS is away: it would have them later, and whoever waits is to know now.
func (s subject) Deliver(batch []*forwarder.Copy) (taken int, err error) {
	if !s.Present() {
		return 0, forwarder.ErrGone
	}
	if s.o.b.o.Current {
		defer s.o.nc.Ask()
	}
	for _, c := range batch {
		if _, back := c.Message().Source().(natsSource); back {
			return taken, forwarder.ErrGone
		}
		data, ok := s.o.b.tickets.data(c.Message())
		if !ok {
			c.Settle(forwarder.Rejected(wire.CondNotImplemented, "not an event of a component"))
			taken++
			continue
		}
		var e proto.Event
		event := proto.EventOf(data)
		if _, err := e.Parse(event); err != nil {
			return taken, forwarder.ErrGone
		}
		if s.o.b.o.Between != proto.D4 {
			event = e.Append(nil, s.o.b.o.Between)
		}
		if s.known {
			s.o.awaited.add(data, s.name, time.Now())
		}
		if err := s.publish(c, e.ID, event); err != nil {
			s.o.awaited.drop(e.ID)
			if !errors.Is(err, nats.ErrTooLarge) {
				return taken, forwarder.ErrGone
			}
			c.Settle(forwarder.Rejected(wire.CondMessageSizeExceeded, s.o.tooLarge(&e).Cause))
		}
		taken++
	}
	return taken, nil
}

// publish publishes a copy. It is accepted when a broker takes the subject, or JetStream has stored it.
func (s subject) publish(c *forwarder.Copy, id string, event []byte) error {
	id = strings.Clone(id) // it lies in memory that is used again
	size := len(event)
	c.Keep()
	settle := func(err error) {
		if err != nil {
			s.o.awaited.drop(id)
		}
		switch {
		case err == nil:
			c.Settle(forwarder.Outcome{Kind: wire.Accepted})
		case errors.Is(err, nats.ErrNobody) && s.o.b.o.Current:
			c.Settle(forwarder.Rejected(wire.CondNotFound, err.Error()))
		case errors.Is(err, nats.ErrTooLarge):
			s.o.b.warn(s.name+err.Error(), "nats: an event is too large for JetStream", "subject", s.name, "bytes", size, "error", err)
			c.Settle(forwarder.Rejected(wire.CondMessageSizeExceeded, "larger than the NATS stream's maximum message size"))
		case errors.Is(err, nats.ErrRefused):
			s.o.b.warn(s.name+err.Error(), "nats: an event was not stored", "subject", s.name, "error", err)
			fallthrough
		default:
			c.Settle(forwarder.Outcome{Kind: wire.Released})
		}
	}
	if s.o.b.o.Current {
		return s.o.nc.Post(s.name, id, [2]string{}, event, settle)
	}
	return s.o.nc.Store(s.name, id, event, settle)
}

// Present tells whether NATS is there.
func (s subject) Present() bool { return s.o.nc.Connected() }

// Busy is always none: what was published is NATS's.
func (s subject) Busy() int { return 0 }
