package dataplane

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberwire"
)

func TestPassesAreRecordedAndRemovedWithoutAllocation(t *testing.T) {
	m := &delivery{plan: &plan{address: "A"}}
	m.Payload = scanned(t, "A", nil).Payload
	wire.ScanHead(m.Payload, &m.scan)
	bare := m.Payload[m.scan.Bare:]
	head := make([]byte, 0, 1024)
	var via wire.List
	for _, node := range []string{"0123456789abcdef", "1123456789abcdef", "2123456789abcdef"} {
		if n := testing.AllocsPerRun(10, func() { head = m.appendAnnotations(head[:0], new(markerOf(node)), onward{}) }); n > 0 {
			t.Errorf("pass %d: %v allocations", len(via)+1, n)
		}
		m.Payload = slices.Concat(head, bare)
		if err := wire.ScanHead(m.Payload, &m.scan); err != nil {
			t.Fatal(err)
		}
		via = append(via, node)
		wasRouted := func(address string) bool {
			return bytes.Contains(m.annotation(passesKey), appendPassMark(nil, node, address))
		}
		if got, _, err := wire.ParseValue(m.annotation(viaKey)); !reflect.DeepEqual(got, via) || !wasRouted("A") || wasRouted("B") {
			t.Fatalf("via is %v (%v), want %v; passes %q", got, err, via, m.annotation(passesKey))
		}
	}
	m.readMarks()
	if n := testing.AllocsPerRun(10, func() { head = m.appendPlain(head[:0]) }); n > 0 || len(head) > 0 {
		t.Errorf("toward a receiver: %v allocations, annotations %q", n, head)
	}
}

func TestAMalformedViaListIsBegunAgain(t *testing.T) {
	for _, list := range []string{"", "\x45", "\xa1\x01x", "\xc0\x02\x01\xa1", "\xc0\x09\x01"} {
		if got := wire.AppendListWithString(nil, []byte(list), "n"); string(got) != "\xc0\x04\x01\xa1\x01n" {
			t.Errorf("%q becomes %q", list, got)
		}
	}
}

func FuzzReceiversAnnotation(f *testing.F) {
	f.Add(appendWith(nil, nil, wire.CodeDeliveryAnnotations, memberwire.Key, memberwire.Entry{ID: 7, Retry: -1}.Append([]byte{0xa0, 5, 0})), uint32(0))
	f.Fuzz(func(t *testing.T, payload []byte, format uint32) {
		m := &Message{Payload: payload, Format: format}
		if format != 0 {
			m.scanOpaque(true)
		} else if wire.ScanHead(payload, &m.scan) != nil {
			return
		}
		m.scanFromMember()
		receivers, _ := m.receivers()
		if len(receivers) == 0 {
			return
		}
		entries, _ := memberwire.ParseEntries(receivers[1:])
		var encoded []byte
		for _, e := range entries {
			encoded = e.Append(encoded)
		}
		if again, ok := memberwire.ParseEntries(encoded); !ok || !slices.Equal(again, entries) {
			t.Errorf("got %v, want %v", again, entries)
		}
	})
}
