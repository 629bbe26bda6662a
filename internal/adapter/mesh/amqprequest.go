package mesh

import (
	"cmp"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/admin"
	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/codec/convert"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// This file bridges requests between AMQP and Rembus.
//
// An AMQP message routed to a method is a request, and is accepted once it is sent to an exposer.
// The response goes to its reply-to, with its correlation-id or else its message-id, and with the
// Rembus status in the application property rembus-status.
//
// A Rembus request routed to another protocol gets a reply-to of this router. The first message
// sent there is the response. Its status is rembus-status, or success if that is absent.
//
// Bodies are converted as for publishes, except that a response is one value, not an array. The
// response to an amqp-value is an amqp-value.

const statusProperty = "rembus-status"

// StatusTimeout tells an AMQP caller that no response came in time. Rembus peers never see it.
const StatusTimeout wire.Status = 70

// sendAMQPRequest sends an AMQP message as a request. taken is false if the peer is offline or
// overloaded. bad is the reason if the message is invalid.
func (sub *subscription) sendAMQPRequest(cp *dataplane.Copy) (taken bool, bad string) {
	var e envelope
	_, bad = e.openMessage(cp.Message())
	if bad != "" {
		return true, bad
	}
	var m amqpwire.Message
	if err := m.Parse(cp.Message().Payload); err != nil {
		return true, "the message cannot be read"
	}
	f := wire.Frame{Type: wire.Request, ID: wire.NewID(), Name: []byte(sub.name), Data: e.appendPayload(nil)}
	if sub.kind == toComponent {
		method := sub.method
		if method == "" && m.Properties != nil {
			method = m.Properties.Subject
		}
		if wire.NameProblem(method) != "" {
			return true, "a request to a component has the method as its subject, unless an rpc: name leads it there"
		}
		f.Target = f.Name
		f.Name = []byte(method)
	}
	q := &pendingRequest{topic: string(f.Name), data: f.Data, onResponse: func(*wire.Frame) {}}
	if p := m.Properties; p != nil && p.HasReplyTo {
		to := p.ReplyTo
		correlation := p.CorrelationID
		if correlation == nil {
			correlation = p.MessageID
		}
		reply := sub.session.mesh.sendDataReply
		if m.HasValue {
			reply = sub.session.mesh.sendValueReply
		}
		q.onResponse = func(f *wire.Frame) { reply(to, correlation, f) }
	}
	return sub.session.sendRequest(nil, &f, q), ""
}

// replyWith returns a reply without a body.
func replyWith(to string, correlation any, status wire.Status) amqpwire.Message {
	return amqpwire.Message{
		Properties:            &amqpwire.Properties{To: to, HasTo: true, CorrelationID: correlation},
		ApplicationProperties: amqpwire.Map{{Key: statusProperty, Value: uint32(status)}},
	}
}

// sendDataReply answers a request that was a data section.
func (m *Mesh) sendDataReply(to string, correlation any, f *wire.Frame) {
	a := replyWith(to, correlation, f.Status)
	a.Properties.ContentType = contentCBOR
	a.Data = [][]byte{f.Data}
	if h, err := wire.ReadHead(f.Data); err == nil && h.Major == wire.MajorBytes && !h.Indefinite() {
		a.Properties.ContentType = ""
		a.Data[0] = f.Data[h.Size:]
	}
	if payload, err := a.Append(nil); err == nil {
		m.node.Send(to, payload)
	}
}

// sendValueReply answers a request that was an amqp-value.
func (m *Mesh) sendValueReply(to string, correlation any, f *wire.Frame) {
	payload, err := convert.AppendReply(nil, replyWith(to, correlation, f.Status), f.Data, convert.FromCBOR)
	if err != nil {
		payload = convert.Failure(replyWith(to, correlation, cmp.Or(f.Status, wire.StatusError)), err)
	}
	m.node.Send(to, payload)
}

// responderName names the responder's session. No component can have this name.
const responderName = "."

// responder is the router's own end of requests between Rembus and other protocols.
type responder struct {
	session *session  // holds the requests that other protocols have yet to answer
	route   sync.Once // writes the route of the reply addresses

	mu     sync.Mutex       // guards the fields below
	inlet  *dataplane.Inlet // used by notifySubscribers
	source source
}

// maxPending bounds the unanswered requests of one session.
const maxPending = 100_000

// replyPrefix starts the responder's reply addresses, which end in an id that cannot be guessed.
func (m *Mesh) replyPrefix() string { return "$reply/" + m.node.ID() + "/rembus/" }

// leadsToOtherProtocol reports whether an address has a route to something other than a peer.
func (m *Mesh) leadsToOtherProtocol(address string, f *wire.Frame) bool {
	var scratch [4]routetable.Group
	for hop := range hopsOf(m.lookup(scratch[:0], address, f)) {
		switch {
		case hop.Scheme == "peer", hop.Scheme == "null":
		case hop.Scheme == "node" && !strings.HasPrefix(address, "node:"): // A method is steered to a component.
			if m.leadsToOtherProtocol("node:"+hop.Name, f) {
				return true
			}
		default:
			return true
		}
	}
	return false
}

// awaitReply registers a request to another protocol and returns the id of its reply address.
func (m *Mesh) awaitReply(q *pendingRequest) (id wire.ID, ok bool) {
	m.responder.route.Do(func() {
		pattern, _ := routetable.QuotePattern(m.replyPrefix())
		route := routetable.NewRoute(pattern+"*", hopOf(responderName))
		m.apply("", admin.Setup{Origin: originOf(responderName) + "n", Routes: []routetable.Route{route}})
	})
	return m.responder.session.addReplyAddress(q)
}

func (s *session) addReplyAddress(q *pendingRequest) (id wire.ID, ok bool) {
	s.mu.Lock()
	ok = !s.isPendingFull() && s.fits(q.size())
	if ok {
		id = wire.NewLongID()
		s.addPending(id, q)
	}
	s.mu.Unlock()
	if ok {
		s.mesh.startTicking(s)
	}
	return id, ok
}

// replyOutlet is the outlet of one reply address.
type replyOutlet struct {
	mesh *Mesh
	id   wire.ID
}

func (m *Mesh) replyOutletFor(name string) dataplane.Outlet {
	text, ok := strings.CutPrefix(name, m.replyPrefix())
	raw, err := hex.DecodeString(text)
	if !ok || err != nil || len(raw) != wire.MaxIDSize {
		return nil
	}
	id, _ := wire.MakeID(raw)
	return replyOutlet{m, id}
}

// AwaitsReply reports whether an address is that of an unanswered request. Until then, the node keeps the
// temporary queue by which a broker returns the reply.
func (m *Mesh) AwaitsReply(address string) bool {
	to, ok := m.replyOutletFor(address).(replyOutlet)
	if !ok {
		return false
	}
	s := m.responder.session
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pending[to.id.Bare()] != nil
}

func (replyOutlet) Present() bool { return true }
func (replyOutlet) Busy() int     { return 0 }

// Deliver passes the first response to the caller and rejects any others. A response that cannot be
// converted is rejected too, and fails the call.
func (a replyOutlet) Deliver(copies []*dataplane.Copy) (int, error) {
	for _, cp := range copies {
		q := a.mesh.responder.session.takePending(a.id)
		if q == nil {
			defer cp.Settle(dataplane.Rejected(amqpwire.CondNotFound, "no request is waiting for this response"))
			continue
		}
		f, err := parseAMQPResponse(cp.Message())
		if err != nil {
			reason := "the answer cannot be converted: " + err.Error()
			q.from.send(nil, errorResponse(q.id, wire.StatusError, reason))
			defer cp.Settle(dataplane.Rejected(amqpwire.CondNotAllowed, reason))
			continue
		}
		f.ID = q.id
		q.from.send(nil, f)
		if q.notifiesSubscribers(f) {
			a.mesh.notifySubscribers(q)
		}
		defer cp.Settle(accepted)
	}
	return len(copies), nil
}

// parseAMQPResponse converts an AMQP reply to a Rembus response.
func parseAMQPResponse(m *dataplane.Message) (f *wire.Frame, err error) {
	f = &wire.Frame{Type: wire.Response}
	if text, ok := m.Property(statusProperty); ok {
		status, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, errors.New(statusProperty + " is not a valid status")
		}
		f.Status = wire.Status(status)
	} else if _, failed := m.Property(convert.ErrorProperty); failed {
		f.Status = wire.StatusError
	}
	data, kind, ok := m.Data()
	switch {
	case !ok:
		var v any
		if v, err = convert.Body(m.Payload); err == nil {
			f.Data, err = convert.AppendCBOR(nil, v)
		}
		return f, err
	case kind != contentCBOR:
		f.Data = wire.AppendBytes(nil, data)
		return f, nil
	}
	if n, err := wire.SkipItem(data); err != nil || n != len(data) {
		return nil, errors.New("the data is not one item of CBOR, as its content-type says")
	}
	f.Data = append([]byte(nil), data...)
	return f, nil
}

// notifiesSubscribers reports whether the topic's subscribers get the request's arguments. Among
// native peers, only the router at which the request was made sends them.
func (q *pendingRequest) notifiesSubscribers(f *wire.Frame) bool {
	return f.Status == wire.StatusOK && (q.from == nil || !q.from.isNative())
}

// notifySubscribers publishes the arguments of a successful request on its topic.
func (m *Mesh) notifySubscribers(q *pendingRequest) {
	r := &m.responder
	r.mu.Lock()
	defer r.mu.Unlock()
	r.source.session = q.from
	m.publishAs(r.inlet, &r.source, q.topic, q.data)
}
