package amqp

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/testutil/bubble"
)

func TestDoubtsTakeNoNewMessageForARepeat(t *testing.T) {
	message := func(id any, deliveries uint32) []byte {
		m := wire.Message{Header: &wire.Header{DeliveryCount: deliveries}, Properties: &wire.Properties{MessageID: id}, Data: [][]byte{[]byte("on")}}
		payload, err := m.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		return payload
	}
	cases := map[string]struct {
		accepted [][]byte
		arrives  []byte
		want     bool
	}{
		"the same message-id is a repeat":        {[][]byte{message("1", 0), message("2", 0)}, message("2", 0), true},
		"another message-id is new":              {[][]byte{message("1", 0)}, message("2", 1), false},
		"an equal redelivery is a repeat":        {[][]byte{message(nil, 0)}, message(nil, 1), true},
		"an equal first delivery is new":         {[][]byte{message(nil, 0)}, message(nil, 0), false},
		"among equal messages nothing is proven": {[][]byte{message(nil, 0), message(nil, 0)}, message(nil, 1), false},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			var x Doubts
			for _, payload := range c.accepted {
				x.Note(payload, "outcome")
			}
			x.EndLink()
			if first, second := x.Take(c.arrives) == "outcome", x.Take(c.arrives) != ""; first != c.want || second {
				t.Errorf("it is a repeat: %t and then %t, want %t and then false", first, second, c.want)
			}
		})
	}
}

func TestDoubtsOutlastALinkThatCouldNotGetTheirMessages(t *testing.T) {
	payload, err := (&wire.Message{Properties: &wire.Properties{MessageID: "1"}, Data: [][]byte{[]byte("on")}}).Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	cases := map[string]struct {
		hasCredit bool
		lasts     time.Duration
		want      bool
	}{
		"a link without credit":       {false, time.Hour, true},
		"a link that is left at once": {true, time.Millisecond, true},
		"a link that has waited":      {true, time.Minute, false},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var x Doubts
				x.Note(payload, "outcome")
				if x.EndLink(); c.hasCredit {
					x.NoteCredit()
				}
				time.Sleep(c.lasts)
				if x.EndLink(); (x.Take(payload) != "") != c.want {
					t.Errorf("it is a repeat: %t after the second link, want %t", !c.want, c.want)
				}
			})
		})
	}
}
