package brokerpb_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	router "github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/messenger/component/brokerpb"
)

func TestTheRouterReadsAndWritesEveryField(t *testing.T) {
	want := &brokerpb.MatchedEvent{RouteId: -1, Env: map[string][]byte{"e": []byte("true")}, Event: &brokerpb.Event{
		Id: "i", ParentId: "p", Type: "t", Category: brokerpb.Category_REQUEST, CreateTime: 1, Ttl: 2, ContentType: "c", Content: []byte{0xff},
		ParentSpan: &brokerpb.SpanContext{TraceId: []byte{1}, SpanId: []byte{2}, TraceState: "kf=1", Flags: 1},
		Context:    &brokerpb.EventContext{Platform: "p", VirtualEnvironment: "v", AppDeployment: "d", ReleaseManifest: "m"},
		Source:     &brokerpb.Component{Type: "t", App: "a", Name: "n", Hash: "h", Id: "i", BrokerId: "b"},
		Target:     &brokerpb.Component{Name: "m"},
		Params:     map[string][]byte{"p": []byte(`"x"`)},
		Values:     map[string][]byte{"v": []byte("2")},
	}}
	b, err := proto.Marshal(want.Event)
	if err != nil {
		t.Fatal(err)
	}
	var e router.Event
	if _, err := e.Parse(b); err != nil {
		t.Fatal(err)
	}
	got := &brokerpb.MatchedEvent{}
	err = proto.Unmarshal(router.AppendMatched(nil, &e, -1, []router.Entry{{Key: "e", Value: []byte("true")}}, router.D4), got)
	if err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
