package amqp

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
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
				x.Note(payload)
			}
			x.EndLink()
			if first, second := x.Repeats(c.arrives), x.Repeats(c.arrives); first != c.want || second {
				t.Errorf("Repeats is %t and then %t, want %t and then false", first, second, c.want)
			}
		})
	}
}
