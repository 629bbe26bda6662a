package forwarder

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// A carrier is a source that sends the messages of a moved queue from the old broker to the new
// broker. It has one rule: a message leaves the old queue only when another broker has accepted it.
// The router therefore makes no decision about a carried message. It detects no loop, makes no dead
// letter, and lets no message expire.
//
// Without loop detection, nothing would stop a message that returns to its queue. A carrier
// therefore has a link only while its name (Source.To) leads to another broker. At other times the
// queue's own consumers get the messages.

// isCarrier reports whether the link belongs to a carrier.
func (l *inboundLink) isCarrier() bool {
	s := l.source()
	return s != nil && s.config.Carry
}

// isCarried reports whether a carrier routes the message.
func (m *Message) isCarried() bool { return m.extras().pull.attempt.isCarried }

// missingForCarrier returns what a plan lacks for a carrier to use it, or "". Every path through
// the plan must require a broker. A fallback route does not qualify, since it is meant for
// unforeseen names.
func (s *source) missingForCarrier(p *plan) string {
	needsBroker := false
	mayAvoidBroker := false
	for _, t := range p.targets {
		isBroker := t.hop != nil && (t.hop.Scheme == "amqp" || t.hop.Scheme == "amqps")
		switch own := &s.peer.endpoint; {
		case isBroker && t.hop.Host == own.Host && t.hop.Port == own.Port:
			return "a route that leads " + strconv.Quote(s.config.To) + " away from its own broker"
		case t.optional, t.outlet == nil:
		case isBroker:
			needsBroker = true
		case t.inPickOneGroup:
			mayAvoidBroker = true
		}
	}
	if !needsBroker || mayAvoidBroker || p.hasFallback || p.isRefused() {
		return "a route from " + strconv.Quote(s.config.To) + " to another broker"
	}
	return ""
}

// missingForLink returns what a carrier lacks in order to have a link now. It returns "" if nothing
// is lacking, and for any other source. The caller holds the lock.
func (s *source) missingForLink() string {
	if !s.config.Carry {
		return ""
	}
	return s.missingForCarrier(s.node.plans.find(cmp.Or(s.link, s.idleLink), &s.blank))
}

// checkCarrier attaches or detaches a carrier's link, as the table demands. The detach waits for the
// outcomes of the copies that were sent, as a retired source does. The caller holds the lock.
func (s *source) checkCarrier(at int64) {
	if s.isRetired() || (!s.attached && s.idleLink == nil) {
		return
	}
	missing := s.missingForLink()
	if s.idleLink != nil {
		if missing == "" && !s.peer.isRenewing {
			s.attach(s.idleLink.conn)
		}
		return
	}
	if missing == "" {
		s.strandedAt.Store(0)
		return
	}
	if s.strandedAt.CompareAndSwap(0, at) {
		s.node.clock.schedule(s.node.withdrawCopies)
	}
	if l := s.link; l.credit.inFlight == len(s.held()) || at-s.strandedAt.Load() > int64(retireGrace) {
		s.node.log.Info("carrier detached", "source", s.config.Name, "waitingFor", missing)
		s.idleLink = l
		l.link.Detach(nil)
	}
}

// hasSpentTTL reports whether a carried message has a ttl that RabbitMQ no longer applies.
func (m *Message) hasSpentTTL() bool { return m.extras().pull.attempt.hasSpentTTL }

// isTTLSpent reports whether RabbitMQ has dead-lettered a message with the ttl that it has now.
// RabbitMQ ignores that ttl from then on, but leaves it in the header, where the next queue would
// apply it again. If the message was last dead-lettered from the carried queue, a consumer has
// republished it there, and its ttl still applies.
func (s *source) isTTLSpent(m *Message) bool {
	deaths := m.deaths()
	if len(deaths) == 0 {
		return false
	}
	var header wire.Header
	if _, err := header.Parse(m.scan.Header.Of(m.Payload)); err != nil || !header.HasTTL {
		return false
	}
	carried, _ := survey.RabbitMQQueue(s.peer.endpoint.Name)
	if queue, _ := fieldOf(deaths[0], "queue").(string); survey.RabbitMQAddress(queue) == carried {
		return false
	}
	return slices.ContainsFunc(deaths, func(death any) bool { return fieldOf(death, "ttl") == header.TTL })
}

// deaths returns RabbitMQ's records of where the message was dead-lettered, the newest first.
func (m *Message) deaths() []any {
	annotations := m.scan.MessageAnnotations.Of(m.Payload)
	if !hasAnnotation(annotations, deathsKey) {
		return nil
	}
	raw, _, _ := wire.LookupAnnotation(annotations, deathsKey)
	value, _, _ := wire.ParseValue(raw, nil)
	if array, ok := value.(wire.Array); ok {
		return array.Elems
	}
	list, _ := value.(wire.List) // A client that republishes the message may encode them as a list.
	return list
}

func fieldOf(death any, key string) any {
	fields, _ := death.(wire.Map)
	value, _ := fields.Get(key)
	return value
}

// These are message annotations of RabbitMQ.
const (
	deathsKey = "x-opt-deaths"

	// ccKey is the annotation that lists further routing keys. A carrier drops it, since the old
	// broker has already made the copies for those keys.
	ccKey = "x-cc"
)

// routingTypeKey is the message annotation by which Artemis chooses among the queues of an address.
// Without it, Artemis uses the type of the message's original JMS destination, and drops the
// message if there is no queue of that type.
const routingTypeKey = "x-opt-routing-type"

// These are the values of routingTypeKey, encoded as an AMQP byte.
const (
	multicast = "\x51\x00"
	anycast   = "\x51\x01"
)

// appendCarried appends the annotations of a carried message at this queue's broker. The caller holds the lock.
func (q *sendQueue) appendCarried(dst []byte, m *Message) []byte {
	dst = m.appendDeliveryAnnotations(dst, onward{}, "", false)
	annotations := m.scan.MessageAnnotations.Of(m.Payload)
	if hasAnnotation(annotations, ccKey) {
		annotations = appendWith(nil, annotations, wire.CodeMessageAnnotations, ccKey, nil)
	}
	if !q.peer.isArtemis {
		return append(dst, annotations...)
	}
	routingType := anycast
	for capability := range strings.SplitSeq(q.capabilities, ",") {
		if wire.Symbol(capability) == capTopic {
			routingType = multicast
		}
	}
	return appendWith(dst, annotations, wire.CodeMessageAnnotations, routingTypeKey, bytesOf(routingType))
}
