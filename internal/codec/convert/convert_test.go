package convert

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

const refused = "refused"

func unhex(t testing.TB, text string) []byte {
	t.Helper()
	b, err := hex.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// CBOR is compared in the diagnostic notation of RFC 8949, as another library writes it.
func TestEachAMQPTypeHasItsForm(t *testing.T) {
	for _, c := range []struct {
		value      any
		json, cbor string
	}{
		{nil, "null", "null"},
		{true, "true", "true"},
		{int8(-1), "-1", "-1"},
		{uint16(7), "7", "7"},
		{int64(math.MinInt64), "-9223372036854775808", "-9223372036854775808"},
		{uint64(math.MaxUint64), "18446744073709551615", "18446744073709551615"},
		{float32(0.5), "0.5", "0.5"},
		{2.0, "2.0", "2.0"},
		{math.Inf(1), refused, "Infinity"},
		{"a\"b", `"a\"b"`, `"a\"b"`},
		{wire.Symbol("s"), `"s"`, `"s"`},
		{wire.Char('c'), `"c"`, `"c"`},
		{wire.UUID{15: 1}, `"00000000-0000-0000-0000-000000000001"`, `"00000000-0000-0000-0000-000000000001"`},
		{wire.Timestamp(1500), `"1970-01-01T00:00:01.5Z"`, `0("1970-01-01T00:00:01.5Z")`},
		{wire.Timestamp(math.MaxInt64), refused, refused},
		{[]byte{1, 2}, `"AQI="`, "h'0102'"},
		{wire.List{int32(1), "a"}, `[1,"a"]`, `[1, "a"]`},
		{wire.Array{Elems: []any{true, false}}, "[true,false]", "[true, false]"},
		{wire.Map{{Key: wire.Symbol("z"), Value: nil}, {Key: int32(1), Value: wire.List{}}}, `{"z":null,"1":[]}`, `{"z": null, 1: []}`},
		{wire.Map{{Key: true, Value: nil}}, refused, "{true: null}"},
		{wire.List{wire.Decimal32{}}, refused, refused},
		{wire.Map{{Key: "a", Value: wire.Described{Descriptor: uint64(1)}}}, refused, refused},
		{wire.Array{Descriptors: []any{uint64(1)}}, refused, refused},
	} {
		gotJSON, gotCBOR := refused, refused
		if text, err := AppendJSON(nil, c.value); err == nil {
			gotJSON = string(text)
		}
		if item, err := AppendCBOR(nil, c.value); err == nil {
			gotCBOR, _ = cbor.Diagnose(item)
		}
		if gotJSON != c.json || gotCBOR != c.cbor {
			t.Errorf("%#v: got %s and %s, want %s and %s", c.value, gotJSON, gotCBOR, c.json, c.cbor)
		}
	}
}

func checkValue(t *testing.T, input string, got any, err error, want any) {
	t.Helper()
	if err != nil {
		got = refused
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %#v (%v), want %#v", input, got, err, want)
	}
}

func TestJSONBecomesAnAMQPValue(t *testing.T) {
	for text, want := range map[string]any{
		`42`: int64(42), `18446744073709551615`: uint64(math.MaxUint64), `1.5`: 1.5, `100000000000000000000`: 1e20, `null`: nil,
		`{"z":[true,"\u0041"],"a":{}}`: wire.Map{{Key: "z", Value: wire.List{true, "A"}}, {Key: "a", Value: wire.Map{}}},
		`100000000000000000001`:        refused, `1e999`: refused, `1 2`: refused,
		strings.Repeat("[", 33) + strings.Repeat("]", 33): refused,
	} {
		got, err := FromJSON([]byte(text))
		checkValue(t, text, got, err, want)
	}
}

func TestCBORBecomesAnAMQPValue(t *testing.T) {
	for item, want := range map[string]any{
		"": nil, "f7": nil, "f4": false, "182a": int64(42), "20": int64(-1), "f93e00": 1.5, "420102": []byte{1, 2},
		"7f61616162ff": "ab", "9f01ff": wire.List{int64(1)}, "a2617a01616102": wire.Map{{Key: "z", Value: int64(1)}, {Key: "a", Value: int64(2)}},
		"c101": wire.Timestamp(1000), "c1f93e00": wire.Timestamp(1500), "c24101": int64(1), "d8404101": []byte{1},
		"d8255000000000000000000000000000000001": wire.UUID{15: 1},
		"c249010000000000000000":                 refused, "3bffffffffffffffff": refused, "d90fa001": refused, "d8504101": refused,
		"61ff": refused, "e0": refused, "0101": refused, "82": refused,
	} {
		got, err := FromCBOR(unhex(t, item))
		checkValue(t, item, got, err, want)
	}
}

func TestBodyReadsValuesAndRembusArguments(t *testing.T) {
	arguments := func(item string) wire.Message {
		return wire.Message{Properties: &wire.Properties{ContentType: ContentCBOR}, Data: [][]byte{unhex(t, item)}}
	}
	for name, c := range map[string]struct {
		message wire.Message
		want    any
	}{
		"a value":           {wire.Message{Value: "hi"}, "hi"},
		"null":              {wire.Message{HasValue: true}, nil},
		"no argument":       {arguments("80"), nil},
		"one argument":      {arguments("8101"), int64(1)},
		"one list":          {arguments("8180"), wire.List{wire.List{}}},
		"two arguments":     {arguments("82f5f4"), wire.List{true, false}},
		"data of no type":   {wire.Message{Data: [][]byte{{1}}}, ErrNoValue},
		"data that is not":  {arguments("82"), ErrNoValue},
		"an amqp-sequence":  {wire.Message{Sequence: []wire.List{{true}}}, ErrNoValue},
		"a message of none": {wire.Message{Properties: &wire.Properties{Subject: "s"}}, ErrNoValue},
	} {
		payload, err := c.message.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		got, err := Body(payload)
		if errors.Is(err, ErrNoValue) {
			got, err = err, nil
		}
		checkValue(t, name, got, err, c.want)
	}
}

// Whatever is read in one form is written as something well-formed in the others.
func FuzzConvert(f *testing.F) {
	f.Add([]byte(`{"a":[1,2.5,"x",null]}`))
	f.Add(unhex(f, "a2617ac1016161"+"9f420102f93e00ff"))
	f.Add(unhex(f, "005377c10602a101615401"))
	f.Fuzz(func(t *testing.T, input []byte) {
		for _, read := range []func([]byte) (any, error){FromJSON, FromCBOR, Body} {
			v, err := read(input)
			if err != nil {
				continue
			}
			if text, err := AppendJSON(nil, v); err == nil && !json.Valid(text) {
				t.Errorf("%#v became %s", v, text)
			}
			if item, err := AppendCBOR(nil, v); err == nil {
				if _, err := FromCBOR(item); err != nil && err != errDepth {
					t.Errorf("%#v became %x: %v", v, item, err)
				}
			}
		}
	})
}
