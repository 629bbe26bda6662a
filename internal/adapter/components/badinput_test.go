package components

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// warnings is a log.
type warnings chan string

func (w warnings) Write(p []byte) (int, error) {
	w <- string(p)
	return len(p), nil
}

func (w warnings) log() *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func TestARefusalIsLoggedOnce(t *testing.T) {
	log := make(warnings, 100)
	x := startBroker(t, Options{Log: log.log()})
	for _, w := range []who{frontend, frontend, backend, frontend} {
		w.token = "wrong"
		x.begin(w).register(w)
	}
	if len(log) != 2 {
		t.Errorf("%d lines for two components", len(log))
	}
}

// The backend registers a rule that is none; the frontend must not notice.
func TestARegisteredRuleThatIsNone(t *testing.T) {
	log := make(warnings, 100)
	x := startBroker(t, Options{Log: log.log()})
	w := backend
	w.def = &objects.Component{Type: objects.TypeKubeFox, Routes: []objects.ComponentRoute{{ID: 0, Rule: "`x`"}, {ID: 1, Rule: "Path(`/back`)"}}}
	for path, s := range map[string]*standin{"/prod/hello": x.connect(frontend), "/back": x.connect(w)} {
		s.handler = func(r *received) { s.respond(r, 200, "ok", nil) }
		if got := x.get(path); got != "200 ok" {
			t.Errorf("%s: got %s", path, got)
		}
	}
	if n := len(log); n != 1 || !strings.Contains(<-log, "component backend: route 0") {
		t.Errorf("%d lines, want one that names the route", n)
	}
}

// A client that reads when it has sent all is told that it was too much.
func TestABodyThatIsFarTooLarge(t *testing.T) {
	x := startBroker(t, Options{MaxEvent: 1000})
	nc, err := net.Dial("tcp", strings.TrimPrefix(x.http, "http://"))
	x.must(err)
	defer nc.Close()
	_, err = fmt.Fprintf(nc, "POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", 8<<20, make([]byte, 8<<20))
	x.must(err)
	if got, err := io.ReadAll(nc); err != nil || !strings.HasPrefix(string(got), "HTTP/1.1 413") {
		t.Errorf("got %s, %v", got, err)
	}
}

// Neither port takes connections without end.
func TestTooManyConnections(t *testing.T) {
	x := startBroker(t, Options{})
	x.node.SetAccess(dataplane.Access{Limits: dataplane.Limits{Connections: 1}})
	for at, greeting := range map[string]string{
		strings.TrimPrefix(x.http, "http://"): "GET / HTTP/1.1\r\nHost: a\r\n\r\n",
		x.grpc:                                "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00",
	} {
		taken := 0
		for range 100 {
			nc, err := net.Dial("tcp", at)
			if err != nil {
				break
			}
			defer nc.Close()
			io.WriteString(nc, greeting)
			n, _ := nc.Read(make([]byte, 1))
			taken += n
		}
		if taken == 0 || taken == 100 {
			t.Errorf("%.3s: %d of 100 are taken", greeting, taken)
		}
	}
}

// What a proxy took for the rest of a body must not become a request.
func TestARequestWithALengthAndChunksIsTheLast(t *testing.T) {
	x := startBroker(t, Options{})
	nc, err := net.Dial("tcp", strings.TrimPrefix(x.http, "http://"))
	x.must(err)
	defer nc.Close()
	const body = "0\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
	_, err = fmt.Fprintf(nc, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\nTransfer-Encoding: chunked\r\n\r\n%s", len(body), body)
	x.must(err)
	if got, _ := io.ReadAll(nc); strings.Count(string(got), "HTTP/1.1 404") != 1 {
		t.Errorf("got %s, want one answer", got)
	}
}

// A component is sent no more than it may send: it would end its stream, with all requests that it has.
func TestAnEventThatIsTooLargeByItsValues(t *testing.T) {
	x := startBroker(t, Options{MaxEvent: 10_000})
	f := x.connect(frontend)
	f.handler = func(r *received) { f.respond(r, 200, "ok", nil) }
	for size, want := range map[int]string{13_000: "200", 15_000: "413"} {
		if got := x.get("/prod/hello", "X-A", strings.Repeat("a", size)); got[:3] != want {
			t.Errorf("%d: got %s, want %s", size, got, want)
		}
	}
}

// The backend registers that it needs what is not there; the frontend must not notice.
func TestARegistrationThatNeedsWhatIsNotThere(t *testing.T) {
	x := startBroker(t, Options{})
	w := backend
	w.def = &objects.Component{Type: objects.TypeKubeFox, Routes: []objects.ComponentRoute{{ID: 0, Rule: "Path(`/{{.Vars.none}}`)"}, {ID: 1, Rule: "Path(`/back`)"}}}
	x.connect(w)
	f := x.connect(frontend)
	f.handler = func(r *received) { f.respond(r, 200, "ok", nil) }
	for _, query := range []string{"", "?kf-ve=prod&kf-dep=hello-main"} {
		if got := x.get("/prod/hello" + query); got != "200 ok" {
			t.Errorf("frontend%s: got %s", query, got)
		}
		if got := x.get("/back" + query); !strings.HasPrefix(got, "400") || !strings.Contains(got, `"none" is missing`) {
			t.Errorf("backend%s: got %s", query, got)
		}
	}
}

func TestABadEventIsLoggedOnce(t *testing.T) {
	log := make(warnings, 100)
	x := startBroker(t, Options{Log: log.log(), MaxEvent: 10_000})
	for want, corrupt := range map[string]func(*proto.Event){
		"not the stream's own": func(e *proto.Event) { e.Source.ID = "another" },
		"context is invalid":   func(e *proto.Event) { e.Context.Deployment = "" },
		"content too large":    func(e *proto.Event) { e.Content = make([]byte, 10_001) },
		"larger than max":      func(e *proto.Event) { e.Content = make([]byte, 15_001) },
	} {
		for range 2 {
			f := x.connect(frontend)
			e := f.child(&proto.Event{TTL: int64(time.Minute), Context: proto.Context{Platform: "lab", Environment: "qa", Deployment: "hello-main"}}, "backend")
			corrupt(e)
			f.write(e)
			f.stream.CloseSend()
			f.end()
		}
		if n := len(log); n != 1 || !strings.Contains(<-log, want) {
			t.Errorf("%d lines, want one with %q", n, want)
		}
	}
}

func TestAFullQueueIsLoggedOnce(t *testing.T) {
	log := make(warnings, 100)
	x := startBroker(t, Options{Log: log.log(), Queue: 1})
	s := newStream(x.broker) // without a writer
	s.id = proto.Component{Type: objects.TypeKubeFox, App: "hello", Name: "frontend", Hash: frontend.hash, ID: "deaf"}
	s.key = s.id.Key()
	x.broker.streams.put(s)
	defer x.broker.leave(s)
	x.must(x.broker.join(s))
	x.must(s.put(outgoing{}))
	for range 2 {
		if got := x.get("/prod/hello"); got != "502 broker unavailable" {
			t.Errorf("got %s, want 502 broker unavailable", got)
		}
	}
	if n := len(log); n != 1 || !strings.Contains(<-log, "queue is full") {
		t.Errorf("%d lines, want one", n)
	}
}
