package ctl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/base/version"
	"github.com/fingerpost/fingerpost/internal/linkroute"
)

// caller makes AMQP Management calls. Tests use a fake implementation.
type caller interface {
	call(ctx context.Context, q call) (reply, error)
	replyTo() string // where the answers go
	close()
}

// call is one management request. body is a map, or nil.
type call struct {
	operation, kind, name string
	properties            map[string]any
	body                  map[string]any
}

// reply is the answer to a successful call (a status below 300).
type reply struct {
	properties map[string]any
	body       any
}

// manager is a management client on one connection: a link to $management, and a dynamic source for the answers.
type manager struct {
	at       endpoint
	conn     *amqp.Conn
	sender   messageSender
	receiver *amqp.Receiver
	next     uint64 // the correlation id of the latest call

	version    string // the router's
	maxRequest uint64 // the router's limit for a message, in bytes; 0 means no limit
}

const managementNode = "$management"

// nodeIDProperty is in the open frame of every router. A listener with a home answers with its broker's
// properties, and without this one.
const nodeIDProperty = "fingerpost-node-id"

func openManager(ctx context.Context, at endpoint) (*manager, error) {
	at.manages = true
	conn, session, err := at.dial(ctx)
	if refusal, ok := errors.AsType[*amqp.Error](err); ok && refusal.Info[linkroute.HomeKey] != nil {
		return nil, failure("%s: this listener has a home, so give --url of one without, and add the home's link route there", at.addr)
	}
	if err != nil {
		return nil, err
	}
	// A broker might store the requests in a new queue, and a router that is the home would obey them.
	if properties := conn.Properties(); properties[nodeIDProperty] == nil {
		conn.Close()
		product, _ := properties["product"].(string)
		return nil, failure("%s: a broker answers (%s), and not the router: if this listener has a home, give --url of one without",
			at.addr, oneLine(cmp.Or(product, "it names no product")))
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	m := &manager{at: at, conn: conn}
	m.version, _ = conn.Properties()["version"].(string)
	m.receiver, err = session.NewReceiver(ctx, "", &amqp.ReceiverOptions{DynamicAddress: true, Credit: 4, MaxMessageSize: maxReplyBytes})
	var sender *amqp.Sender
	if err == nil {
		sender, err = session.NewSender(ctx, managementNode, nil)
	}
	if err != nil {
		conn.Close()
		return nil, becauseOf(err, m.failed(err, callTimeout))
	}
	m.sender = sender
	m.maxRequest = sender.MaxMessageSize()
	return m, nil
}

// close detaches the receiver before it closes the connection, so that the receiver's route has
// left the table when routectl exits. The next command must not list that route.
func (m *manager) close() {
	ctx, cancel := context.WithTimeout(context.Background(), detachTimeout)
	defer cancel()
	m.receiver.Close(ctx)
	m.conn.Close()
}

// detachTimeout bounds the wait for a detach that nothing depends on.
const detachTimeout = 2 * time.Second

func (m *manager) replyTo() string { return m.receiver.Address() }

// failed explains the failure of a link or connection. The exit status is 1 if the management
// endpoint refuses the client, and 3 if the router is gone.
func (m *manager) failed(err error, within time.Duration) error {
	if errors.Is(err, context.Canceled) {
		return failure("interrupted")
	}
	if remote, ok := errors.AsType[*amqp.Error](err); ok {
		switch remote.Condition {
		case amqp.ErrCondUnauthorizedAccess, amqp.ErrCondNotAllowed:
			if m.at.hasUser { // The login has succeeded, so the router's error says what is wrong.
				return failure("%s: management refused: %s", m.at.addr, describe(remote))
			}
			return failure("%s: management refused: %s: %s", m.at.addr, describe(remote), m.at.credentialHint())
		case amqp.ErrCondNotFound:
			return failure("%s: has no %s: is it a Fingerpost router?", m.at.addr, managementNode)
		case amqp.ErrCondMessageSizeExceeded:
			return failure("%s: the request is too large: %s (see limits.maxMessage; routectl load sends a table in parts)",
				m.at.addr, describe(remote))
		}
		return unreachable("%s: %s", m.at.addr, describe(remote))
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return unreachable("%s: no answer within %v", m.at.addr, within)
	}
	return connectionLost(m.at.addr, err)
}

// connectionLost returns the error for a lost connection, with the router's reason if it gave one.
func connectionLost(at string, err error) error {
	if remote, ok := errors.AsType[*amqp.Error](err); ok {
		return unreachable("%s: connection lost: %s", at, describe(remote))
	}
	return unreachable("%s: connection lost: %s", at, oneLine(err.Error()))
}

func describe(e *amqp.Error) string {
	if e == nil {
		return "no reason given"
	}
	if e.Description == "" {
		return string(e.Condition)
	}
	return oneLine(fmt.Sprintf("%s: %s", e.Condition, e.Description))
}

// call sends one request and waits for its answer. A status of 300 or more is a statusError.
func (m *manager) call(ctx context.Context, q call) (reply, error) {
	if err := q.checkRelease(m.version, version.Current().Version); err != nil {
		return reply{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, q.timeout())
	defer cancel()
	m.next++
	id := m.next
	if err := m.send(ctx, q.message(id, m.replyTo())); err != nil {
		return reply{}, m.failed(sendError(ctx, err), q.timeout())
	}
	for {
		msg, err := m.receiver.Receive(ctx, nil)
		if err != nil {
			return reply{}, m.failed(err, q.timeout())
		}
		if err := m.receiver.AcceptMessage(ctx, msg); err != nil {
			return reply{}, m.failed(err, q.timeout())
		}
		if msg.Properties == nil || msg.Properties.CorrelationID != any(id) {
			continue // the answer to a call that was given up
		}
		return readReply(msg)
	}
}

// send sends a request, and returns an error unless it is accepted. go-amqp's Send would return nil for
// a request that is released, and the call would wait for its answer in vain.
func (m *manager) send(ctx context.Context, request *amqp.Message) error {
	receipt, err := m.sender.SendWithReceipt(ctx, request, nil)
	if err != nil {
		return err
	}
	state, err := receipt.Wait(ctx)
	if err != nil {
		return err
	}
	if s, ok := state.(*amqp.StateRejected); ok && s.Error != nil {
		return s.Error
	}
	if o := outcomeOf(0, state).Outcome; o != "accepted" && o != "none" {
		return &amqp.Error{Condition: amqp.ErrCond(o), Description: "the router did not accept the request"}
	}
	return nil
}

// timeout returns how long a call may take. A change of the table may be a load of a million
// routes, or wait for one.
func (q call) timeout() time.Duration {
	switch q.operation {
	case "QUERY", "READ", "EXPLAIN", "HISTORY", "LOAD-BEGIN", "LOAD-CHUNK", "LOAD-ABORT", "WATCH", "TRACE":
		return callTimeout
	}
	return longCallTimeout
}

// message is the request of a call.
func (q call) message(id uint64, replyTo string) *amqp.Message {
	to := managementNode
	properties := map[string]any{"operation": q.operation, "type": q.kind, "name": q.name}
	maps.Copy(properties, q.properties)
	body := q.body
	if body == nil {
		body = map[string]any{}
	}
	return &amqp.Message{
		Properties:            &amqp.MessageProperties{MessageID: id, CorrelationID: id, ReplyTo: &replyTo, To: &to},
		ApplicationProperties: properties,
		Value:                 sendable(body),
	}
}

// sendable converts v so that an AMQP value can carry it. A string that is not UTF-8 is sent as
// binary, which the router reads as text.
func sendable(v any) any {
	switch v := v.(type) {
	case string:
		return text(v)
	case *uint64: // Null stands for an argument that is not given.
		return plain(v)
	case []any:
		list := make([]any, len(v))
		for i, x := range v {
			list[i] = sendable(x)
		}
		return list
	case map[string]any:
		m := make(map[string]any, len(v))
		for k, x := range v {
			m[strings.ToValidUTF8(k, "\uFFFD")] = sendable(x)
		}
		return m
	}
	return v
}

// received reverses sendable: it converts binary to strings, since all binary in a router's answer
// is text.
func received(v any) any {
	switch v := v.(type) {
	case []byte:
		return string(v)
	case []any:
		for i, x := range v {
			v[i] = received(x)
		}
	case map[string]any:
		for k, x := range v {
			v[k] = received(x)
		}
	case map[any]any:
		for k, x := range v {
			v[k] = received(x)
		}
	}
	return v
}

func readReply(msg *amqp.Message) (reply, error) {
	status, ok := whole(msg.ApplicationProperties["statusCode"])
	if !ok {
		return reply{}, unreachable("the answer has no statusCode: is it a management node?")
	}
	r := reply{properties: msg.ApplicationProperties, body: received(msg.Value)}
	if status >= 300 {
		text, _ := msg.ApplicationProperties["statusDescription"].(string)
		body, _ := r.body.(map[string]any)
		return r, &statusError{status: int(status), text: text, properties: r.properties, body: body}
	}
	return r, nil
}

// statusError is a management answer that is a refusal.
type statusError struct {
	status     int
	text       string
	properties map[string]any
	body       map[string]any // the fields of the refusal, or nil
}

func (e *statusError) Error() string {
	if e.text == "" {
		return fmt.Sprintf("refused with status %d", e.status)
	}
	return oneLine(e.text)
}

// whole reads a number of any width.
func whole(v any) (int64, bool) {
	rv := reflect.ValueOf(v)
	switch rv.Kind() {
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return rv.Int(), true
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return int64(rv.Uint()), true
	}
	return 0, false
}

// decode copies the fields of an answer into a struct, or a list of them, by their names in JSON.
func decode(body, into any) error {
	text, err := json.Marshal(plain(body))
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		return unreachable("the router's response is malformed: %v", err)
	}
	return nil
}

// without returns an answer without a field that decode cannot read. Routes are such fields, since
// their texts need not be UTF-8.
func without(body any, name string) map[string]any {
	fields, _ := body.(map[string]any)
	fields = maps.Clone(fields)
	delete(fields, name)
	return fields
}
