package components

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// withOutside starts a broker whose adapter echo leads to a place that answers "outside", with a content type.
func withOutside(t *testing.T, contentType string) *testBroker {
	place := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		io.WriteString(w, "outside")
	}))
	t.Cleanup(place.Close)
	return startBroker(t, Options{Objects: parseObjects(t, strings.Replace(lab, "http://127.0.0.1:9000", place.URL, 1))})
}

func (s *standin) callEcho() *proto.Event {
	e := s.child(&proto.Event{TTL: int64(time.Minute), Context: proto.Context{Platform: "lab", Environment: "qa", Deployment: "hello-main"}}, "echo")
	e.Target.Type = objects.TypeHTTPAdapter
	return s.request(e)
}

// A text that is not UTF-8 would end the stream of the component that called.
func TestContentTypeFromOutside(t *testing.T) {
	x := withOutside(t, "text/plain; name=\xe9")
	if got := x.connect(frontend).callEcho().ContentType; got != "text/plain; name=\uFFFD" {
		t.Errorf("got %q", got)
	}
}

// Up to v0.7 KubeFox's adapter only brings requests in: the broker calls outside.
func TestAnOldAdapterMakesNoCalls(t *testing.T) {
	x := withOutside(t, "text/plain")
	w := asKit(httpsrv)
	w.dialect = proto.D3
	a := x.connect(w)
	a.handler = func(r *received) { a.respond(r, 200, "the adapter", nil) }
	e := a.child(&proto.Event{TTL: int64(time.Minute), Context: proto.Context{Platform: "lab"}}, "")
	e.HasTarget, e.Values = false, []proto.Entry{{Key: "path", Value: []byte(`"/"`)}}
	a.request(e) // it shows its dialect
	if got := errorOrContent(x.connect(frontend).callEcho()); got != "outside" {
		t.Errorf("got %s, want outside", got)
	}
}
