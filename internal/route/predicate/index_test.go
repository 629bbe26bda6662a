package predicate

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// shapes are families of predicates, of which number 7 alone holds for the message order.
var shapes = []struct {
	name           string
	when, selector string // # is the number; #1 and #2 are its last digits, and #3 the rest
	reads          int    // how often a lookup may ask for a property
}{
	{"equality", "", "id = #", 1},
	{"string", "", "customer = 'c-#'", 1},
	{"float", "", "#.0 = id", 1},
	{"in", "", "id IN (#, -#, 'x')", 1},
	{"or", "", "id = # OR NOT (NOT id = 0.5 AND NOT customer = 'c-#')", 2},
	{"conjunct", "", "region = 'eu' AND amount > 1000 AND id = #", 4},
	{"grid", "", "id = #1 AND tens = #2 AND rest = #3", 6},
	{"when", "Property(`id`, `#`)", "", 1},
	{"query", "Query(`q`, `#`)", "", 1},
	{"both", "Property(`region`, `eu`)", "id = #", 3},
}

var order = map[string]any{"id": 7, "tens": 0, "rest": 0, "customer": "c-7", "region": "eu", "amount": 1500, "query:q": "x\n7"}

func family(t testing.TB, when, selector string, n int) []*When {
	list := make([]*When, n)
	for i := range list {
		r := strings.NewReplacer("#1", strconv.Itoa(i%10), "#2", strconv.Itoa(i/10%10), "#3", strconv.Itoa(i/100), "#", strconv.Itoa(i))
		list[i] = mustCompile(t, r.Replace(when), r.Replace(selector))
	}
	return list
}

func TestIndexReadsFewPropertiesForManyPredicates(t *testing.T) {
	t.Parallel()
	for _, shape := range shapes {
		reads, property := 0, PropertiesOf(order)
		got := NewIndex(family(t, shape.when, shape.selector, 1000)).Append(nil, func(name string) (string, bool) {
			reads++
			return property(name)
		})
		if !slices.Equal(got, []int32{7}) || reads > shape.reads {
			t.Errorf("%s: got %v with %d reads, want 7 with %d", shape.name, got, reads, shape.reads)
		}
	}
}

func TestIndexTakesNilAsAlwaysHolding(t *testing.T) {
	x := NewIndex([]*When{nil, mustCompile(t, "", "id = 1 AND tens = 0"), mustCompile(t, "", "id = 7"), nil})
	if got := x.Append(nil, PropertiesOf(order)); !slices.Equal(got, []int32{0, 2, 3}) {
		t.Errorf("got %v", got)
	}
}

func TestMatchingDoesNotAllocate(t *testing.T) {
	list := []*When{mustCompile(t, "", "(amount * 1.5 / id BETWEEN 1 AND 1e3) = TRUE AND customer LIKE 'c%_7%' AND JMSPriority > 3 AND x IS NULL")}
	for _, shape := range shapes {
		list = append(list, family(t, shape.when, shape.selector, 20)...)
	}
	var r wire.PropertyReader
	x, payload, property, found := NewIndex(list), payloadOf(t, wire.Message{Header: &wire.Header{Durable: true}}, order), r.Get, []int32(nil)
	n := testing.AllocsPerRun(10, func() {
		r.Reset(payload, nil)
		found = x.Append(found[:0], property)
	})
	if n != 0 || len(found) != 1+len(shapes) {
		t.Errorf("%v allocations to find %v", n, found)
	}
}

// benchmarkMessage runs match on a message with five properties, of which id is the third.
func benchmarkMessage(b *testing.B, match func(property func(string) (string, bool))) {
	payload := payloadOf(b, wire.Message{Properties: &wire.Properties{To: "orders"}, ApplicationProperties: wire.Map{
		{Key: "region", Value: "eu"}, {Key: "amount", Value: 1500}, {Key: "id", Value: 7}, {Key: "tens", Value: 0}, {Key: "customer", Value: "c-7"},
	}}, nil)
	var r wire.PropertyReader
	var s wire.Sections
	if err := wire.ScanHead(payload, &s); err != nil {
		b.Fatal(err)
	}
	property := r.Get
	b.ReportAllocs()
	for b.Loop() {
		r.Reset(payload, &s)
		match(property)
	}
}

func BenchmarkMatch(b *testing.B) {
	for _, c := range [][2]string{
		{"Property(`customer`, `c-7`)"}, {1: "region = 'eu'"}, {1: "customer = 'c-7'"}, {1: "id = 7"}, {1: "amount > 1000"}, {1: "customer LIKE 'c%7'"},
	} {
		w := mustCompile(b, c[0], c[1])
		b.Run(w.String(), func(b *testing.B) {
			benchmarkMessage(b, func(property func(string) (string, bool)) { w.Match(property) })
		})
	}
}

func BenchmarkIndexOf10000(b *testing.B) {
	for _, shape := range shapes {
		b.Run(shape.name, func(b *testing.B) {
			x, found := NewIndex(family(b, shape.when, shape.selector, 10000)), make([]int32, 0, 8)
			benchmarkMessage(b, func(property func(string) (string, bool)) { x.Append(found, property) })
		})
	}
}

func BenchmarkNewIndexOf10000(b *testing.B) {
	for _, shape := range shapes {
		b.Run(shape.name, func(b *testing.B) {
			list := family(b, shape.when, shape.selector, 10000)
			b.ReportAllocs()
			for b.Loop() {
				NewIndex(list)
			}
		})
	}
}

// A large index has shortcuts for some of its texts. The others must be found all the same.
func TestALargeIndexFindsTextsOfEveryKind(t *testing.T) {
	const long = "a text that is too long for a shortcut"
	list := family(t, "", "customer = 'c-#'", 2*minShortcuts)
	n := int32(len(list))
	for _, selector := range []string{"customer = 'c-1'", "customer = ''", "customer = '" + long + "'", "customer = 'x' AND id > 7"} {
		list = append(list, mustCompile(t, "", selector))
	}
	index := NewIndex(list)
	cases := map[string][]int32{"c-1": {1, n}, "": {n + 1}, long: {n + 2}, "x": nil, "c-": nil}
	for i := int32(2); i < n; i++ {
		cases["c-"+strconv.Itoa(int(i))] = []int32{i}
	}
	for text, want := range cases {
		if got := index.Append(nil, PropertiesOf(map[string]any{"customer": text, "id": 7})); !slices.Equal(got, want) {
			t.Errorf("customer %q: predicates %v hold, want %v", text, got, want)
		}
	}
}

func TestALargeIndexFindsNumbersOfEveryKind(t *testing.T) {
	list := family(t, "", "id = #", 2*minShortcuts)
	n := int32(len(list))
	for _, selector := range []string{"id = 1.0", "id = -2", "id = 2.5", "id = '3'"} {
		list = append(list, mustCompile(t, "", selector))
	}
	index := NewIndex(list)
	for id, want := range map[any][]int32{
		0: {0}, 1: {1, n}, 2: {2}, uint8(2): {2}, 2.0: {2}, -2: {n + 1}, 2.5: {n + 2}, "3": {n + 3}, 3: {3}, n: nil, numberText(4): nil,
	} {
		property := PropertiesOf(map[string]any{"id": id})
		if got := index.Append(nil, property); !index.Prefetch(property) || !slices.Equal(got, want) {
			t.Errorf("id %#v: predicates %v hold, want %v", id, got, want)
		}
	}
	property := PropertiesOf(map[string]any{"id": 7})
	found := make([]int32, 0, 1)
	if n := testing.AllocsPerRun(10, func() { index.Prefetch(property); index.Append(found, property) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
