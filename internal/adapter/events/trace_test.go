package events_test

import (
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
)

func TestEventsBetweenComponentsAreTraced(t *testing.T) {
	n := startNode(t)
	trace, err := n.core.Traces().Start(admin.Caller{Role: access.RoleOperator}, "event:req/T")
	if err != nil {
		t.Fatal(err)
	}
	defer trace.Close()
	n.component(`{"op":"hello","name":"Mail"}`, `{"op":"subscribe","type":"T","direction":"request"}`)
	shop := n.component(`{"op":"hello","name":"Shop"}`,
		`{"op":"event","ref":1,"id":"1","type":"Other"}`, `{"op":"event","ref":2,"id":"2","type":"T"}`)

	records := trace.Take().Messages
	if len(records) != 1 {
		t.Fatalf("got %d records, want 1", len(records))
	}
	m := records[0]
	if m.Sender != "event:Shop" || m.Address != "event:req/T" || m.Outcome != "accepted" {
		t.Errorf("the trace shows %s to %s, %s; want event:Shop to event:req/T, accepted", m.Sender, m.Address, m.Outcome)
	}
	if want := (admin.TracedRoute{Pattern: "event:req/T", Address: "event-conn:Mail"}); !slices.Contains(m.Routes, want) {
		t.Errorf("the trace shows the routes %+v, want %+v among them", m.Routes, want)
	}
	if want := []admin.TracedCopy{{Hop: "event-conn:Mail", Outcome: "accepted"}}; !slices.Equal(m.Copies, want) {
		t.Errorf("the trace shows the copies %+v, want %+v", m.Copies, want)
	}

	// The node traces an event that also has an AMQP receiver, and there is no second record.
	receiver := n.receiver("event:req/T")
	say(shop, `{"op":"event","ref":3,"id":"3","type":"T"}`)
	n.read(shop)
	n.receive(receiver)
	for records = trace.Take().Messages; len(records) == 0; records = trace.Take().Messages {
		select {
		case <-trace.Ready():
		case <-n.grace.Done():
			t.Fatal("the event was not traced")
		}
	}
	if len(records) != 1 || len(records[0].Copies) < 2 {
		t.Errorf("the trace has %+v, want one record with at least 2 copies", records)
	}
	if records[0].Sender != m.Sender || records[0].Remote != m.Remote {
		t.Errorf("the trace shows the sender %s at %s, want %s at %s", records[0].Sender, records[0].Remote, m.Sender, m.Remote)
	}
}
