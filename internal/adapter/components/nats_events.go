package components

import (
	"bytes"
	"errors"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// handle routes an event that arrived by NATS.
func (o *others) handle(in *inlet, f *rules.Finder, m *nats.Message) {
	e := &proto.Event{}
	if _, err := e.Parse(bytes.Clone(m.Data)); err != nil {
		o.broker.warn(m.Subject, "nats: message is not a valid event", "subject", m.Subject)
		m.Done(true)
		return
	}
	switch {
	case e.Type == typeProbe && e.TTL == 0:
		m.Done(true)
		return
	case e.Category == proto.Response:
		o.broker.responding.Add(1)
		defer o.broker.responding.Add(-1)
		o.awaited.drop(e.ParentID)
	// our own event came back, so its response will not use NATS
	case e.Source.BrokerID == o.broker.id.ID:
		o.awaited.drop(e.ID)
	}
	if !m.At.IsZero() {
		e.TTL -= int64(max(time.Since(m.At)+o.conn.Skew(), 0))
		if e.TTL <= 0 {
			o.broker.warn(m.Subject, "nats: an event expired before it arrived", "subject", m.Subject)
		}
	}
	o.broker.send(in, f, e, viaNATS, natsSender{o, m})
	in.flush()
}

// natsSender receives the outcome of an event that arrived by NATS.
type natsSender struct {
	others  *others
	message *nats.Message
}

// maxTries is how many brokers an event is offered to.
const maxTries = 3

// again is the header that marks a re-offered event on plain subjects, where NATS does not count
// deliveries.
var again = [2]string{"fingerpost-again", "1"}

// answer offers the event to another broker if the last local replica has just disconnected and
// other brokers serve the group. Otherwise it answers a failed request with the failure. An expired
// event is never offered again.
func (s natsSender) answer(e *proto.Event, f *Failure) {
	if f != nil && (f.Code == codeComponentGone || f.Code == codeBrokerUnavailable) && e.TTL > 0 && s.offer(e, f) {
		return
	}
	s.message.Done(true)
	s.refuse(e, f)
}

// offer offers the event to another broker, if one may exist and the retry limit is not reached.
func (s natsSender) offer(e *proto.Event, f *Failure) bool {
	switch {
	case s.message.Tries > 0 && s.message.Tries < maxTries && s.others.broker.hasRows(&e.Target):
		s.message.Done(false)
		return true
	case s.others.broker.options.Current && s.message.Header(again[0]) == "" && strings.HasPrefix(s.message.Subject, currentSubjects):
		err := s.others.conn.Post(s.message.Subject, e.ID, again, s.message.Data, func(err error) {
			if err != nil {
				s.refuse(e, f)
			}
		})
		return err == nil && s.others.conn.Ask() == nil
	}
	return false
}

// refuse answers a request with a failure.
func (s natsSender) refuse(e *proto.Event, f *Failure) {
	if f == nil || e.Category != proto.Request || f.Code == codeTimeout || e.Source.BrokerID == "" {
		return
	}
	s.others.publish(brokerSubjects+e.Source.BrokerID, s.others.broker.errorEvent(e, f))
}

// hasRows reports whether a route leads to a replica of the component, here or at another broker.
func (b *Broker) hasRows(c *proto.Component) bool {
	return len(b.core.Table().Snapshot().LookupInto(nil, "comp:"+c.Address(), nil)) > 0
}

// publish publishes a response. A response that is too large is replaced with an error event.
func (o *others) publish(subject string, e *proto.Event) error {
	if err := o.conn.Publish(subject, e.ID, e.Append(nil, o.broker.options.Between)); !errors.Is(err, nats.ErrTooLarge) {
		return err
	}
	become(e, o.tooLarge(e))
	return o.conn.Publish(subject, e.ID, e.Append(nil, o.broker.options.Between))
}

// tooLarge logs and returns the failure for an event that exceeds NATS's size limit.
func (o *others) tooLarge(e *proto.Event) *Failure {
	f := fail(codeContentTooLarge, "larger than the max_payload of NATS")
	o.broker.warnOfEvent(&e.Source, f)
	return f
}

// Outlet finds the outlet of a subject. It is the broker's part of dataplane.Scheme.
func (o *others) Outlet(hop *routetable.Hop, _ *routetable.Route, _ string) dataplane.Outlet {
	if !strings.HasPrefix(hop.Name, o.broker.groupSubjects()) {
		return nil
	}
	_, probeAt := o.servers(hop.Name)
	return subject{o, hop.Name, len(probeAt) > 0}
}

// subject is an outlet that publishes to a NATS subject. Values for the same subject compare equal.
type subject struct {
	others *others
	name   string
	// known reports whether the subject's consumers can be probed. It is false if only an
	// operator's route leads to the subject.
	known bool
}

// Deliver publishes copies. It refuses copies that arrived by NATS. It also refuses all copies
// while NATS is disconnected, so that the sender learns of the failure at once.
func (s subject) Deliver(batch []*dataplane.Copy) (taken int, err error) {
	if !s.Present() {
		return 0, dataplane.ErrGone
	}
	if s.others.broker.options.Current {
		defer s.others.conn.Ask()
	}
	for _, c := range batch {
		if _, back := c.Message().Source().(natsSource); back {
			return taken, dataplane.ErrGone
		}
		data, ok := s.others.broker.tickets.data(c.Message())
		if !ok {
			c.Settle(dataplane.Rejected(wire.CondNotImplemented, "not an event of a component"))
			taken++
			continue
		}
		var e proto.Event
		event := proto.EventOf(data)
		if _, err := e.Parse(event); err != nil {
			return taken, dataplane.ErrGone
		}
		if s.others.broker.options.Between != proto.D4 {
			event = e.Append(nil, s.others.broker.options.Between)
		}
		if s.known {
			s.others.awaited.add(data, s.name, time.Now())
		}
		if err := s.publish(c, e.ID, event); err != nil {
			s.others.awaited.drop(e.ID)
			if !errors.Is(err, nats.ErrTooLarge) {
				return taken, dataplane.ErrGone
			}
			c.Settle(dataplane.Rejected(wire.CondMessageSizeExceeded, s.others.tooLarge(&e).Cause))
		}
		taken++
	}
	return taken, nil
}

// publish publishes a copy. The copy is accepted when the subject has a subscriber, or when
// JetStream has stored it.
func (s subject) publish(c *dataplane.Copy, id string, event []byte) error {
	id = strings.Clone(id) // id aliases a buffer that is reused
	size := len(event)
	c.Keep()
	settle := func(err error) {
		if err != nil {
			s.others.awaited.drop(id)
		}
		switch {
		case err == nil:
			c.Settle(dataplane.Outcome{Kind: wire.Accepted})
		case errors.Is(err, nats.ErrNobody) && s.others.broker.options.Current:
			c.Settle(dataplane.Rejected(wire.CondNotFound, err.Error()))
		case errors.Is(err, nats.ErrTooLarge):
			s.others.broker.warn(s.name+err.Error(), "nats: an event is too large for JetStream",
				"subject", s.name, "bytes", size, "error", err)
			c.Settle(dataplane.Rejected(wire.CondMessageSizeExceeded, "larger than the NATS stream's maximum message size"))
		case errors.Is(err, nats.ErrRefused):
			s.others.broker.warn(s.name+err.Error(), "nats: an event was not stored", "subject", s.name, "error", err)
			fallthrough
		default:
			c.Settle(dataplane.Outcome{Kind: wire.Released})
		}
	}
	if s.others.broker.options.Current {
		return s.others.conn.Post(s.name, id, [2]string{}, event, settle)
	}
	return s.others.conn.Store(s.name, id, event, settle)
}

// Present reports whether NATS is connected.
func (s subject) Present() bool { return s.others.conn.Connected() }

// Busy returns 0, because NATS does its own queueing.
func (s subject) Busy() int { return 0 }
