package components

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// asKit is a component that registers as the kit does.
func asKit(w who) who {
	w.ttl = 5*time.Second - 200
	return w
}

// dropsItsFirstRequest has a replica of the frontend end without a word.
func (x *testBroker) dropsItsFirstRequest(w who) {
	f := x.connect(w)
	f.handler = func(*received) { f.stream.CloseSend() }
	x.get("/prod/hello")
	x.awaitRoutes(f.id.Address(), 0)
}

// Neither a replica that was killed nor another component changes the dialect of one that has sent no values. The stand-in minds values of the other dialect.
func TestDialectIsNotThatOfOthers(t *testing.T) {
	x := startBroker(t, Options{})
	x.dropsItsFirstRequest(frontend)
	w := backend
	w.dialect = proto.D3
	b := x.connect(w)
	b.respond(&received{Context: proto.Context{Platform: "lab"}}, 200, "", nil)
	b.awaitHandled()
	f := x.connect(frontend)
	f.handler = func(r *received) { f.respond(r, 200, "ok", nil) }
	if got := x.get("/prod/hello"); got != "200 ok" {
		t.Errorf("got %s, want 200 ok", got)
	}
}

func TestTheLogNamesTheDialectToSet(t *testing.T) {
	log := make(warnings, 100)
	startBroker(t, Options{Log: log.log()}).dropsItsFirstRequest(frontend)
	if len(log) != 1 || !strings.Contains(<-log, `component=hello/frontend@aaaaaaa setting="dialect: D3"`) {
		t.Error("the log does not say what to set")
	}
}

// What would end the stream of a kit is refused: a request, and a response.
func TestMoreThanAKitReads(t *testing.T) {
	x := startBroker(t, Options{})
	large := strings.Repeat("x", maxKitMessage)
	f, b := x.connect(asKit(frontend)), x.connect(backend)
	b.handler = func(r *received) { b.respond(r, 200, large, nil) }
	f.handler = func(r *received) { f.respond(r, 200, errorOrContent(f.request(f.child(&r.Event, "backend"))), nil) }
	const want = "content too large: larger than the component's maximum message size"
	if code, body, _ := x.do("POST", "/prod/hello", large); code != 413 || body != want {
		t.Errorf("a request: %d %.80s", code, body)
	}
	if code, body, _ := x.do("POST", "/prod/hello", large[2000:]); code != 200 || body != "413 "+want {
		t.Errorf("a response: %d %.80s", code, body)
	}
}
