package dataplane_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

// hostProgram embeds a node.
type hostProgram struct {
	t    *testing.T
	ctx  context.Context
	node *dataplane.Node
}

func newHostProgram(t *testing.T, o dataplane.Options, routes string) hostProgram {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	h := hostProgram{t: t, ctx: ctx}
	table, err := routetable.Load(strings.NewReader(routes))
	h.must(err)
	h.node, err = dataplane.NewNode(table, o)
	h.must(err)
	t.Cleanup(func() { h.node.Stop(ctx) })
	return h
}

func (h hostProgram) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h hostProgram) listen(mechanisms ...string) (url string) {
	addr, err := h.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", SASL: mechanisms})
	h.must(err)
	return "amqp://" + addr.String()
}

func (h hostProgram) client(o messenger.Options) *messenger.Messenger {
	m, err := messenger.New(o)
	h.must(err)
	h.t.Cleanup(func() { m.Close(h.ctx) })
	return m
}

func (h hostProgram) payload(to string) []byte {
	payload, err := text(to, "0").Append(nil)
	h.must(err)
	return payload
}

// outletFunc is an outlet, and the scheme that leads to it.
type outletFunc func([]*dataplane.Copy)

func (f outletFunc) Outlet(*routetable.Hop, *routetable.Route, string) dataplane.Outlet { return f }
func (outletFunc) Present() bool                                                        { return true }
func (outletFunc) Busy() int                                                            { return 0 }

func (f outletFunc) Deliver(batch []*dataplane.Copy) (int, error) {
	f(batch)
	return len(batch), nil
}

type tokensFunc func() *access.Account

func (f tokensFunc) Verify(context.Context, string) (*access.Account, error) { return f(), nil }

func TestEmbeddedSendCopiesItsPayloadAndGoesByItsAddress(t *testing.T) {
	last := newHostProgram(t, dataplane.Options{}, "a --> null")
	url := last.listen()
	m := last.client(messenger.Options{Prefetch: 1})
	_, err := m.Subscribe(last.ctx, url+"/b", nil)
	last.must(err)
	for _, h := range []hostProgram{last, newHostProgram(t, dataplane.Options{}, "* --> "+url)} {
		payload := h.payload("a")
		for i := range byte(10) {
			payload[len(payload)-1] = i
			h.node.Send("b", payload)
		}
		for i := range byte(10) {
			d, err := m.Get(h.ctx)
			h.must(err)
			h.must(d.Accept())
			if d.Message.Body[0] != i {
				t.Errorf("got %v, want %d", d.Message.Body, i)
			}
		}
	}
}

func TestEmbeddedStopWaitsForAFunctionThatKeepsItsBatch(t *testing.T) {
	h := newHostProgram(t, dataplane.Options{}, "q --> peer:f\nq* --> peer:f")
	var copies, accepted atomic.Int32
	h.node.Handle("peer", outletFunc(func(batch []*dataplane.Copy) {
		copies.Add(int32(len(batch)))
		time.AfterFunc(50*time.Millisecond, func() { dataplane.SettleAll(batch, dataplane.Outcome{Kind: wire.Accepted}) })
	}))
	inlet := h.node.NewInlet(dataplane.InletOptions{})
	for range 20 {
		h.must(inlet.Send(h.payload("q"), func(dataplane.Outcome) { accepted.Add(1) }))
	}
	inlet.Flush()
	h.node.Stop(h.ctx)
	h.must(h.ctx.Err())
	if copies.Load() != 20 || accepted.Load() != 20 {
		t.Errorf("got %d copies and %d outcomes, want 20 of each", copies.Load(), accepted.Load())
	}
}

func TestEmbeddedStopReleasesWhatWaitsAndRefusesMore(t *testing.T) {
	for _, deadLetter := range []string{"", "letters"} {
		h := newHostProgram(t, dataplane.Options{DeadLetter: deadLetter}, "* --> amqp://"+ports.Reserve(t))
		outcomes := make(chan dataplane.Outcome, 1)
		inlet := h.node.NewInlet(dataplane.InletOptions{})
		h.must(inlet.Send(h.payload("q"), func(o dataplane.Outcome) { outcomes <- o }))
		inlet.Flush()
		ended, cancel := context.WithCancel(h.ctx)
		cancel()
		h.node.Stop(ended)
		if len(outcomes) == 0 || (<-outcomes).Kind != wire.Released {
			t.Errorf("with the dead letter %q, the message was not released", deadLetter)
		}
		if inlet.Send(h.payload("q"), nil) == nil || h.node.Send("q", h.payload("q")) {
			t.Error("a stopped node takes a message")
		}
	}
}

func TestEmbeddedLoginsDoNotPanic(t *testing.T) {
	const token = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.c2ln"
	valid := tokensFunc(func() *access.Account { return &access.Account{Name: "a", Expires: time.Now().Add(time.Hour)} })
	for _, x := range []struct {
		name, mechanism string
		access          dataplane.Access
		want            error
	}{
		{"no passwords", "PLAIN", dataplane.Access{Users: staff{}}, messenger.ErrAuthentication},
		{"no passwords", "SCRAM-SHA-256", dataplane.Access{Users: staff{}}, messenger.ErrAuthentication},
		{"a function", "PLAIN", dataplane.Access{Tokens: valid}, nil},
		{"no account", "PLAIN", dataplane.Access{Tokens: tokensFunc(func() *access.Account { return nil })}, messenger.ErrAuthentication},
	} {
		h := newHostProgram(t, dataplane.Options{Access: x.access}, "")
		_, err := h.client(messenger.Options{User: "a", Password: token}).Subscribe(h.ctx, h.listen(x.mechanism)+"/q", nil)
		if !errors.Is(err, x.want) {
			t.Errorf("%s, by %s: got %v, want %v", x.name, x.mechanism, err, x.want)
		}
	}
}

func TestEmbeddedOptionsThatCannotWorkAreRefused(t *testing.T) {
	for want, o := range map[string]dataplane.Options{
		"Access.Tokens": {Access: dataplane.Access{Tokens: tokensFunc(nil)}},
		"HopKey":        {Hops: dataplane.Hops{By: map[string]*dataplane.Hop{"amqp://broker": {}}}},
	} {
		if _, err := dataplane.NewNode(routetable.New(), o); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	h := newHostProgram(t, dataplane.Options{}, "")
	for want, o := range map[string]dataplane.ListenOptions{"mechanism": {SASL: []string{"plain"}}, "certificate": {TLS: &tls.Config{}}} {
		o.Address = "127.0.0.1:0"
		if _, err := h.node.ListenWith(o); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// staff is a set of users of whom nobody has a password.
type staff struct{}

func (staff) Account(string) *access.Account { return nil }
func (staff) Logins() *amqp.Logins           { return nil }
