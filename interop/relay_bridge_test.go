package interop

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/Azure/go-amqp"
)

// A message whose row leads to a topic of the relay is a request there; its response goes to its reply-to.
func TestAMessageIsARequestOfTheRelay(t *testing.T) {
	t.Parallel()
	r := startRelay(t)
	r.ctl(t, "add", "orders", "relay:acme/echo")
	s := r.dial(t, "cf-server-Lw0e", nil)
	s.send(serveEcho)
	s.expect(`"serve:ok"`, roleActive)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c, err := amqp.Dial(ctx, r.url(), &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	session, err := c.NewSession(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	answers, err := session.NewReceiver(ctx, "", &amqp.ReceiverOptions{DynamicAddress: true})
	if err != nil {
		t.Fatal(err)
	}
	orders, err := session.NewSender(ctx, "orders", nil)
	if err != nil {
		t.Fatal(err)
	}
	json1, text, to := "application/json", "text/plain", answers.Address()
	message := func(contentType *string, parts ...string) *amqp.Message {
		m := &amqp.Message{Properties: &amqp.MessageProperties{ContentType: contentType, ReplyTo: &to, MessageID: "m-7"}}
		for _, p := range parts {
			m.Data = append(m.Data, []byte(p))
		}
		return m
	}
	for what, m := range map[string]*amqp.Message{
		"no content type": message(nil, `{}`), "another": message(&text, `{}`), "no JSON": message(&json1, `{`), "two sections": message(&json1, `{}`, `{}`), "none": message(&json1),
	} {
		var rejected *amqp.Error
		if err := orders.Send(ctx, m, nil); !errors.As(err, &rejected) || rejected.Condition != amqp.ErrCondNotAllowed {
			t.Errorf("%s: %v", what, err)
		}
	}
	const data = `{"n": 12345678901234567890.0, "s":"\u0041"}`
	if err := orders.Send(ctx, message(&json1, data), nil); err != nil {
		t.Fatal(err)
	}
	m, _, err := s.ws.Next()
	if err != nil {
		t.Fatal(err)
	}
	var ops []struct {
		Op, Topic, ID, From string
		Data                json.RawMessage
		Done                bool
	}
	if err := json.Unmarshal(m.Data, &ops); err != nil || len(ops) != 1 {
		t.Fatalf("the server got %s, %v, want one operation", m.Data, err)
	}
	if ops[0].Op != "head" || ops[0].Topic != "echo" || !ops[0].Done {
		t.Fatalf("the server got %s, want a head for echo that is done", m.Data)
	}
	if string(ops[0].Data) != data {
		t.Fatalf("the request has the data %s, want %s", ops[0].Data, data)
	}
	s.send(fmt.Sprintf(`[{"op":"head","topic":"echo","id":%q,"to":%q,"data":{"ok" :1},"done":true,"ref":"a"}]`, ops[0].ID, ops[0].From))
	s.expect(`"head:ok"`, `"ref":"a"`)
	s.send(fmt.Sprintf(`[{"op":"body","topic":"echo","id":%q,"to":%q,"data":"late","ref":"b"}]`, ops[0].ID, ops[0].From))
	s.expect(`"body:error"`, `"client_gone"`)
	answer, err := answers.Receive(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	switch p := answer.Properties; {
	case string(answer.GetData()) != `{"ok" :1}`:
		t.Errorf(`the response is %s, want {"ok" :1}`, answer.GetData())
	case p == nil || p.CorrelationID != "m-7":
		t.Errorf("the response has the properties %+v, want the correlation id m-7", p)
	case p.ContentType == nil || *p.ContentType != json1:
		t.Errorf("the response has the properties %+v, want the content type %s", p, json1)
	}
}

// pushedOp is an op as it comes.
type pushedOp struct {
	Op, Topic, ID, From, Role, Code string
	Data                            json.RawMessage
}

// next reads a message of one op; ok is false where the connection has ended.
func (p *relayPeer) next() (o pushedOp, ok bool) {
	p.t.Helper()
	m, _, err := p.ws.Next()
	if err != nil {
		return o, false
	}
	var ops []pushedOp
	if err := json.Unmarshal(m.Data, &ops); err != nil || len(ops) != 1 {
		p.t.Errorf("%v: %d ops where one was wanted", err, len(ops))
		return o, false
	}
	return ops[0], true
}

func jsonMessage(data, replyTo string) *amqp.Message {
	contentType := "application/json"
	m := amqp.NewMessage([]byte(data))
	m.Properties = &amqp.MessageProperties{ContentType: &contentType, MessageID: "m-1"}
	if replyTo != "" {
		m.Properties.ReplyTo = &replyTo
	}
	return m
}

// The ids of requests that were messages can be guessed. Nobody who serves another topic, or another domain, answers them.
func TestOnlyItsTopicAnswersAMessage(t *testing.T) {
	t.Parallel()
	r := startRelay(t)
	session := dialGo(t, r.url())
	answers, err := session.NewReceiver(within(t), "", &amqp.ReceiverOptions{DynamicAddress: true})
	if err != nil {
		t.Fatal(err)
	}
	servers, asked := map[string]*relayPeer{}, map[string]pushedOp{}
	for _, of := range []struct{ domain, topic, token string }{
		{"acme", "echo", "cf-server-Lw0e"}, {"acme", "other", "cf-server-Lw0e"}, {"other", "echo", "cf-other-Hk55"},
	} {
		address := of.domain + "/" + of.topic
		r.ctl(t, "add", address, "relay:"+address)
		s := r.dialIn(t, of.domain, of.token, nil)
		s.send(fmt.Sprintf(`[{"op":"serve","topic":%q}]`, of.topic))
		s.expect(roleActive)
		sender, err := session.NewSender(within(t), address, nil)
		if err != nil {
			t.Fatal(err)
		}
		if o := sendOne(t, sender, jsonMessage(`"who are you?"`, answers.Address())); o != "accepted" {
			t.Fatalf("%s: %s", address, o)
		}
		servers[address] = s
		asked[address], _ = s.next()
	}
	answer := func(from string, q pushedOp) pushedOp {
		own := asked[from]
		servers[from].send(fmt.Sprintf(`[{"op":"head","topic":%q,"id":%q,"to":%q,"data":%q,"done":true}]`, own.Topic, q.ID, own.From, from))
		o, _ := servers[from].next()
		return o
	}
	const mine = "acme/echo"
	for _, foreign := range []string{"acme/other", "other/echo"} {
		if o := answer(foreign, asked[mine]); o.Op != "head:error" || o.Code != "client_gone" {
			t.Errorf("%s answers a request of %s: got %+v, want client_gone", foreign, mine, o)
		}
	}
	if o := answer(mine, asked[mine]); o.Op != "head:ok" {
		t.Errorf("the server that was asked: got %+v, want head:ok", o)
	}
	m, err := answers.Receive(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(m.GetData()), `"`+mine+`"`; got != want {
		t.Errorf("the answer: got %s, want %s", got, want)
	}
}
