//go:build heavy

package interop

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	rembus "github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// The load of these tests: senders of 256 to 900 KiB, and receivers that have stopped reading.
const (
	floodSenders   = 120
	floodReceivers = 40
	floodTime      = 8 * time.Second
)

// boundedRouter is a router of all protocols with limits.memory: 256MiB.
type boundedRouter struct {
	*process
	t     *testing.T
	at    map[string]string // HOST:PORT by scheme
	shift int               // messages are smaller by this power of two
	stops []func()          // end the load's connections
}

// Each protocol is flooded while one client makes small round trips. The test runs alone, because
// the peak is higher on a busy machine.
func TestOtherProtocolsStayWithinTheMemoryBound(t *testing.T) {
	if ranWithoutRace(t) {
		return
	}
	for _, c := range []struct {
		name, account string
		prepare       func(*boundedRouter) flooder
	}{
		{"events of many types", "events", func(r *boundedRouter) flooder { return r.events(floodReceivers) }},
		{"events of one type", "events", func(r *boundedRouter) flooder { return r.events(1) }},
		{"relay", "relay", (*boundedRouter).relay},
		{"mesh with many topics", "mesh", func(r *boundedRouter) flooder { return r.mesh(floodReceivers, 0) }},
		{"mesh with one topic and QoS", "mesh", func(r *boundedRouter) flooder { return r.mesh(1, 0x10) }},
		{"components", "components", (*boundedRouter).components},
		{"all at once", "relay", (*boundedRouter).everything},
		{"all at once in small messages", "mesh", func(r *boundedRouter) flooder { r.shift = 5; return r.everything() }},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := startBoundedRouter(t)
			r.flood(c.prepare(r))
			r.checkMemory(c.account)
		})
	}
}

// checkMemory checks the peak of a load that is over, and that the memory returns.
func (r *boundedRouter) checkMemory(account string) {
	t := r.t
	peak := peakMiB(t, r.process)
	t.Logf("resident memory peaked at %d MiB", peak)
	if peak >= 384 {
		t.Errorf("resident memory reached %d MiB", peak)
	}
	used := func() int {
		return scrape(t, "http://"+r.at["http"]+"/metrics", `fingerpost_memory_used_bytes{protocol="`+account+`"}`)
	}
	// The pages of the program's file are left out. Some kernels map nearly all of them, which is over 40 MiB.
	resident := func() int { return statusKiB(t, r.cmd.Process.Pid, "RssAnon") }
	end := time.Now().Add(time.Minute)
	for resident() > 56<<10 || used() > 28<<20 { // the mesh retains 16 MiB in larger buffers
		if time.Now().After(end) {
			t.Fatalf("a minute after the load %d KiB are resident and %d bytes counted", resident(), used())
		}
		time.Sleep(500 * time.Millisecond)
	}
}

func startBoundedRouter(t *testing.T) *boundedRouter {
	dir := t.TempDir()
	for file, text := range map[string]string{
		"components.yaml": strings.NewReplacer("'", "`", "FRONTEND", "D4", "BACKEND", "D4").Replace(labObjects),
		"router.yaml": "limits: {memory: 256MiB}\nevents: {window: 10s}\nhttp: {listen: '127.0.0.1:0'}\n" +
			"listeners: [" + listener("amqp", "") + ", " + listener("rembus+ws", "") + "]\n" + brokerKeys("10s"),
	} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r := &boundedRouter{t: t, at: map[string]string{}}
	r.process = start(t, "router", routerProgram, "--config", filepath.Join(dir, "router.yaml"), "--relay-keys", filepath.Join(relayFiles(t), "keys.json"))
	for r.at["genesis+http"] == "" {
		scheme, at, _ := strings.Cut(strings.TrimPrefix(r.line(), "ready "), "://")
		r.at[scheme] = at
	}
	return r
}

// flooder is one protocol's part of a flood.
type flooder struct {
	sender    func(i int) (send func(payload []byte) error)
	roundTrip func()
}

func (r *boundedRouter) flood(f flooder) {
	text := bytes.Repeat([]byte("x"), 900<<10)
	var sends []func([]byte) error
	for i := range floodSenders {
		sends = append(sends, f.sender(i))
	}
	var senders sync.WaitGroup
	var sent atomic.Int64
	for i, send := range sends {
		senders.Go(func() {
			for n := i; send(text[:(256+n*97%645)<<10>>r.shift]) == nil; n++ {
				sent.Add(1)
			}
		})
	}
	defer senders.Wait()
	defer func() {
		for _, stop := range r.stops {
			stop()
		}
	}()
	var slowest time.Duration
	for end := time.Now().Add(floodTime); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		began := time.Now()
		f.roundTrip()
		slowest = max(slowest, time.Since(began))
	}
	r.t.Logf("%d messages were sent; the slowest round trip took %v", sent.Load(), slowest)
}

// floodSocket is a WebSocket that reads only when asked, and whose writes wait for the router.
type floodSocket struct {
	*websocket.Conn
	t    *testing.T
	text bool
	over atomic.Bool
}

func (r *boundedRouter) dial(url string, text bool) *floodSocket {
	c, err := websocket.Dial(r.t.Context(), url, websocket.DialOptions{Conn: websocket.Options{MaxMessage: 16 << 20}})
	if err != nil {
		r.t.Fatal(err)
	}
	s := &floodSocket{Conn: c, t: r.t, text: text}
	r.stops = append(r.stops, func() {
		s.over.Store(true)
		go c.End(0, "") // each may wait two seconds for its writer
	})
	return s
}

func (s *floodSocket) send(parts ...[]byte) error {
	s.Lock()
	defer s.Unlock()
	s.AppendWith(s.text, func(b []byte) []byte { return append(b, bytes.Join(parts, nil)...) })
	for s.Flush(); !s.over.Load(); {
		if s.Held() == 0 {
			return nil
		}
		s.Unlock()
		time.Sleep(5 * time.Millisecond)
		s.Lock()
	}
	return context.Canceled
}

// ask sends a message, and reads until one comes that has want in it.
func (s *floodSocket) ask(message, want string) {
	s.send([]byte(message))
	late := time.AfterFunc(patience, func() { s.Abort(context.DeadlineExceeded) })
	defer late.Stop()
	for {
		m, _, err := s.Next()
		if err != nil {
			s.t.Fatalf("no %q came: %v", want, err)
		}
		if bytes.Contains(m.Data, []byte(want)) {
			return
		}
	}
}

// everything shares the senders among the protocols, each with its own stalled receivers.
func (r *boundedRouter) everything() flooder {
	all := []flooder{r.events(floodReceivers), r.relay(), r.mesh(floodReceivers, 0), r.components()}
	return flooder{
		sender: func(i int) func([]byte) error { return all[i%len(all)].sender(i / len(all)) },
		roundTrip: func() {
			for _, f := range all {
				f.roundTrip()
			}
		},
	}
}

func (r *boundedRouter) events(types int) flooder {
	join := func(name, typ string) *floodSocket {
		s := r.dial(managerURL(r.at["http"]), true)
		s.ask(fmt.Sprintf(`{"op":"hello","name":%q}`, name), "welcome")
		s.ask(fmt.Sprintf(`{"op":"subscribe","type":%q,"direction":"request"}`, typ), "subscribed")
		return s
	}
	for i := range floodReceivers {
		join(fmt.Sprint("stalled", i), fmt.Sprint("T", i%types))
	}
	good := join("good", "Ping")
	return flooder{
		sender: func(i int) func([]byte) error {
			s, head := join(fmt.Sprint("sender", i), "None"), fmt.Appendf(nil, `{"op":"event","id":"1","type":"T%d","data":"`, i%types)
			return func(p []byte) error { return s.send(head, p, []byte(`"}`)) }
		},
		roundTrip: func() { good.ask(`{"op":"event","id":"1","type":"Ping","data":1}`, "Ping") },
	}
}

func (r *boundedRouter) relay() flooder {
	url := "ws://" + r.at["http"] + "/api/acme/relay/connect?token=" + relayToken(r.t, "full")
	serve := func(topic string) *floodSocket {
		s := r.dial(url, true)
		s.ask(fmt.Sprintf(`[{"op":"serve","topic":%q}]`, topic), "serve:ok")
		return s
	}
	for i := range floodReceivers {
		serve(fmt.Sprint("t", i))
	}
	good := serve("ping")
	return flooder{
		sender: func(i int) func([]byte) error {
			s, head := r.dial(url, true), fmt.Appendf(nil, `[{"op":"body","topic":"t%d","id":"1","data":"`, i%floodReceivers)
			return func(p []byte) error { return s.send(head, p, []byte(`"}]`)) }
		},
		roundTrip: func() { good.ask(`[{"op":"body","topic":"ping","id":"1","data":1}]`, "body:ok") },
	}
}

func (r *boundedRouter) mesh(topics int, flags byte) flooder {
	url := "ws://" + r.at["rembus+ws"] + "/"
	const idText = "an-id-00"
	id, _ := rembus.MakeID([]byte(idText))
	frame := func(f rembus.Frame, name, data string) string {
		f.ID, f.HasID, f.Name, f.Data = id, f.Type != rembus.Publish || f.Flags != 0, []byte(name), []byte(data)
		return string(rembus.AppendFrame(nil, &f))
	}
	subscribe := func(topic string) *floodSocket {
		s := r.dial(url, false)
		s.ask(frame(rembus.Frame{Type: rembus.Admin}, topic, "\xa1\x63cmd\x69subscribe"), idText)
		s.ask(frame(rembus.Frame{Type: rembus.Admin}, "__config__", "\xa2\x63cmd\x68reactive\x66status\xf5"), idText)
		return s
	}
	for i := range floodReceivers {
		subscribe(fmt.Sprint("t", i%topics))
	}
	good, publisher := subscribe("ping"), r.dial(url, false)
	return flooder{
		sender: func(i int) func([]byte) error {
			s := r.dial(url, false)
			head := strings.TrimSuffix(frame(rembus.Frame{Type: rembus.Publish, Flags: flags}, fmt.Sprint("t", i%topics), "\x80"), "\x80")
			return func(p []byte) error { // an array of one byte string
				return s.send(binary.BigEndian.AppendUint32([]byte(head+"\x81\x5a"), uint32(len(p))), p)
			}
		},
		roundTrip: func() {
			publisher.ask(frame(rembus.Frame{Type: rembus.Publish, Flags: 0x10}, "ping", "\x80"), idText)
			m, _, err := good.Next()
			var f rembus.Frame
			if err != nil || rembus.ParseFrame(m.Data, &f) != nil {
				r.t.Fatalf("no publish came: %v", err)
			}
			good.send(rembus.AppendFrame(nil, &rembus.Frame{Type: rembus.Ack, ID: f.ID, HasID: true}))
		},
	}
}

func (r *boundedRouter) components() flooder {
	frontend, backend := helloKits("D4", "D4", nil)
	for range floodReceivers {
		k := newKit(r.t, r.at["grpc"], frontend)
		k.write(object{
			"id": kitUUID(), "type": "io.kubefox.register", "category": "REQUEST", "ttl": int64(time.Second), "context": object{"platform": "lab"},
			"source": k.id, "content_type": "application/json", "content": []byte(`{"type":"KubeFox"}`),
		})
		if _, err := k.read(); err != nil {
			r.t.Fatal(err)
		}
		r.stops = append(r.stops, func() { k.stream.CloseSend() })
	}
	good := connectKit(r.t, r.at["grpc"], backend)
	ctx, cancel := context.WithCancel(r.t.Context())
	r.stops = append(r.stops, cancel)
	post := func(p []byte) {
		q, _ := http.NewRequestWithContext(ctx, "POST", "http://"+r.at["genesis+http"]+"/hello/x", bytes.NewReader(p))
		if answer, err := http.DefaultClient.Do(q); err == nil {
			answer.Body.Close()
		}
	}
	return flooder{
		sender: func(int) func([]byte) error {
			return func(p []byte) error { // a request waits for its answer, so each sender makes five
				var requests sync.WaitGroup
				for range 5 {
					requests.Go(func() { post(p) })
				}
				requests.Wait()
				return ctx.Err()
			}
		},
		roundTrip: func() {
			of := object{"id": kitUUID(), "ttl": int64(patience), "context": object{"platform": "lab", "virtual_environment": "prod", "app_deployment": "main"}}
			if got := body(good.call(of, "backend")); got != "Universe" {
				r.t.Fatalf("the good component was answered %q", got)
			}
		},
	}
}
