package messenger

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

const (
	offsetFilter     wire.Symbol = "rabbitmq:stream-offset-spec"
	offsetAnnotation string      = "x-stream-offset"
)

var errNoStream = errors.New("the peer does not apply the stream offset: it needs a stream at RabbitMQ")

// streamPosition is where the next link to a stream begins. The lock of the subscription's one
// endpoint guards it.
type streamPosition struct {
	start   any // the filter's value until a message has come
	next    uint64
	hasNext bool
}

// newStreamPosition parses SubscribeOptions.StreamOffset. It returns nil for nil.
func newStreamPosition(offset any) (*streamPosition, error) {
	at, isTime := offset.(time.Time)
	switch number := reflect.ValueOf(offset); {
	case offset == nil:
		return nil, nil
	case offset == "first", offset == "last", offset == "next":
		return &streamPosition{start: offset}, nil
	case isTime:
		return &streamPosition{start: wire.TimestampOf(at)}, nil
	case number.CanUint():
		return &streamPosition{start: number.Uint()}, nil
	case number.CanInt() && number.Int() >= 0:
		return &streamPosition{start: uint64(number.Int())}, nil
	}
	return nil, fmt.Errorf(`StreamOffset is %#v: use "first", "last", "next", an integer from 0, or a time.Time`, offset)
}

func (p *streamPosition) filter() wire.KV {
	value := p.start
	if p.hasNext {
		value = p.next
	}
	return wire.KV{Key: offsetFilter, Value: wire.Described{Descriptor: offsetFilter, Value: value}}
}

// fixStart replaces a start that is relative to the stream's end, once a link has used it. Another
// link would otherwise skip what was published in between.
func (p *streamPosition) fixStart() {
	if p.start == "next" || p.start == "last" {
		p.start = wire.TimestampOf(time.Now())
	}
}

// advance moves past a message that has come.
func (p *streamPosition) advance(message []byte) {
	if offset, ok := offsetOf(message); ok {
		p.next = offset + 1
		p.hasNext = true
	}
}

// rewind moves back to a message that was unsettled when its link ended.
func (p *streamPosition) rewind(message []byte) {
	if offset, ok := offsetOf(message); ok {
		p.next = min(p.next, offset)
	}
}

func offsetOf(message []byte) (offset uint64, ok bool) {
	e := encoded{payload: message}
	if err := wire.ScanReceived(message, &e.sections); err != nil {
		return 0, false
	}
	value, _, _ := wire.ParseValue(e.annotation(offsetAnnotation))
	if signed, ok := value.(int64); ok {
		return uint64(signed), true
	}
	offset, ok = value.(uint64)
	return offset, ok
}
