package messenger_test

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/messenger"
)

func TestSlicesAndMapsAreSent(t *testing.T) {
	type name string
	type level int16
	alice, bob := pair(t)
	put(t, alice, &messenger.Message{Address: "COLOSSUS", Value: []any{
		[]string{"a"}, map[string][]time.Time{"at": {time.UnixMilli(5)}}, map[int]any{1: 2}, json.RawMessage("{}"), nil,
		[]json.Number{"1", "9223372036854775808", "1.5"}, []name{"a"}, [2]level{1, 2}, [1]byte{1}, uint(1),
		messenger.Symbol("s"), messenger.UUID{1},
	}})
	want := messenger.List{
		messenger.List{"a"}, messenger.Map{{Key: "at", Value: messenger.List{messenger.Timestamp(5)}}},
		messenger.Map{{Key: int64(1), Value: int64(2)}}, []byte("{}"), nil,
		messenger.List{int64(1), uint64(1 << 63), 1.5}, messenger.List{"a"}, messenger.List{int16(1), int16(2)}, []byte{1}, uint64(1),
		messenger.Symbol("s"), messenger.UUID{1},
	}
	if got := get(t, bob).Message.Value; !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
	circle := map[string]any{}
	circle["left"] = circle
	circle["right"] = circle
	if _, err := alice.Put(within(t), &messenger.Message{Address: "COLOSSUS", Value: circle}); err == nil {
		t.Error("a map that contains itself was sent")
	}
}

// Go stores such an array as a bare pointer, which reflect.Copy misreads.
func TestAnArrayOfOneMapIsSent(t *testing.T) {
	sender, receiver := pair(t)
	put(t, sender, &messenger.Message{Address: "COLOSSUS", Value: [1]map[string]bool{{"paid": true}}})
	want := messenger.List{messenger.Map{{Key: "paid", Value: true}}}
	if got := get(t, receiver).Message.Value; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
