package dataplane

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"reflect"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// requestOf is a message with a reply-to, and with annotations of nodes where marked.
func requestOf(replyTo string, marked bool) []byte {
	m := wire.Message{Properties: &wire.Properties{To: "NAME", HasTo: true, ReplyTo: replyTo, HasReplyTo: true}, Data: [][]byte{{1, 2, 3}}}
	payload, _ := m.Append(nil)
	if !marked {
		return payload
	}
	text, _ := wire.AppendValue(nil, "$reply/00000000000000aa/x")
	head, _ := wire.AppendMapWithEntry(nil, nil, wire.CodeDeliveryAnnotations, towardKey, text)
	ids, _ := wire.AppendValue(nil, wire.List{"00000000000000bb"})
	head, _ = wire.AppendMapWithEntry(head, nil, wire.CodeMessageAnnotations, viaKey, ids)
	return append(head, payload...)
}

// Whatever a message holds: what goes toward nodes and toward receivers has the same bare message behind it, and receivers get no annotations
// of nodes.
func FuzzHeads(f *testing.F) {
	for _, marked := range []bool{false, true} {
		f.Add(requestOf("$reply/00000000000000aa/x", marked))
		f.Add(requestOf("amqp://alice/replies", marked))
		f.Add(requestOf("", marked))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		m := &delivery{plan: &plan{address: "$reply/00000000000000cc/y"}}
		if m.Payload, m.plan.hops.replyLink = payload, true; wire.ScanHead(payload, &m.scan) != nil {
			return
		}
		m.readMarks()
		if id, ok := replyNode(m.replyTo()); ok && !isNodeID(id) {
			t.Errorf("node %q", id)
		}
		for _, s := range []wire.Span{m.scan.DeliveryAnnotations, m.scan.MessageAnnotations} {
			if s.Present() {
				if _, _, err := wire.ParseValue(s.Of(payload)); err != nil {
					return // nonsense is passed on as nonsense
				}
			}
		}
		plain := m.appendPlain(append([]byte(nil), m.scan.Header.Of(payload)...))
		toward := m.appendAnnotations(append([]byte(nil), m.scan.Header.Of(payload)...), new(markerOf("00000000000000dd")), onward{name: "name", need: needReceiver})
		for _, head := range [][]byte{plain, toward} {
			whole := append(head[:len(head):len(head)], payload[m.scan.Bare:]...)
			var got wire.Sections
			if err := wire.ScanHead(whole, &got); err != nil {
				t.Fatalf("% x: %v", whole, err)
			}
			if !bytes.Equal(whole[got.Bare:], payload[m.scan.Bare:]) {
				t.Errorf("the bare message is another")
			}
		}
	})
}

// Looking at the reply-to of a message allocates nothing.
func TestTheWayBackOfAMessageCostsNoMemory(t *testing.T) {
	paths := map[string]*replyPath{"00000000000000aa": {}}
	m := Message{Payload: requestOf("$reply/00000000000000aa/x", true)}
	if err := wire.ScanHead(m.Payload, &m.scan); err != nil {
		t.Fatal(err)
	}
	found, head := 0, make([]byte, 0, 256)
	n := testing.AllocsPerRun(100, func() {
		m.readMarks()
		if id, ok := replyNode(m.replyTo()); ok && paths[string(id)] != nil {
			found++
		}
		m.appendPlain(head)
	})
	if n != 0 || found == 0 || !m.annotated {
		t.Errorf("%v allocations, found %d times, marked %v", n, found, m.annotated)
	}
}

func TestReplyNode(t *testing.T) {
	for address, want := range map[string]string{
		"$reply/00112233445566ff/x": "00112233445566ff", "$reply/00112233445566ff/": "", "$reply/00112233445566ff": "", "$reply/00112233445566f/xx": "",
		"$reply/00112233445566fg/x": "", "$reply/00112233445566FF/x": "", "$REPLY/00112233445566ff/x": "", "": "", "$reply//x": "",
		"$reply/00112233445566ff/*": "00112233445566ff",
	} {
		id, _ := replyNode([]byte(address))
		isBadID := id != nil && !isNodeID(id)
		if string(id) != want && !(want == "" && isBadID) {
			t.Errorf("replyNode(%q) = %q, want %q", address, id, want)
		}
	}
}

func TestAHeadCostsNoAllocation(t *testing.T) {
	d := &delivery{plan: &plan{anyName: true, byOwnName: true}}
	d.plan.hops.replyLink, d.Payload = true, requestOf("here", true)
	if err := wire.ScanHead(d.Payload, &d.scan); err != nil {
		t.Fatal(err)
	}
	d.readMarks()
	const node = "00000000000000dd"
	head := make([]byte, 0, 1024)
	d.link = &inboundLink{}
	to, _ := d.To()
	if n := testing.AllocsPerRun(100, func() {
		d.kindAt(view(to))
		head = d.appendAnnotations(head[:0], new(markerOf(node)), onward{dropsKind: true})
		head = d.appendAnnotations(head[:0], new(markerOf(node)), onward{name: "given", need: needReceiver})
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
	var m wire.Message
	if err := m.Parse(head); err != nil {
		t.Fatal(err)
	}
	want := wire.Map{{Key: wire.Symbol(needKey), Value: "receiver"}, {Key: wire.Symbol(routeByKey), Value: "given"}, {Key: wire.Symbol(towardKey), Value: "NAME"}}
	if !reflect.DeepEqual(m.DeliveryAnnotations, want) {
		t.Errorf("the delivery annotations are %v, want %v", m.DeliveryAnnotations, want)
	}
	hash := fnv.New64a() // Routers of both releases know a pass by this.
	hash.Write([]byte(node + "NAME"))
	want = wire.Map{{Key: wire.Symbol(passesKey), Value: fmt.Sprintf("%016x", hash.Sum64())}, {Key: wire.Symbol(viaKey), Value: wire.List{"00000000000000bb", node}}}
	if !reflect.DeepEqual(m.MessageAnnotations, want) {
		t.Errorf("the message annotations are %v, want %v", m.MessageAnnotations, want)
	}
}

// The sender's own annotations pass byte for byte, also where the section outgrows its short form.
func TestOtherAnnotationsPassUnchanged(t *testing.T) {
	for size := 100; size < 300; size++ {
		own := wire.Map{{Key: uint64(7), Value: strings.Repeat("x", size)}, {Key: wire.Symbol("x-own"), Value: int32(1)}}
		d := &delivery{plan: &plan{address: "A"}}
		d.Payload, _ = (&wire.Message{MessageAnnotations: own, Data: [][]byte{{1}}}).Append(nil)
		wire.ScanHead(d.Payload, &d.scan)
		next := Message{Payload: append(d.appendAnnotations(nil, new(markerOf("00000000000000dd")), onward{}), d.Payload[d.scan.Bare:]...)}
		if err := wire.ScanHead(next.Payload, &next.scan); err != nil {
			t.Fatal(size, err)
		}
		next.readMarks()
		if plain := next.appendPlain(nil); !next.annotated || !bytes.Equal(plain, d.Payload[:d.scan.Bare]) {
			t.Fatalf("size %d: % x became % x", size, d.Payload[:d.scan.Bare], plain)
		}
	}
}
