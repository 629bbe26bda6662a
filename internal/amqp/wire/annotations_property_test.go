package wire

import (
	"reflect"
	"strings"
	"testing"
)

func TestAppendWithPropertyChangesOnlyThatProperty(t *testing.T) {
	for _, size := range []int{1, 200, 300, 70_000} {
		for _, otherSize := range []int{1, 300} {
			other := strings.Repeat("o", otherSize)
			want := Message{Properties: &Properties{
				MessageID: uint64(7), To: other, HasTo: true, ReplyTo: "old", HasReplyTo: true, CorrelationID: other,
			}}
			section, err := want.Append(nil)
			if err != nil {
				t.Fatal(err)
			}
			want.Properties.ReplyTo = strings.Repeat("n", size)
			var got Message
			if err := got.Parse(AppendWithProperty(nil, section, "reply-to", want.Properties.ReplyTo)); err != nil {
				t.Fatal(err)
			}
			if !reflect.DeepEqual(got.Properties, want.Properties) {
				t.Errorf("%d bytes beside %d: got %.100v", size, otherSize, got.Properties)
			}
			if changed := AppendWithProperty(nil, section, "group-id", "new"); string(changed) != string(section) {
				t.Error("a section without the property has changed")
			}
		}
	}
}
