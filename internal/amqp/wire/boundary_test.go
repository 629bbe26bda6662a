package wire_test

import (
	"math/rand/v2"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The scanner is the yardstick: a prefix ends at a boundary exactly where it scans without error.
func TestTheSectionTrackerAgreesWithTheScanner(t *testing.T) {
	messages := []*wire.Message{
		{Data: [][]byte{nil, make([]byte, 3), make([]byte, 300), {0}}},
		{
			Header: &wire.Header{Durable: true}, Properties: &wire.Properties{To: "a", HasTo: true},
			MessageAnnotations: wire.Map{{Key: wire.Symbol("x-a"), Value: uint64(7)}},
			Data:               [][]byte{make([]byte, 1000)}, Footer: wire.Map{{Key: wire.Symbol("x-b"), Value: "c"}},
		},
	}
	payloads := [][]byte{
		[]byte("\x00\xa3\x10amqp:data:binary\xa0\x01x\x00\x80\x00\x00\x00\x00\x00\x00\x00\x75\xa0\x00"),
		[]byte("\x00\x53\x70\x45\x00\x53\x77\x00\x53\x01\x98" + "0123456789abcdef"),
	}
	for _, m := range messages {
		payload, err := m.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		payloads = append(payloads, payload)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for _, payload := range payloads {
		for end := range len(payload) + 1 {
			var tracker wire.SectionTracker
			cut := random.IntN(end + 1)
			tracker.Advance(payload[:cut])
			tracker.Advance(payload[cut:end])
			if want := wire.ScanMessage(payload[:end], new(wire.Sections)) == nil; tracker.AtBoundary() != want {
				t.Fatalf("%x cut at %d: got %v, want %v", payload[:end], cut, !want, want)
			}
		}
	}
}

func FuzzSectionTracker(f *testing.F) {
	f.Add([]byte("\x00\x53\x75\xa0\x01x"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		var whole, bytewise wire.SectionTracker
		whole.Advance(payload)
		for i := range payload {
			bytewise.Advance(payload[i : i+1])
		}
		if whole != bytewise {
			t.Fatalf("in one piece %+v, byte by byte %+v", whole, bytewise)
		}
	})
}
