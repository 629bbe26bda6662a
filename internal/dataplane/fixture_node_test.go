package dataplane_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/routetable"
)

// router is a node on a free port.
type router struct {
	t     testing.TB
	node  *dataplane.Node
	table *routetable.Table
	url   string
	hop   string // host:port
}

// start runs a node until the test ends. Each route is written as "pattern --> address".
func start(t testing.TB, o dataplane.Options, rows ...string) *router {
	t.Helper()
	return startAtTable(t, routetable.New(), o, rows...)
}

// startAtTable is start with a given table, which may have a state directory.
func startAtTable(t testing.TB, table *routetable.Table, o dataplane.Options, rows ...string) *router {
	t.Helper()
	for _, r := range rows {
		pattern, address, _ := strings.Cut(r, " --> ")
		if _, err := table.Add(pattern, address); err != nil {
			t.Fatal(err)
		}
	}
	if o.Memory == 0 {
		o.Memory = 16 << 30 // whatever the machine has
	}
	if o.Network == nil {
		o.Network = networkOf(t)
	}
	n := dataplane.New(admin.New(table, admin.Options{}), o)
	addr, err := n.ListenWith(dataplane.ListenOptions{
		Address: "127.0.0.1:0",
		SASL:    dataplane.Mechanisms(), // ANONYMOUS, also beside users
		// go-amqp cannot list the outcomes, and most tests want the true one. settle_rejection_test.go tests the default.
		PassFailures: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		n.Stop(ctx)
		if err := n.ConsistencyCheck(); err != nil {
			t.Error(err)
		}
	})
	return &router{t: t, node: n, table: table, url: "amqp://" + addr.String(), hop: addr.String()}
}

// within returns a context that ends if the test is stuck.
func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// dial connects a go-amqp client by the test's network.
func (r *router) dial(ctx context.Context, o *amqp.ConnOptions) (*amqp.Conn, error) {
	nc, err := networkOf(r.t).Dial(ctx, strings.TrimPrefix(r.url, "amqp://"))
	if err != nil {
		return nil, err
	}
	return amqp.NewConn(ctx, nc, o)
}

// session opens a new connection of go-amqp, and returns its session.
func (r *router) session() *amqp.Session { return r.sessionBy(nil) }

func (r *router) sessionBy(o *amqp.ConnOptions) *amqp.Session {
	r.t.Helper()
	c, err := r.dial(within(r.t), o)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { c.Close() })
	s, err := c.NewSession(within(r.t), nil)
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

// receiver attaches a receiver of go-amqp on a connection of its own.
func (r *router) receiver(address string, o *amqp.ReceiverOptions) *amqp.Receiver {
	r.t.Helper()
	rcv, err := r.session().NewReceiver(within(r.t), address, o)
	if err != nil {
		r.t.Fatal(err)
	}
	return rcv
}

// sender attaches a sender of go-amqp on a connection of its own.
func (r *router) sender(target string) *amqp.Sender {
	r.t.Helper()
	s, err := r.session().NewSender(within(r.t), target, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

// message returns a message of go-amqp. It has no address if to is empty.
func message(to, body string) *amqp.Message {
	m := amqp.NewMessage([]byte(body))
	if to != "" {
		m.Properties = &amqp.MessageProperties{To: &to}
	}
	return m
}

// take receives a message, and accepts it.
func (r *router) take(rcv *amqp.Receiver) *amqp.Message {
	r.t.Helper()
	m, err := rcv.Receive(within(r.t), nil)
	if err != nil {
		r.t.Fatal(err)
	}
	if err := rcv.AcceptMessage(within(r.t), m); err != nil {
		r.t.Fatal(err)
	}
	return m
}

// outcome sends a message and names its outcome.
func (r *router) outcome(s *amqp.Sender, m *amqp.Message) string {
	receipt, err := s.SendWithReceipt(within(r.t), m, nil)
	if err != nil {
		return err.Error()
	}
	state, err := receipt.Wait(within(r.t))
	if err != nil {
		return err.Error()
	}
	name := fmt.Sprintf("%T", state)
	return name[strings.LastIndex(name, ".State")+len(".State"):]
}

// condition is the condition of a rejection, "" for none.
func condition(err error) string {
	if e, ok := errors.AsType[*amqp.Error](err); ok {
		return string(e.Condition)
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// until waits for what comes to be true by itself.
func (r *router) until(what string, ok func() bool) {
	r.t.Helper()
	if !poll.Until(30*time.Second, 2*time.Millisecond, ok) {
		r.t.Fatalf("not yet: %s", what)
	}
}

// encoded returns the bytes of a message.
func encoded(t testing.TB, m *wire.Message) []byte {
	t.Helper()
	b, err := m.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// edited fails the test if an edit of the table was refused.
func (r *router) edited(_ routetable.Change, err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}
