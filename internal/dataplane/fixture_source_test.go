package dataplane_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// pull gives the router one source, named in.
func (r *router) pull(s dataplane.Source) {
	r.t.Helper()
	s.Name = "in"
	if err := r.node.SetSources([]dataplane.Source{s}); err != nil {
		r.t.Fatal(err)
	}
}

// source returns the state of the node's first source.
func (r *router) source() dataplane.SourceState { return r.node.Sources()[0] }

// awaitSource waits for a state whose reason or last error has a text.
func (r *router) awaitSource(state, text string) {
	r.t.Helper()
	defer func() {
		if r.t.Failed() {
			r.t.Logf("the source: %+v", r.source())
		}
	}()
	r.until(state+" "+text, func() bool {
		s := r.source()
		return s.State == state && strings.Contains(s.WaitingFor+s.LastError, text)
	})
}

// awaitAccepted waits until the broker has n acceptances, and checks that it got no other outcome.
func (r *router) awaitAccepted(b *queueBroker, n int) {
	r.t.Helper()
	r.until(fmt.Sprint(n, " accepted"), func() bool { return b.state().accepted >= n })
	if s := b.state(); s.accepted != n || len(s.others) > 0 {
		r.t.Errorf("got %d accepted and the outcomes %v, want %d accepted", s.accepted, s.others, n)
	}
}

// addRoute adds a route without columns, or fails the test.
func (r *router) addRoute(pattern, address string) {
	r.t.Helper()
	if _, err := r.table.Add(pattern, address); err != nil {
		r.t.Fatal(err)
	}
}

// numberedTexts returns n messages whose bodies count from 0.
func numberedTexts(to string, n int) (all []*wire.Message) {
	for i := range n {
		all = append(all, text(to, fmt.Sprint(i)))
	}
	return all
}

// setDeadLetter sets the dead letter of the whole node.
func (r *router) setDeadLetter(name string) {
	r.t.Helper()
	if err := r.node.SetDeadLetter(name); err != nil {
		r.t.Fatal(err)
	}
}

// chainOf starts routers that each route an address to the next.
func chainOf(t *testing.T, routers int, o dataplane.Options, address string) (first, last *router) {
	last = start(t, o)
	first = last
	for range routers - 1 {
		first = start(t, o, address+" --> "+first.url)
	}
	return first, last
}

// failsOnBad fails for the messages whose body begins with "bad".
func failsOnBad(how failure) brokerScript {
	return brokerScript{fails: func(m *wire.Message) failure {
		if strings.HasPrefix(string(m.Data[0]), "bad") {
			return how
		}
		return nil
	}}
}

// withDeadLetter has the router's dead letters go to a receiver.
func (r *router) withDeadLetter() *manualClient {
	r.setDeadLetter("DEAD")
	return r.accepting("DEAD")
}
