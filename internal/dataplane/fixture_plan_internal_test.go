package dataplane

import (
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// scanned returns a message as the node has it after its arrival.
func scanned(t testing.TB, to string, properties map[string]any) *Message {
	source := &amqp.Message{ApplicationProperties: properties, Value: "x"}
	if to != "" {
		source.Properties = &amqp.MessageProperties{To: &to}
	}
	payload, err := source.MarshalBinary()
	m := &Message{Payload: payload}
	if err != nil || wire.ScanHead(payload, &m.scan) != nil {
		t.Fatal("the message cannot be encoded", err)
	}
	return m
}
