package components

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

// together starts brokers that share a NATS: the first has the server, the others connect to it.
func together(t *testing.T, n int, o Options) []*testBroker {
	var list []*testBroker
	url := "embedded://127.0.0.1:0"
	for i := range n {
		nc, err := nats.Open(nats.Options{URL: url, Name: fmt.Sprint("b", i)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		if i == 0 {
			url = nc.URL()
		}
		o.NATS, o.Hash = nc, fmt.Sprint("v", i) // as in the middle of an upgrade
		list = append(list, startBroker(t, o))
	}
	return list
}

// awaitRoutes waits until the broker has a row for a component, or has none.
func (x *testBroker) awaitRoutes(address string, rows int) {
	x.t.Helper()
	hasRows := func() bool {
		n := 0
		for _, g := range x.core.Table().Snapshot().LookupInto(nil, "comp:"+address, nil) {
			n += len(g.Matches)
		}
		return n == rows
	}
	if !poll.Until(30*time.Second, 5*time.Millisecond, hasRows) {
		x.t.Fatalf("comp:%s has not %d rows", address, rows)
	}
}

// The frontend is at one broker, the backend at another, requests come in at a third.
func TestThreeBrokers(t *testing.T) {
	list := together(t, 3, Options{TTL: 20 * time.Second})
	web, one, two := list[0], list[1], list[2]
	f, b := one.connect(frontend), two.connect(backend)
	b.handler = func(r *received) { b.respond(r, 200, strings.Trim(r.env["who"], `"`), nil) }
	f.handler = func(r *received) {
		answer := f.request(f.child(&r.Event, "backend"))
		f.respond(r, 200, fmt.Sprintf("%d %s", r.route, answer.Content), nil)
	}
	web.awaitRoutes("hello/frontend@aaaaaaa", 1)
	one.awaitRoutes("hello/backend@bbbbbbb", 1)
	for range 5 {
		if got := web.get("/prod/hello"); got != "200 0 Universe" {
			t.Errorf("got %s, want 200 0 Universe", got)
		}
	}
	// A failure at the far broker comes back.
	without := parseObjects(t, lab)
	delete(without.Deployments, "hello-main")
	two.must(two.broker.Use(without))
	base := &proto.Event{ID: proto.NewID(), TTL: int64(10 * time.Second), Context: proto.Context{Platform: "lab", Environment: "qa", Deployment: "hello-main"}}
	if got, want := errorOf(f.request(f.child(base, "backend"))), `404 not found: AppDeployment "hello-main" not found`; got != want {
		t.Errorf("got %s, want %q", got, want)
	}
	// A replica here is taken before those elsewhere; when the last one is gone everywhere that is told at once.
	own := web.connect(frontend)
	own.handler = func(r *received) { own.respond(r, 200, "here", nil) }
	for range 5 {
		if got := web.get("/prod/hello"); got != "200 here" {
			t.Errorf("got %s, want 200 here", got)
		}
	}
	own.stream.CloseSend()
	own.end()
	f.stream.CloseSend()
	f.end()
	web.awaitRoutes("hello/frontend@aaaaaaa", 0)
	start := time.Now()
	if got := web.get("/prod/hello"); got != "502 component gone" || time.Since(start) > 10*time.Second {
		t.Errorf("got %s after %v", got, time.Since(start))
	}
}

// An event whose id is longer than headers may be comes to the other broker all the same.
func TestLongIDs(t *testing.T) {
	list := together(t, 2, Options{})
	f, b := list[0].connect(frontend), list[1].connect(backend)
	b.handler = func(r *received) { b.respond(r, 200, fmt.Sprint(len(r.ID)), nil) }
	list[0].awaitRoutes("hello/backend@bbbbbbb", 1)
	e := f.child(&proto.Event{TTL: int64(20 * time.Second), Context: proto.Context{Platform: "lab", Environment: "qa", Deployment: "hello-main"}}, "backend")
	e.ID = strings.Repeat("a", 100_000)
	if got := string(f.request(e).Content); got != "100000" {
		t.Errorf("got %s, want 100000", got)
	}
}

// A hash may have dots, which the names of consumers may not.
func TestHashWithDots(t *testing.T) {
	list := together(t, 2, Options{Objects: parseObjects(t, strings.ReplaceAll(lab, "aaaaaaaaaaaa", "v1.2.34-x"))})
	w := frontend
	w.hash = "v1.2.34-x"
	f := list[0].connect(w)
	f.handler = func(r *received) { f.respond(r, 200, "there", nil) }
	list[1].awaitRoutes("hello/frontend@v1.2.34", 1)
	if got := list[1].get("/prod/hello"); got != "200 there" {
		t.Errorf("got %s, want 200 there", got)
	}
}

// What a component registers at one broker another uses, where the deployment gives no routes; NATS keeps it.
func TestRegistrationsAreShared(t *testing.T) {
	text := strings.Replace(lab, "routes: [{id: 0, rule: \"All() && Path(`/{{.Vars.subPath}}/hello`)\"}, {id: 1, rule: \"PathPrefix(`/{{.Vars.subPath}}/{x}`)\"}],", "", 1)
	list := together(t, 2, Options{Objects: parseObjects(t, text)})
	w := frontend
	w.def = &objects.Component{Type: objects.TypeKubeFox, Routes: []objects.ComponentRoute{{ID: 4, Rule: "Path(`/{{.Vars.subPath}}/hello`)"}}}
	f := list[0].connect(w)
	f.handler = func(r *received) { f.respond(r, 200, fmt.Sprint(r.route), nil) }
	list[1].awaitRoutes("hello/frontend@aaaaaaa", 1)
	var got string
	isRouted := func() bool {
		got = list[1].get("/prod/hello")
		return got == "200 4"
	}
	if !poll.Until(poll.Patience, 5*time.Millisecond, isRouted) {
		t.Fatalf("got %s", got)
	}
}

// A broker is killed under load: every request is answered, by 200 or by a failure within its life, and the other replica takes over.
func TestABrokerIsKilled(t *testing.T) {
	list := together(t, 3, Options{TTL: 2 * time.Second})
	web, one, two := list[0], list[1], list[2]
	var handled sync.Map
	for _, x := range []*testBroker{one, two} {
		f := x.connect(frontend)
		f.handler = func(r *received) {
			handled.Store(r.ID, true)
			f.respond(r, 200, r.ID, nil)
		}
	}
	web.awaitRoutes("hello/frontend@aaaaaaa", 2)
	var ok, failed, lost atomic.Int64
	var load sync.WaitGroup
	killed := make(chan struct{})
	for range 4 {
		load.Go(func() {
			for i := range 100 {
				start := time.Now()
				code, body, _ := web.do("GET", "/prod/hello", "")
				if _, there := handled.Load(body); code == 200 && !there {
					lost.Add(1)
				}
				switch {
				case code == 200:
					ok.Add(1)
				case time.Since(start) > 8*time.Second:
					t.Errorf("a failure after %v", time.Since(start))
				default:
					failed.Add(1)
				}
				if i == 20 {
					select {
					case killed <- struct{}{}:
						one.broker.options.NATS.Close() // the broker is cut off without a word
					default:
					}
				}
			}
		})
	}
	<-killed
	load.Wait()
	if got := web.get("/prod/hello"); lost.Load() > 0 || ok.Load() < 200 || !strings.HasPrefix(got, "200 ") {
		t.Errorf("%d ok, %d failed, %d lost, at the end %s", ok.Load(), failed.Load(), lost.Load(), got)
	}
	t.Logf("%d ok, %d failed", ok.Load(), failed.Load())
}

// With the subjects of today's brokers nothing is kept and nobody tells of its groups: events go to whoever takes the subject of theirs, which may be a broker of
// another kind; where nobody does that is told at once.
func TestCurrentSubjects(t *testing.T) {
	for d, name := range map[proto.Dialect]string{proto.D4: "D4", proto.D3: "D3"} {
		t.Run(name, func(t *testing.T) { takesPart(t, d) })
	}
}

func takesPart(t *testing.T, d proto.Dialect) {
	list := together(t, 2, Options{TTL: time.Minute, Current: true, Between: d})
	web, one := list[0], list[1]
	nc := web.broker.options.NATS
	if got := web.get("/prod/hello"); got != "502 component gone" {
		t.Errorf("nobody takes the subject: got %s", got)
	}
	f := one.connect(frontend)
	f.handler = func(r *received) {
		e := f.child(&r.Event, "backend")
		e.Values = []proto.Entry{{Key: "who", Value: []byte(`"frontend"`)}}
		f.respond(r, 200, fmt.Sprintf("%d %s", r.route, errorOrContent(f.request(e))), nil)
	}
	web.until("the frontend's broker takes its events", func() bool { return web.get("/prod/hello") == "200 0 502 component gone" })

	// A broker of another kind has the backend.
	sub, err := nc.Subscribe("evt.cmp.hello.backend.bbbbbbb", "hello-backend-bbbbbbb", func(m *nats.Message) {
		var e proto.Event
		seen, err := e.Parse(m.Data)
		if err == nil && e.TTL <= 0 {
			return
		}
		switch {
		case err != nil:
			t.Errorf("parse the event from NATS: %v", err)
		case seen.D3 && d != proto.D3:
			t.Errorf("the event has values of D3, want only dialect %v", d)
		case seen.D4 && d != proto.D4:
			t.Errorf("the event has values of D4, want only dialect %v", d)
		case seen == (proto.Dialects{}):
			t.Errorf("the event has values of no dialect, want dialect %v", d)
		case m.Header("ce_id") != e.ID:
			t.Errorf("the header ce_id is %q, want the event's id %q", m.Header("ce_id"), e.ID)
		case e.Source.BrokerID != one.broker.id.ID || e.Target.ID != "":
			t.Errorf("the event is from the broker %q for the replica %q, want from %q for any", e.Source.BrokerID, e.Target.ID, one.broker.id.ID)
		}
		answer := proto.Event{
			ID: proto.NewID(), ParentID: e.ID, Type: e.Type, Category: proto.Response, TTL: e.TTL, HasContext: true, Context: e.Context, HasTarget: true, Target: e.Source,
			HasSource: true, Source: proto.Component{Type: objects.TypeKubeFox, App: "hello", Name: "backend", Hash: "bbbbbbbbbbbb", ID: "replica001", BrokerID: "broker0001"}, Content: []byte("from afar"),
		}
		if err := nc.Publish("evt.brk."+e.Source.BrokerID, answer.ID, answer.Append(nil, d)); err != nil {
			t.Error(err)
		}
	})
	web.must(err)
	for range 5 {
		if got := web.get("/prod/hello"); got != "200 0 from afar" {
			t.Errorf("got %s, want 200 0 from afar", got)
		}
	}
	// An event of such a broker is for who takes the group's subject, or is refused with the reason.
	answers := make(chan proto.Event, 1)
	brk, err := nc.Subscribe("evt.brk.broker0001", "broker-broker0001", func(m *nats.Message) {
		var e proto.Event
		e.Parse(m.Data)
		answers <- e
	})
	web.must(err)
	request := proto.Event{
		ID: proto.NewID(), Type: rules.TypeHTTP, Category: proto.Request, TTL: int64(time.Minute), HasContext: true, Context: proto.Context{Platform: "lab", Environment: "prod", Deployment: "hello-main"},
		HasSource: true, Source: proto.Component{Type: objects.TypeHTTPAdapter, Name: "httpsrv", Hash: "debug", ID: "replica002", BrokerID: "broker0001"}, Values: []proto.Entry{{Key: "path", Value: []byte(`"/prod/hello"`)}},
	}
	for _, c := range []struct{ deployment, want string }{{"hello-main", "200 0 from afar"}, {"none", `404 not found: AppDeployment "none" not found`}} {
		request.Context.Deployment = c.deployment
		web.must(nc.Publish("evt.cmp.hello.frontend.aaaaaaa", request.ID, request.Append(nil, d)))
		e := <-answers
		got := "200 " + string(e.Content)
		if e.Type == proto.TypeError {
			got = errorOf(&e)
		}
		if got != c.want || e.ParentID != request.ID {
			t.Errorf("got %s, want %s: %+v", got, c.want, e)
		}
	}
	sub.Stop()
	brk.Stop()
	// The last replica goes: its subject is let go.
	f.stream.CloseSend()
	f.end()
	web.until("nobody takes the subject any more", func() bool { return web.get("/prod/hello") == "502 component gone" })
}

func errorOrContent(e *proto.Event) string {
	if e.Type == proto.TypeError {
		return errorOf(e)
	}
	return string(e.Content)
}

// While NATS is away nobody waits for it.
func TestNATSIsAway(t *testing.T) {
	for name, current := range map[string]bool{"JetStream": false, "current": true} {
		t.Run(name, func(t *testing.T) {
			list := together(t, 3, Options{TTL: 5 * time.Minute, Current: current})
			server, web, one := list[0], list[1], list[2]
			f := one.connect(frontend)
			f.handler = func(r *received) { f.respond(r, 200, "ok", nil) }
			web.awaitRoutes("hello/frontend@aaaaaaa", 1)
			web.until("the frontend is there", func() bool { return web.get("/prod/hello") == "200 ok" })
			server.broker.options.NATS.Close()
			web.until("NATS is away", func() bool { return !web.broker.options.NATS.Connected() })
			if got := web.get("/prod/hello"); got != "502 broker unavailable" && got != "502 component gone" {
				t.Errorf("got %s", got)
			}
		})
	}
}

// An event for an adapter has secrets. No row leads it to NATS, which would keep them: not even when the adapter here has none.
func TestSecretsStayOutOfNATS(t *testing.T) {
	list := together(t, 2, Options{Objects: parseObjects(t, strings.Replace(lab, "{{.Vars.who}}", "{{.Secrets.pw}}", 1))})
	x := list[0]
	list[1].connect(httpsrv)
	a, f := x.connect(httpsrv), x.connect(frontend)
	a.handler = func(r *received) { a.respond(r, 200, textValue(&r.Event, "spec"), nil) }
	x.awaitRoutes("httpsrv@debug", 2)
	_, err := x.core.Do(caller, admin.Withdraw{Origin: "grpc:" + a.id.Key()})
	x.must(err)
	sub, err := list[1].broker.options.NATS.Subscribe(groupSubjects+">", "eve", func(m *nats.Message) { t.Errorf("NATS has %q", m.Data) })
	x.must(err)
	defer sub.Stop()
	e := f.child(&proto.Event{TTL: int64(time.Minute), Context: proto.Context{Platform: "lab", Environment: "qa", Deployment: "hello-main"}}, "echo")
	e.Target.Type = objects.TypeHTTPAdapter
	if got := errorOrContent(f.request(e)); !strings.Contains(got, `"X-A":"hidden"`) {
		t.Errorf("got %s, want a text with %q", got, `"X-A":"hidden"`)
	}
}

// A component that has only a default handler registers no routes, but the variables that it reads: they count at once, at every broker.
func TestRegistrationWithoutRoutes(t *testing.T) {
	list := together(t, 2, Options{Objects: parseObjects(t, strings.Replace(lab, ", envVarSchema: {who: {required: true}, n: {type: Number}}", "", 1))})
	env := func(x *testBroker) []proto.Entry {
		c, _ := x.broker.context(contextKey{environment: "qa", deployment: "hello-main"}, time.Now())
		return c.env["backend"]
	}
	for _, x := range list {
		if got := env(x); len(got) > 0 {
			t.Fatalf("before it registers: %s", got)
		}
	}
	w := backend
	w.def = &objects.Component{Type: objects.TypeKubeFox, DefaultHandler: true, EnvVarSchema: map[string]objects.VarSchema{"who": {}}}
	list[0].connect(w)
	if got := env(list[0]); len(got) != 1 {
		t.Fatalf("its variables are %s", got)
	}
	list[1].until("the other broker knows its variables", func() bool { return len(env(list[1])) == 1 })
}

// A NATS of others takes 1 MiB unless it is told otherwise. What is more is refused at once, both ways.
func TestTooLargeForNATS(t *testing.T) {
	large := strings.Repeat("x", 9<<20)
	for name, current := range map[string]bool{"JetStream": false, "current": true} {
		t.Run(name, func(t *testing.T) {
			list := together(t, 2, Options{TTL: 15 * time.Second, MaxEvent: 10 << 20, Current: current})
			web, f := list[0], list[1].connect(frontend)
			f.handler = func(r *received) { f.respond(r, 200, large[:len(large)*len(r.Content)], nil) }
			web.until("the frontend is there", func() bool { return web.get("/prod/hello") == "200 " })
			for _, body := range []string{large, "x"} {
				if code, text, _ := web.do("POST", "/prod/hello", body); code != 413 || !strings.Contains(text, "max_payload") {
					t.Errorf("a request of %d bytes: got %d %.80s", len(body), code, text)
				}
			}
		})
	}
}

// JetStream's answer decides whether an event is on its way.
func TestARefusalOfJetStreamIsAnsweredAtOnce(t *testing.T) {
	t.Parallel()
	list := together(t, 2, Options{TTL: 20 * time.Second})
	web, f := list[0], list[1].connect(frontend)
	f.handler = func(r *received) { f.respond(r, 200, "ok", nil) }
	web.until("the frontend is there", func() bool { return web.get("/prod/hello") == "200 ok" })
	for limit, want := range map[string]int{`"max_msg_size":10000`: 413, `"max_bytes":10000,"discard":"new"`: 502} {
		updated := make(chan error, 1)
		config := `{"name":"EVENTS","subjects":["evt.js.>"],"retention":"interest","storage":"memory",` + limit + `}`
		web.must(web.broker.options.NATS.Store("$JS.API.STREAM.UPDATE.EVENTS", "", []byte(config), func(err error) { updated <- err }))
		web.must(<-updated)
		if code, text, _ := web.do("POST", "/prod/hello", strings.Repeat("x", 20_000)); code != want {
			t.Errorf("%s: got %d %s, want %d", limit, code, text, want)
		}
		if got := web.get("/prod/hello"); got != "200 ok" {
			t.Errorf("%s: a small request got %s", limit, got)
		}
	}
}
