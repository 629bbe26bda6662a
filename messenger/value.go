package messenger

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// maxNesting ends the conversion of a value that contains itself. The encoder refuses the result.
const maxNesting = 1000

// mapOf converts m to an AMQP map, sorted by key.
func mapOf(m map[string]any, key func(string) any) wire.Map {
	out := make(wire.Map, 0, len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, wire.KV{Key: key(k), Value: toWire(m[k])})
	}
	return out
}

// toWire converts Go's times, slices and maps to AMQP's timestamps, lists and maps, at any depth.
// An array counts as a slice, and a named type as its underlying type.
// It leaves other values for the encoder to take or refuse.
func toWire(v any) any { return new(converter).convert(v, 0) }

type converter struct{ isTooDeep bool }

func (c *converter) convert(v any, depth int) any {
	c.isTooDeep = c.isTooDeep || depth > maxNesting
	if c.isTooDeep {
		return v
	}
	switch v := v.(type) {
	case string, []byte, Symbol, []Symbol, Timestamp, wire.Char, wire.UUID, wire.Decimal32, wire.Decimal64, wire.Decimal128:
		return v
	case json.Number:
		return numberOf(v)
	case time.Time:
		return wire.TimestampOf(v)
	case Described:
		v.Value = c.convert(v.Value, depth+1)
		return v
	case Map:
		out := make(Map, len(v))
		for i, entry := range v {
			out[i] = KV{Key: c.convert(entry.Key, depth+1), Value: c.convert(entry.Value, depth+1)}
		}
		return out
	}
	value := reflect.ValueOf(v)
	switch value.Kind() {
	case reflect.Array:
		slice := reflect.MakeSlice(reflect.SliceOf(value.Type().Elem()), value.Len(), value.Len())
		// reflect.Copy panics on an array such as [1]map[string]bool.
		for i := range value.Len() {
			slice.Index(i).Set(value.Index(i))
		}
		return c.convert(slice.Interface(), depth)
	case reflect.Slice:
		if value.Type().Elem().Kind() == reflect.Uint8 {
			return value.Bytes()
		}
		out := make(List, value.Len())
		for i := range out {
			out[i] = c.convert(value.Index(i).Interface(), depth+1)
		}
		return out
	case reflect.Map:
		entries := make(Map, 0, value.Len())
		for key, element := range value.Seq2() {
			entries = append(entries, KV{Key: key.Interface(), Value: element.Interface()})
		}
		slices.SortFunc(entries, func(a, b KV) int { return strings.Compare(fmt.Sprint(a.Key), fmt.Sprint(b.Key)) })
		return c.convert(entries, depth)
	case reflect.Uint:
		return value.Uint()
	}
	for _, scalar := range scalars {
		if basic := reflect.TypeOf(scalar); basic.Kind() == value.Kind() && basic != value.Type() {
			return value.Convert(basic).Interface()
		}
	}
	return v
}

// scalars has a value of each basic type that the encoder takes.
var scalars = [...]any{
	"", false, 0, int8(0), int16(0), int32(0), int64(0),
	uint8(0), uint16(0), uint32(0), uint64(0), float32(0), float64(0),
}

// numberOf returns n as a long, a ulong or a double. If none fits, the encoder refuses the result.
func numberOf(n json.Number) any {
	if long, err := n.Int64(); err == nil {
		return long
	}
	if ulong, err := strconv.ParseUint(string(n), 10, 64); err == nil {
		return ulong
	}
	if double, err := n.Float64(); err == nil {
		return double
	}
	return n
}

// fromMap returns the entries of an AMQP map that have string or symbol keys. If a key is repeated,
// its first entry wins.
func fromMap(m wire.Map) map[string]any {
	if len(m) == 0 {
		return nil
	}
	out := make(map[string]any, len(m))
	for _, kv := range m {
		var key string
		switch k := kv.Key.(type) {
		case string:
			key = k
		case wire.Symbol:
			key = string(k)
		default:
			continue
		}
		if _, twice := out[key]; !twice {
			out[key] = kv.Value
		}
	}
	return out
}
