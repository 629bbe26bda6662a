package recorded

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"time"
)

// filler sets every field of a value. It numbers the fields, so that two which are mixed up differ.
type filler struct{ number int64 }

// fill gives each slice and map one element. It panics for a kind of value that it cannot set.
func (f *filler) fill(v reflect.Value) {
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(f.next(), 0).UTC()))
	case v.Type() == reflect.TypeFor[json.RawMessage]():
		v.SetBytes(fmt.Append(nil, f.next()))
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			if mayBeEncoded(field) {
				f.fill(value)
			}
		}
	case kind == reflect.Pointer:
		v.Set(f.newValue(v.Type().Elem()).Addr())
	case kind == reflect.Slice:
		v.Set(reflect.Append(v, f.newValue(v.Type().Elem())))
	case kind == reflect.Array:
		for i := range v.Len() {
			f.fill(v.Index(i))
		}
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(f.newValue(v.Type().Key()), f.newValue(v.Type().Elem()))
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString(fmt.Sprint("text-", f.next()))
	case v.Type().Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		v.Set(reflect.ValueOf(1).Convert(v.Type())) // An enumeration has names only for small numbers.
	default:
		v.Set(reflect.ValueOf(f.next()).Convert(v.Type()))
	}
}

func (f *filler) newValue(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	f.fill(v)
	return v
}

// next counts from 1 to 255 and begins again, so that its result is not zero even as a byte.
func (f *filler) next() int64 {
	f.number = f.number%255 + 1
	return f.number
}

// mayBeEncoded includes an embedded struct that is not exported, since JSON encodes its fields.
func mayBeEncoded(field reflect.StructField) bool { return field.IsExported() || field.Anonymous }

// listFields returns a line "path = value" for each field below v that is not zero. It ignores String
// methods, whose wording may change.
func listFields(path string, v reflect.Value) (lines []string) {
	line := func(value any) []string { return []string{fmt.Sprint(path, " = ", value)} }
	switch kind := v.Kind(); {
	case v.IsZero():
		return nil
	case v.Type() == reflect.TypeFor[time.Time]():
		at, _ := reflect.TypeAssert[time.Time](v)
		return line(at.UTC().Format(time.RFC3339))
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			if mayBeEncoded(field) {
				lines = append(lines, listFields(path+"."+field.Name, value)...)
			}
		}
		return lines
	case kind == reflect.Pointer:
		return listFields(path, v.Elem())
	case kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map:
		for key, value := range v.Seq2() {
			lines = append(lines, listFields(fmt.Sprintf("%s[%v]", path, key), value)...)
		}
		return lines
	case kind == reflect.Bool:
		return line(v.Bool())
	case v.CanInt():
		return line(v.Int())
	case v.CanUint():
		return line(v.Uint())
	case v.CanFloat():
		return line(v.Float())
	default:
		return line(v.String())
	}
}
