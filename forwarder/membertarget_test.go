package forwarder

import (
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func FuzzReceiversAnnotation(f *testing.F) {
	f.Add(appendWith(nil, nil, wire.CodeDeliveryAnnotations, receiversKey, receiversEntry{id: 7, retry: -1}.append([]byte{0xa0, 5, 0})), uint32(0))
	f.Fuzz(func(t *testing.T, payload []byte, format uint32) {
		m := &Message{Payload: payload, Format: format}
		if format != 0 {
			m.scanOpaque(true)
		} else if wire.ScanHead(payload, &m.scan) != nil {
			return
		}
		if !m.readReceivers() {
			return
		}
		entries, _ := parseReceivers(m.extra.receivers.Of(payload)[1:])
		var encoded []byte
		for _, e := range entries {
			encoded = e.append(encoded)
		}
		if again, ok := parseReceivers(encoded); !ok || !slices.Equal(again, entries) {
			t.Errorf("got %v, want %v", again, entries)
		}
	})
}
