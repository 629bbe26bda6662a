package dataplane_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// Messages that are looked up together go on in their order and are answered, before whatever follows them in the same read.
func TestGatheredMessagesComeBeforeWhatFollows(t *testing.T) {
	const burst = 97 // one whole gathering, and a part of one
	transfer := func(p *rawClient, handle, id uint32, to string) {
		payload, _ := body(to, int(id)+1).Append(nil)
		p.out = wire.AppendTransferFrame(p.out, 0, &wire.Transfer{Handle: handle, DeliveryID: id, HasDeliveryID: true, Tag: []byte{byte(id)}, HasTag: true}, payload)
	}
	for _, c := range []struct {
		name   string
		follow func(p *rawClient, id uint32)
		more   int // messages for alice in that
	}{
		{"nothing", func(*rawClient, uint32) {}, 0},
		{"a message of a link with a target", func(p *rawClient, id uint32) { transfer(p, 1, id, "alice") }, 1},
		{"a detach", func(p *rawClient, _ uint32) { p.frame((&wire.Detach{Closed: true}).Append) }, 0},
		{"a transfer that ends the link", func(p *rawClient, id uint32) { p.frame((&wire.Transfer{DeliveryID: id, HasDeliveryID: true}).Append) }, 0},
		{"a transfer that ends the session", func(p *rawClient, id uint32) { transfer(p, 9, id, "alice") }, 0},
		{"what is no frame", func(p *rawClient, _ uint32) { p.out = append(p.out, make([]byte, 8)...) }, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			alice := r.recv("alice")
			alice.credit(100)
			r.recv("bob")
			p := connectRaw(t, r, "sender")
			for i, target := range []string{"", "alice"} {
				p.frame((&wire.Attach{Name: "to " + target, Handle: uint32(i), Role: wire.RoleSender, Source: &wire.Source{},
					Target: &wire.Target{Address: target, HasAddress: i > 0}, HasInitialDeliveryCount: true}).Append)
				p.await(t, wire.CodeFlow)
			}
			transfer(p, 0, 0, "bob")
			for id := range uint32(burst) {
				transfer(p, 0, 1+id, "alice")
			}
			transfer(p, 0, burst+1, "nobody")
			c.follow(p, burst+2)
			var d wire.Disposition
			if d.Parse(p.await(t, wire.CodeDisposition)); d.First != burst+1 || wire.PeekState(d.State) != wire.Rejected {
				t.Errorf("got %+v, want the message to nobody rejected", d)
			}
			var sizes []int
			for n := range burst + c.more {
				sizes = append(sizes, alice.message(n).size)
			}
			if !slices.IsSorted(sizes) {
				t.Errorf("got messages of %v bytes, want each longer than the last", sizes)
			}
		})
	}
}

// Messages for a name with many predicates are looked up together. Each still goes where it would alone.
func TestGatheredMessagesFollowTheirOwnPredicates(t *testing.T) {
	t.Parallel()
	const customers, burst = 300, 90
	r := start(t, dataplane.Options{})
	route := func(customer int, to string) {
		r.rows(row{"orders", fmt.Sprintf("route:%s/%d", to, customer), []routetable.Column{routetable.WithSelector(fmt.Sprint("customer = ", customer))}})
	}
	receivers, want := map[string]*manualClient{}, map[string][]int64{}
	for _, name := range []string{"even", "odd", "other"} {
		receivers[name] = r.accepting(name)
		r.rows(row{name + "/*", "route:" + name, nil})
	}
	destinations := make([]string, customers)
	for i := range destinations {
		destinations[i] = []string{"even", "odd"}[i%2]
		route(i, destinations[i])
	}
	s := r.sendAsRouter("")
	for round := range 4 { // Later rounds find the plans of earlier ones.
		s.until("credit", func() bool { return s.link.Credit() >= burst })
		sent := make([]dispatch, burst)
		s.conn.Do(func() {
			for i := range sent {
				m, customer, to := body("orders", 1), int64(i*3), destinations[i*3]
				if i%7 == round { // Its name changes after the first question has been asked.
					m, to = givenName("other", "orders"), "other"
				}
				m.ApplicationProperties = wire.Map{{Key: "customer", Value: customer}}
				payload, _ := m.Append(nil)
				sent[i].out.Context = &sent[i]
				s.link.Send(&sent[i].out, false, 0, nil, payload)
				want[to] = append(want[to], customer)
			}
		})
		for i := range sent {
			if got := s.outcome(&sent[i]); got != "accepted" {
				t.Fatalf("round %d, message %d: got %s", round, i, got)
			}
		}
		if round == 2 {
			r.table.Delete("orders", "route:even/30")
			destinations[30] = "odd"
			route(30, "odd")
		}
	}
	for name, h := range receivers {
		var got []int64
		for i := range h.arrived() {
			got = append(got, h.message(i).message.ApplicationProperties[0].Value.(int64))
		}
		if !slices.Equal(got, want[name]) {
			t.Errorf("%s got the customers\n%v, want\n%v", name, got, want[name])
		}
	}
}
