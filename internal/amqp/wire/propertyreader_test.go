package wire

import (
	"bytes"
	"math"
	"strconv"
	"testing"
)

func encodeForReader(t testing.TB, m Message) []byte {
	t.Helper()
	m.Data = [][]byte{[]byte("body")}
	payload, err := m.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

// everyType has a header, standard properties, and an application property of each type.
func everyType(t testing.TB) []byte {
	return encodeForReader(t, Message{
		Header:             &Header{Durable: true, Priority: 9, HasPriority: true, DeliveryCount: math.MaxUint32},
		MessageAnnotations: Map{{Symbol("x"), "annotation"}},
		Properties: &Properties{
			MessageID: UUID{0xab, 15: 1}, UserID: []byte("ann"), To: "orders", Subject: "new", ReplyTo: "back", CorrelationID: uint64(7),
			ContentType: "text/plain", GroupID: "g", GroupSequence: 3,
			CreationTime: 1000, HasCreationTime: true, AbsoluteExpiryTime: 2000, HasAbsoluteExpiryTime: true,
		},
		ApplicationProperties: Map{
			{"string", "é"}, {Symbol("symbol"), Symbol("s")}, {"binary", []byte{0xff}}, {"long text", string(bytes.Repeat([]byte("x"), 300))},
			{int64(1), "a key that is no text"}, {"", "no name"}, {"true", true}, {"false", false}, {"ubyte", uint8(200)}, {"ushort", uint16(60000)},
			{"uint", uint32(1 << 31)}, {"zero", uint32(0)}, {"ulong", uint64(math.MaxUint64)}, {"byte", int8(-2)}, {"short", int16(-300)},
			{"int", int32(-70000)}, {"long", int64(math.MinInt64)}, {"float", float32(0.5)}, {"double", -2.5}, {"timestamp", Timestamp(-5)},
			{"uuid", UUID{1}}, {"char", Char('√')}, {"decimal", Decimal64{1}}, {"list", List{"a"}}, {"described", Described{uint64(1), "a"}},
			{"subject", nil}, {"to", "shadow"}, {"string", "the second of one name"}, {"JMSType", "hidden"}, {"JMSOther", "shown"},
		},
	})
}

func TestPropertyReaderGivesTypedValues(t *testing.T) {
	text := func(s string) Scalar { return Scalar{Kind: ScalarText, Text: s} }
	yes, no, other := Scalar{Kind: ScalarBool, Bits: 1}, Scalar{Kind: ScalarBool}, Scalar{Kind: ScalarOther}
	for _, c := range []struct {
		payload []byte
		want    map[string]Scalar
	}{
		{everyType(t), map[string]Scalar{
			"string": text("é"), "symbol": text("s"), "binary": text("\xff"), "true": yes, "false": no, "ubyte": IntegerScalar(200),
			"ushort": IntegerScalar(60000), "uint": IntegerScalar(1 << 31), "zero": IntegerScalar(0), "byte": IntegerScalar(-2),
			"ulong": {Kind: ScalarInteger, Bits: math.MaxUint64}, "short": IntegerScalar(-300), "int": IntegerScalar(-70000),
			"long": {Kind: ScalarInteger, Negative: true, Bits: 1 << 63}, "timestamp": IntegerScalar(-5),
			"float": {Kind: ScalarFloat, Bits: math.Float64bits(0.5)}, "double": {Kind: ScalarDouble, Bits: math.Float64bits(-2.5)},
			"uuid": text("01000000-0000-0000-0000-000000000000"), "char": text("√"), "decimal": other, "list": other, "described": other,
			"long text": text(string(bytes.Repeat([]byte("x"), 300))), "subject": {}, "x": {}, "JMSOther": text("shown"),

			"JMSMessageID": text("ab000000-0000-0000-0000-000000000001"), "JMSCorrelationID": IntegerScalar(7), "JMSType": text("new"),
			"JMSDestination": text("orders"), "JMSReplyTo": text("back"), "JMSTimestamp": IntegerScalar(1000), "JMSExpiration": IntegerScalar(2000),
			"JMSXGroupID": text("g"), "JMSXGroupSeq": IntegerScalar(3), "JMSXUserID": text("ann"), "JMSPriority": IntegerScalar(9),
			"JMSDeliveryMode": text("PERSISTENT"), "JMSRedelivered": yes, "JMSXDeliveryCount": IntegerScalar(1 << 32),
		}},
		{encodeForReader(t, Message{}), nil},
		{encodeForReader(t, Message{Header: &Header{}, Properties: &Properties{ReplyToGroupID: "last"}}), nil},
	} {
		if c.want == nil {
			c.want = map[string]Scalar{
				"JMSPriority": IntegerScalar(DefaultPriority), "JMSDeliveryMode": text("NON_PERSISTENT"), "JMSRedelivered": no,
				"JMSXDeliveryCount": IntegerScalar(1), "JMSTimestamp": IntegerScalar(0), "JMSExpiration": IntegerScalar(0),
				"JMSMessageID": {}, "JMSType": {}, "JMSXGroupSeq": {}, "string": {},
			}
		}
		var r PropertyReader
		r.Reset(c.payload, nil)
		for name, want := range c.want {
			if encoded, ok := r.Get(TypedPrefix + name); !ok || ParseScalar(encoded) != want {
				t.Errorf("%s: got %+v, %v, want %+v", name, ParseScalar(encoded), ok, want)
			}
		}
	}
}

// checkReader compares a reader with the functions that look up one property. It keeps all results
// until the end, since they must stay valid.
func checkReader(t *testing.T, r *PropertyReader, payload []byte, names []string) {
	t.Helper()
	var s, head Sections
	_, _ = ScanMessage(payload, &s), ScanHead(payload, &head)
	for _, given := range []*Sections{nil, &head, &s} {
		r.Reset(payload, given)
		texts, found, typed := make([]string, len(names)), make([]bool, len(names)), make([]string, len(names))
		for i, name := range names {
			texts[i], found[i] = r.Get(name)
			typed[i], _ = r.Get(TypedPrefix + name)
		}
		for i, name := range names {
			if len(name) > 0 && name[:1] == TypedPrefix {
				continue
			}
			want, ok, _ := ApplicationProperty(s.ApplicationProperties.Of(payload), name)
			if v := ParseScalar(typed[i]); v.Kind == ScalarText && v.Text != want {
				if _, _, isHeader := JMSHeader(name); !isHeader {
					t.Fatalf("% x: typed %q is %q, want %q", payload, name, v.Text, want)
				}
			}
			if !ok {
				want, ok, _ = StandardProperty(s.Properties.Of(payload), name)
			}
			if texts[i] != want || found[i] != ok {
				t.Fatalf("% x: %q is %q, %v, want %q, %v", payload, name, texts[i], found[i], want, ok)
			}
			if rest, err := SkipValue([]byte(typed[i])); err != nil || len(rest) > 0 {
				t.Fatalf("% x: typed %q is % x, which is not one value", payload, name, typed[i])
			}
		}
	}
}

var readerNames = []string{
	"int", "string", "uuid", "symbol", "binary", "long text", "", "true", "ulong", "long", "float", "double", "timestamp", "char", "decimal",
	"list", "described", "subject", "to", "absent", "message-id", "correlation-id", "creation-time", "reply-to-group-id", "int",
	"JMSPriority", "JMSXDeliveryCount", "JMSMessageID", "JMSOther",
}

func TestPropertyReaderOnCutAndDamagedMessages(t *testing.T) {
	t.Parallel()
	var r PropertyReader
	payload := everyType(t)
	for i := range payload {
		checkReader(t, &r, payload[:i+1], readerNames)
		damaged := bytes.Clone(payload)
		damaged[i] ^= 1 << (i % 8)
		checkReader(t, &r, damaged, readerNames)
	}
}

func FuzzPropertyReader(f *testing.F) {
	f.Add(everyType(f), "short")
	f.Add(fiveProperties(f), "region")
	f.Fuzz(func(t *testing.T, payload []byte, name string) {
		checkReader(t, new(PropertyReader), payload, append([]string{name}, readerNames...))
		ParseScalar(string(payload))
	})
}

func fiveProperties(t testing.TB) []byte {
	return encodeForReader(t, Message{Properties: &Properties{To: "orders"}, ApplicationProperties: Map{
		{"customer", "c-1017"}, {"amount", int64(1500)}, {"urgent", true}, {"kind", "order"}, {"region", "eu"},
	}})
}

func manyProperties(t testing.TB, n int) (payload []byte, names []string) {
	var m Message
	for i := range n {
		names = append(names, "p"+strconv.Itoa(i))
		m.ApplicationProperties = append(m.ApplicationProperties, KV{names[i], int64(i)})
	}
	return encodeForReader(t, m), names
}

func TestPropertyReaderWithThousandsOfProperties(t *testing.T) {
	payload, names := manyProperties(t, 5000)
	var r PropertyReader
	r.Reset(payload, nil)
	r.Get("p9") // The first is not indexed.
	if r.Get("p2"); len(r.entries) != 3 {
		t.Errorf("the reader scanned %d properties to find the third", len(r.entries))
	}
	for i, name := range names {
		if got, _ := r.Get(name); got != strconv.Itoa(i) {
			t.Fatalf("%s is %q", name, got)
		}
	}
	if len(r.entries) != len(names) || r.searches <= maxSearches || len(r.slots) == 0 {
		t.Errorf("the reader has %d entries and %d slots", len(r.entries), len(r.slots))
	}
	for range 2 {
		r.Reset(fiveProperties(t), nil)
		if got, _ := r.Get("region"); got != "eu" {
			t.Errorf("region is %q", got)
		}
	}
	if cap(r.entries) > maxIdleEntries {
		t.Errorf("the reader keeps %d entries for small messages", cap(r.entries))
	}
}

func TestPropertyReaderDoesNotAllocate(t *testing.T) {
	many, names := manyProperties(t, 2000)
	for _, c := range []struct {
		payload []byte
		names   []string
	}{{everyType(t), readerNames}, {many, names}, {many[:100], names[:1]}} {
		asked := c.names[:len(c.names):len(c.names)]
		for _, name := range c.names {
			asked = append(asked, TypedPrefix+name)
		}
		var r PropertyReader
		if n := testing.AllocsPerRun(5, func() {
			r.Reset(c.payload, nil)
			for _, name := range asked {
				r.Get(name)
			}
		}); n != 0 {
			t.Errorf("%v allocations for a message of %d bytes", n, len(c.payload))
		}
	}
}

func BenchmarkPropertyReader(b *testing.B) {
	many, names := manyProperties(b, 5000)
	for _, c := range []struct {
		name    string
		payload []byte
		asked   []string
	}{
		{"last of 5", fiveProperties(b), []string{TypedPrefix + "region"}},
		{"number as text", fiveProperties(b), []string{"amount"}},
		{"last of 5000", many, names[4999:]},
		{"all of 5000", many, names},
	} {
		b.Run(c.name, func(b *testing.B) {
			var r PropertyReader
			var s Sections
			_ = ScanHead(c.payload, &s)
			b.ReportAllocs()
			for b.Loop() {
				r.Reset(c.payload, &s)
				for _, name := range c.asked {
					r.Get(name)
				}
			}
		})
	}
}
