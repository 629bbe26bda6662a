package inframe

import (
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func encode(m wire.Message) []byte {
	payload, err := m.Append(nil)
	if err != nil {
		panic(err)
	}
	return payload
}

func annotated(key string, value any) []byte {
	return encode(wire.Message{MessageAnnotations: wire.Map{{Key: wire.Symbol(key), Value: value}}})
}

var (
	properties = encode(wire.Message{Properties: &wire.Properties{To: "a"}})
	body       = encode(wire.Message{Data: [][]byte{[]byte("text")}})
	copied     = slices.Concat(annotated("x-cc", wire.List{"b", "c"}), properties, body)
)

func TestAHeadIsKnownOnlyWhenTheBodyBegins(t *testing.T) {
	for n := range len(copied) - len(body) + 1 {
		if !ReadHead(copied[:n], false).IsShort() {
			t.Errorf("the first %d bytes are enough", n)
		}
	}
	if h := ReadHead(copied[:len(copied)-1], false); h.problem != nil || !slices.Equal(h.keys, []string{"b", "c"}) {
		t.Errorf("got %+v", h)
	}
}

func TestAHeadThatCannotBeCheckedIsNotPlain(t *testing.T) {
	for name, payload := range map[string][]byte{
		"annotations behind the properties": slices.Concat(properties, annotated("x-cc", wire.List{"b"}), body),
		"properties twice":                  slices.Concat(properties, properties, body),
		"no list":                           annotated("x-cc", "b"),
		"no string":                         annotated("x-cc", wire.List{wire.Symbol("b")}),
	} {
		if h := ReadHead(payload, true); h.problem == nil || h.IsShort() {
			t.Errorf("%s: got %+v", name, h)
		}
	}
}

func TestAnOrdinaryHeadCostsNoAllocation(t *testing.T) {
	payload := slices.Concat(annotated("x-opt-jms-dest", int8(0)), properties, body)
	allocations := testing.AllocsPerRun(10, func() {
		if !ReadHead(payload, true).IsPlain() {
			t.Error("it is not plain")
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func FuzzReadHead(f *testing.F) {
	f.Add(copied)
	f.Fuzz(func(t *testing.T, payload []byte) {
		if ReadHead(payload, true).IsShort() {
			t.Error("a whole message is short")
		}
	})
}
