package relay

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/codec/convert"
	"github.com/fingerpost/fingerpost/internal/codec/jsonscan"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// bridge carries messages from other protocols to relay topics, and carries the responses back.
//
// A message routed to relay:<domain>/<topic> becomes a complete request: a head op with done set,
// whose data is the body as JSON. The message is accepted once the server's socket has it. It is
// released if that connection ends or does not accept it in time.
//
// The data of each response part is sent as a message to the request's reply-to, with the request's
// correlation-id or else its message-id.
type bridge struct {
	broker *Broker
	node   *dataplane.Node
	next   atomic.Uint64

	mu      sync.Mutex // guards the fields below; a leaf lock
	ends    map[string]*Conn
	replies map[string]reply // keyed by request id
	swept   time.Time
}

// reply says where a response goes. A server of one topic could guess the ids of other topics'
// requests, so a response must be on the topic of its request.
type reply struct {
	address     string // relay:<domain>/<topic>
	to          string
	correlation any
	isValue     bool // the request was converted, so the response is an amqp-value
	since       time.Time
}

const (
	maxReplies   = 100_000
	maxReplyWait = 10 * time.Minute // a later response fails with client_gone
)

// Bridge lets the node's messages reach relay topics. Call it before either accepts connections.
func (b *Broker) Bridge(n *dataplane.Node) {
	x := &bridge{broker: b, node: n, ends: map[string]*Conn{}, replies: map[string]reply{}}
	b.bridge.Store(x)
	n.Handle("relay-conn", x)
}

// Outlet returns the outlet to a connection, for the topic in the relay: address that led there.
func (x *bridge) Outlet(hop *routetable.Hop, _ *routetable.Route, name string) dataplane.Outlet {
	c := x.broker.named(hop.Name)
	if c == nil {
		return nil
	}
	topic, ok := strings.CutPrefix(name, addressOf(c.domain, ""))
	if name != "" && (!ok || topic == "" || !utf8.ValidString(topic)) {
		return nil // no topic, or a topic of another domain
	}
	p := newPlan(c.domain, topic, appendText(nil, topic))
	p.from = append(x.broker.mint.issue([]byte(`,"from":"`), x.end(c.domain).serial, c.domain, topic), '"')
	return &outlet{bridge: x, conn: c, plan: p}
}

// end returns the stand-in connection that represents all other protocols in a domain.
func (x *bridge) end(domain string) *Conn {
	x.mu.Lock()
	defer x.mu.Unlock()
	c := x.ends[domain]
	if c == nil {
		c = &Conn{broker: x.broker, serial: x.broker.serial.Add(1), domain: domain, bridge: x, over: true, pinned: pinned{Size: maxPinned}}
		x.ends[domain] = c
	}
	return c
}

func (x *bridge) numbered(serial uint64) *Conn {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, c := range x.ends {
		if c.serial == serial {
			return c
		}
	}
	return nil
}

// outlet delivers messages to one connection on one topic.
type outlet struct {
	bridge *bridge
	conn   *Conn
	plan   *plan
	busy   atomic.Int64
}

func (o *outlet) Present() bool { return !o.conn.gone.Load() && !o.conn.isAvoided.Load() }
func (o *outlet) Busy() int     { return int(o.busy.Load()) }

// Deliver queues messages for the connection.
func (o *outlet) Deliver(list []*dataplane.Copy) (taken int, err error) {
	b := o.bridge.broker.newBatch()
	defer b.free()
	for _, cp := range list {
		if o.conn.gone.Load() {
			err = dataplane.ErrGone
			break
		}
		o.deliver(cp)
		taken++
	}
	b.write(o.conn)
	b.run()
	return taken, err
}

// deliver queues a message, or settles it.
func (o *outlet) deliver(cp *dataplane.Copy) {
	id := fmt.Sprintf("amqp-%d", o.bridge.next.Add(1))
	m := op{kind: kindHead, topic: appendText(nil, o.plan.topic), id: appendText(nil, id), done: []byte("true")}
	r, err := m.read(cp.Message().Payload, o.bridge.broker.options.MaxData)
	if err != nil {
		cp.Settle(dataplane.Outcome{Kind: wire.Rejected, State: &wire.State{
			Kind: wire.Rejected, Error: &wire.Error{Condition: wire.CondNotAllowed, Description: "the relay takes JSON: " + err.Error()},
		}})
		return
	}
	r.address = o.plan.address
	if r.to != "" && !o.bridge.expect(id, r) {
		cp.Settle(dataplane.Outcome{Kind: wire.Released})
		return
	}
	o.busy.Add(1)
	m.settle = func(result code) {
		o.busy.Add(-1)
		if result == codeNone {
			cp.Settle(dataplane.Outcome{Kind: wire.Accepted})
			return
		}
		o.bridge.take(id)
		cp.Settle(dataplane.Outcome{Kind: wire.Released})
	}
	q := o.conn.queue(nil, &m, o.plan)
	if q.wasToldActive {
		o.bridge.broker.roles.check(o.conn, o.plan.address)
	}
	if q.failure != codeNone {
		m.settle(q.failure)
	}
}

// read sets the op's data from a message, which must have JSON in one data section, or a value that
// can be converted to JSON.
func (o *op) read(payload []byte, most int) (r reply, err error) {
	var m wire.Message
	if err := m.Parse(payload); err != nil {
		return r, fmt.Errorf("not an AMQP message: %w", err)
	}
	v, err := convert.Body(payload)
	isValue := err == nil
	switch {
	case isValue:
		o.data, err = convert.AppendJSON(nil, v)
	case !errors.Is(err, convert.ErrNoValue) || len(m.Data) != 1:
	case m.Properties == nil || m.Properties.ContentType != contentType:
		err = fmt.Errorf("the content-type of a data section must be %s", contentType)
	case !json.Valid(m.Data[0]) || !utf8.Valid(m.Data[0]):
		err = errors.New("the data section is not JSON")
	default:
		o.data = m.Data[0]
		err = nil
	}
	if err != nil {
		return r, err
	}
	if len(o.data) > most {
		return r, fmt.Errorf("the data is longer than %d bytes", most)
	}
	if p := m.Properties; p != nil && p.HasReplyTo {
		r = reply{to: p.ReplyTo, correlation: p.CorrelationID, isValue: isValue, since: time.Now()}
		if r.correlation == nil {
			r.correlation = p.MessageID
		}
	}
	return r, nil
}

const contentType = "application/json"

// expect records where the response to a request goes. It returns false if too many responses are
// outstanding.
func (x *bridge) expect(id string, r reply) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.replies) >= maxReplies {
		return false
	}
	x.replies[id] = r
	return true
}

// take forgets a request that will get no response.
func (x *bridge) take(id string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.replies, id)
}

// forget drops unanswered requests that were made before the given time. It sweeps at most once a
// minute.
func (x *bridge) forget(before time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if before.Sub(x.swept) < time.Minute {
		return
	}
	x.swept = before
	maps.DeleteFunc(x.replies, func(_ string, r reply) bool { return r.since.Before(before) })
}

// respond sends one part of a response to the request's reply-to. A part that cannot be converted
// fails the request, and the error says why.
func (x *bridge) respond(o *op, address string) (code, error) {
	id, _ := jsonscan.Unescape(nil, o.id[1:len(o.id)-1])
	x.mu.Lock()
	r, ok := x.replies[string(id)]
	ok = ok && r.address == address
	if ok && o.done != nil && o.done[0] == 't' {
		delete(x.replies, string(id))
	}
	x.mu.Unlock()
	if !ok {
		return clientGone, nil
	}
	if o.data == nil {
		return codeNone, nil
	}
	m := wire.Message{Properties: &wire.Properties{To: r.to, HasTo: true, CorrelationID: r.correlation}}
	payload, err := r.encode(m, o.data)
	if err != nil {
		x.take(string(id))
		x.node.Send(r.to, convert.Failure(m, err))
		return badRequest, err
	}
	if !x.node.Send(r.to, payload) {
		return clientGone, nil
	}
	return codeNone, nil
}

// encode returns m with the data of a response as its body, in the form of the request.
func (r *reply) encode(m wire.Message, data []byte) ([]byte, error) {
	if r.isValue {
		return convert.AppendReply(nil, m, data, convert.FromJSON)
	}
	m.Properties.ContentType = contentType
	m.Data = [][]byte{data}
	return m.Append(nil)
}
