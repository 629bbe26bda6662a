package survey

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func at(second int64) time.Time { return time.Unix(second, 0) }

func linkTo(address, hop string, isSender bool) Link {
	return Link{Address: address, Name: address, Hop: hop, IsSender: isSender, Client: "shop"}
}

func partOf(s *Survey, now *Census) *Report {
	return s.Report(now, "", func(string) bool { return true })
}

func TestMembersAreMergedIntoOneReport(t *testing.T) {
	a, b, now := New(at(1)), New(at(2)), NewCensus()
	sent := a.Join(linkTo("/queues/orders", "amqp://old", true), at(3))
	sent.Add(2, at(4))
	now.Links[sent], now.Unsettled[sent], now.Transactions = 1, 2, [][]*Tally{{sent}}
	b.Join(linkTo("/queues/orders", "amqp://old", true), at(3)).Add(3, at(5))

	// One member has seen the subscription begin, and the other has seen it end.
	id := SubscriptionID{"audit", "shop", "amqp://old"}
	a.NoteSubscription(sent, id, at(6))
	b.NoteUnsubscribe(id, at(7))

	got, _ := json.Marshal(Merge(partOf(a, now), partOf(b, NewCensus())))
	const want = `{"since":"1970-01-01T00:00:02Z","dropped":0,"members":[],"addresses":[{"address":"/queues/orders","kind":"queue","uses":["transactions"],` +
		`"senders":[{"hop":"amqp://old","links":1,"messages":5,"unsettled":2,"openTransactions":1,"firstMessage":"1970-01-01T00:00:04Z","lastMessage":"1970-01-01T00:00:05Z","clients":["shop"]` +
		`,"way":{"address":"/queues/orders","name":"/queues/orders"}}],` +
		`"receivers":[],"subscriptions":[],"transactions":[{"receives":[],"sends":["/queues/orders"]}],"homeless":true,"backlog":null}]}`
	if string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestAFullSurveyDropsAnAddressThatNoLinkHolds(t *testing.T) {
	s := New(at(0))
	s.Join(linkTo("held", "old", true), at(0))
	for i := range MaxAddresses + 9 {
		s.Leave(s.Join(linkTo(fmt.Sprint(i), "old", true), at(1)))
	}
	if len(s.records) != MaxAddresses || s.dropped != 10 {
		t.Errorf("the survey has %d addresses and has dropped %d, want %d and 10", len(s.records), s.dropped, MaxAddresses)
	}
	if s.records["held"] == nil || s.records[fmt.Sprint(MaxAddresses+8)] == nil {
		t.Errorf("the held address has the record %v and the newest %v, want both to have one", s.records["held"], s.records[fmt.Sprint(MaxAddresses+8)])
	}
}

func TestAReplyIsFoldedWithTheTemporaryQueueThatItNames(t *testing.T) {
	s := New(at(0))
	made := linkTo("4f1c", "old", false)
	made.Kind = Temporary
	s.Join(made, at(1))
	s.Join(linkTo("4f1c", "old", true), at(2))
	if len(s.records) != 1 || s.records["(temporary at old)"] == nil {
		t.Errorf("got %v", s.records)
	}
}

func TestFurtherTransactionsAreJoinedToTheLast(t *testing.T) {
	s := New(at(0))
	in := s.Join(linkTo("in", "old", false), at(1))
	for i := range maxTransactions + 2 {
		s.NoteTransaction([]*Tally{in, s.Join(linkTo(fmt.Sprint("out", i), "old", true), at(1))})
	}
	list := in.record.transactions
	if got := strings.Join(list[len(list)-1].Sends, " "); len(list) != maxTransactions || got != "out15 out16 out17" {
		t.Errorf("%d transactions, the last sends to %s", len(list), got)
	}
}

func annotated(key string, value any) []byte {
	m := wire.Message{MessageAnnotations: wire.Map{{Key: wire.Symbol(key), Value: value}}, Data: [][]byte{{1}}}
	encoded, _ := m.Append(nil)
	return encoded
}

func TestAMessageShowsItsTraitsWithoutAnAllocation(t *testing.T) {
	for name, c := range map[string]struct {
		head         []byte
		isFromClient bool
		want         Traits
	}{
		"a JMS queue":               {annotated("x-opt-jms-dest", int8(0)), true, Traits{Kind: Queue}},
		"a JMS topic":               {annotated("x-opt-jms-dest", int8(1)), true, Traits{Kind: Topic}},
		"a temporary queue":         {annotated("x-opt-jms-dest", int8(2)), true, Traits{Kind: Temporary}},
		"a topic's copy in a queue": {annotated("x-opt-jms-dest", int8(1)), false, Traits{}},
		"a delivery time":           {annotated("x-opt-delivery-time", int64(1_800_000_000_000)), true, Traits{Uses: Delays}},
		"no delay":                  {annotated("x-opt-delivery-delay", int64(0)), true, Traits{}},
		"the start of a stream":     {annotated("x-stream-offset", uint64(0)), false, Traits{Kind: Stream}},
	} {
		var got Traits
		if n := testing.AllocsPerRun(5, func() { got = ReadMessage(c.head, c.isFromClient) }); got != c.want || n > 0 {
			t.Errorf("%s: got %v with %v allocations, want %v", name, got, n, c.want)
		}
	}
}

func TestALinkShowsItsTraits(t *testing.T) {
	filter := func(name wire.Symbol, value any) wire.Map {
		return wire.Map{{Key: wire.Symbol("f"), Value: wire.Described{Descriptor: name, Value: value}}}
	}
	queue := wire.Source{Address: "/queues/q"}
	copied := wire.Source{Address: "/queues/q", DistributionMode: "copy"}
	for name, c := range map[string]struct {
		asked, answer wire.Source
		want          Traits
	}{
		"a dynamic node":    {wire.Source{Dynamic: true}, queue, Traits{Kind: Temporary}},
		"a selector":        {wire.Source{Filter: filter(wire.SelectorFilter, "a=1")}, queue, Traits{Unknown, Selectors}},
		"an empty selector": {wire.Source{Filter: filter(wire.SelectorFilter, "")}, queue, Traits{Kind: Unknown}},
		"an offset":         {wire.Source{Filter: filter("rabbitmq:stream-offset-spec", "first")}, queue, Traits{Kind: Stream}},
		"a stream":          {queue, copied, Traits{Kind: Stream}},
		"a browser":         {copied, copied, Traits{Kind: Unknown}},
	} {
		if got := ReadLink(&wire.Attach{Role: wire.RoleReceiver, Source: &c.asked}, &wire.Attach{Source: &c.answer}); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func FuzzReadMessage(f *testing.F) {
	f.Add(annotated("x-opt-jms-dest", int8(1)), true)
	f.Fuzz(func(_ *testing.T, head []byte, isFromClient bool) { ReadMessage(head, isFromClient) })
}
