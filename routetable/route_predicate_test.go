package routetable

import (
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/route/predicate"
)

func TestTheStateGetsVersion3WithTheFirstStoredSelector(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, step := range []struct {
		columns  []Column
		versions []uint32
	}{
		{[]Column{WithSelector("a = 1"), WithOrigin("link:1")}, []uint32{1}},
		{[]Column{WithCapabilities("queue")}, []uint32{1, 2}},
		{[]Column{WithSelector("a = 1")}, []uint32{1, 2, 3}},
		{[]Column{WithDurability(DurabilityConfiguration)}, []uint32{1, 2, 3}},
	} {
		table := openTable(t, dir)
		if _, err := table.Add("a", "route:"+strings.Repeat("x", 1+table.Snapshot().Len()), step.columns...); err != nil {
			t.Fatal(err)
		}
		table.Close()
		if got := fileVersions(t, dir); !slices.Equal(got, step.versions) {
			t.Fatalf("the files have the versions %v, want %v", got, step.versions)
		}
	}
	table := openTable(t, dir)
	defer table.Close()
	if !table.Snapshot().HasWhen() {
		t.Error("the stored selector does not count as a predicate")
	}
}

func TestASelectorFollowsEditsAndRollbacks(t *testing.T) {
	t.Parallel()
	table := New()
	do := func(_ Change, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	expect := func(amount int, why string) {
		t.Helper()
		x := table.Snapshot().Explain("orders", "", predicate.PropertiesOf(map[string]any{"amount": amount}))
		if m := x.Matches[0]; m.Why != why || m.Used != (why == "") {
			t.Errorf("amount %d: used is %v because %q, want %q", amount, m.Used, m.Why, why)
		}
	}
	do(table.Add("orders", "null", WithSelector("amount > 1000")))
	expect(1500, "")
	expect(5, "its selector does not hold: amount > 1000")
	if _, err := table.Set("orders", "null", WithSelector("amount >")); err == nil {
		t.Error("a bad selector was taken")
	}
	do(table.Set("orders", "null", WithSelector("amount < 10")))
	expect(5, "")
	do(table.Apply(Op{Verb: VerbRollback, To: 1}))
	expect(1500, "")
	do(table.Set("orders", "null", WithWhen("Property(`amount`, `{5.*}`)")))
	expect(5000, "")
	expect(1500, "its when does not hold: Property(`amount`, `{5.*}`)")
	expect(5, "its selector does not hold: amount > 1000")
	do(table.Set("orders", "null", WithWhen(""), WithSelector("")))
	if table.Snapshot().HasWhen() {
		t.Error("the table still counts a predicate")
	}
}

func TestParseProperty(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		key, text, name string
		value           any // nil if it is refused
	}{
		{"amount:int", "-1500", "amount", int64(-1500)},
		{"rate:float", "2", "rate", 2.0},
		{"urgent:bool", "TRUE", "urgent", true},
		{"a:int:string", "x", "a:int", "x"},
		{"amount", "7", "amount", "7"},
		{"header:X-Foo", "bar", "header:X-Foo", "bar"},
		{":int", "x", ":int", "x"},
		{"amount:int", "1.5", "", nil},
		{"amount:int", "9223372036854775808", "", nil},
		{"rate:float", "NaN", "", nil},
		{"urgent:bool", "", "", nil},
	} {
		name, value, err := ParseProperty(c.key, c.text)
		if name != c.name || value != c.value || (err != nil) != (c.value == nil) {
			t.Errorf("%s=%s: got %q, %#v, %v", c.key, c.text, name, value, err)
		}
	}
}

func TestExpectationsHaveTypedProperties(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"t.routes": `orders --> amqp://big ; selector="amount > 1000"
expect: orders --> amqp://big ; property="amount:int=1500"
expect: orders --> ; property="amount=1500"
expect: orders --> amqp://big ; property="amount:int=many"
`, "t.yaml": `routes:
  - {pattern: orders, address: "amqp://big", selector: amount > 1000}
expect:
  - {address: orders, hops: ["amqp://big"], properties: {"amount:int": 1500}}
  - {address: orders, hops: [], properties: {amount: "1500"}}
  - {address: orders, hops: ["amqp://big"], properties: {"amount:int": many}}
`} {
		f, err := ParseFile(name, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		table := New()
		if _, err := table.LoadFile(f, LoadReplace); err != nil {
			t.Fatal(err)
		}
		if got := CheckExpect(table.Snapshot(), f.Expect); len(got) != 1 || !strings.Contains(got[0].Msg, `"many" is not a whole number`) {
			t.Errorf("got the failures %+v", got)
		}
	}
}
