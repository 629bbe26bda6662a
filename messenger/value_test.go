package messenger_test

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/messenger"
)

func TestSlicesAndMapsAreSent(t *testing.T) {
	alice, bob := pair(t)
	put(t, alice, &messenger.Message{Address: "COLOSSUS", Value: []any{
		[]string{"a"}, map[string][]time.Time{"at": {time.UnixMilli(5)}}, map[int]any{1: 2}, json.RawMessage("{}"), nil,
	}})
	want := messenger.List{
		messenger.List{"a"}, messenger.Map{{Key: "at", Value: messenger.List{messenger.Timestamp(5)}}},
		messenger.Map{{Key: int64(1), Value: int64(2)}}, []byte("{}"), nil,
	}
	if got := get(t, bob).Message.Value; !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v", got)
	}
	circle := map[string]any{}
	circle["left"] = circle
	circle["right"] = circle
	if _, err := alice.Put(within(t), &messenger.Message{Address: "COLOSSUS", Value: circle}); err == nil {
		t.Error("a map that contains itself was sent")
	}
}
