package mesh

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/leaks"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

var rewrite = flag.Bool("rewrite", false, "write the answers into the conversations of testdata/rembus")

// router is a mesh with its node.
type router struct {
	t     testing.TB
	mesh  *Mesh
	node  *dataplane.Node
	table *routetable.Table
	once  sync.Once
	ws    string // host:port
	tcp   string
}

func startRouter(t testing.TB, o Options) *router {
	t.Helper()
	return startRouterOn(t, routetable.New(), o)
}

func startRouterOn(t testing.TB, table *routetable.Table, o Options) *router {
	t.Helper()
	return startRouterAs(t, table, o, "")
}

// startRouterAs starts the router whose node has an id, as it is after a restart.
func startRouterAs(t testing.TB, table *routetable.Table, o Options, id string) *router {
	t.Helper()
	return startRouterWith(t, table, o, dataplane.Options{Name: "router", ID: id})
}

func startRouterWith(t testing.TB, table *routetable.Table, o Options, node dataplane.Options) *router {
	t.Helper()
	core := admin.New(table, admin.Options{})
	r := &router{t: t, table: table, node: dataplane.New(core, node)}
	if o.Version == "" {
		o.Version = "0"
	}
	r.mesh = New(r.node, core, o)
	if err := r.mesh.LoadTakers(); err != nil {
		t.Fatal(err)
	}
	for _, web := range []bool{true, false} {
		a, err := r.mesh.Listen(ListenOptions{Address: "127.0.0.1:0", WebSocket: web})
		if err != nil {
			t.Fatal(err)
		}
		if web {
			r.ws = a.String()
		} else {
			r.tcp = a.String()
		}
	}
	t.Cleanup(func() { r.once.Do(r.stop) })
	return r
}

// awaitConnectionsAtMost waits until the router has no more connections than n.
func (r *router) awaitConnectionsAtMost(n int) {
	r.t.Helper()
	r.until("connections are forgotten", func() bool {
		r.mesh.mu.Lock()
		defer r.mesh.mu.Unlock()
		return len(r.mesh.conns) <= n
	})
}

// until waits for what another goroutine does.
func (r *router) until(what string, is func() bool) {
	r.t.Helper()
	poll.Eventually(r.t, what, is)
}

func (r *router) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	r.mesh.Stop(ctx)
	r.node.Stop(ctx)
	if n := r.mesh.opts.memory.Used(); n != 0 {
		r.t.Errorf("%d bytes are still counted", n)
	}
}

// client is a component that says what the test has it say.
type client struct {
	t    testing.TB
	name string
	tr   transport
	json bool
	ids  uint64
	err  error // why it ended
	got  chan []byte
}

func (r *router) dial(name, kind string) *client {
	r.t.Helper()
	c := &client{t: r.t, name: name, json: kind == "json", got: make(chan []byte, 1<<14)}
	o := Options{}.withDefaults(r.node)
	if kind == "tcp" {
		nc, err := net.Dial("tcp", r.tcp)
		if err != nil {
			r.t.Fatal(err)
		}
		c.tr = newTCPTransport(nc, &o)
	} else {
		ws, err := websocket.Dial(context.Background(), "ws://"+r.ws+"/", websocket.DialOptions{Conn: websocket.Options{MaxMessage: wire.MaxMessage}})
		if err != nil {
			r.t.Fatal(err)
		}
		c.tr = webTransport{ws}
	}
	over := make(chan struct{})
	go func() {
		defer close(over)
		for {
			data, text, _, err := c.tr.next()
			if err != nil {
				c.err = err
				c.tr.end()
				close(c.got)
				return
			}
			if text {
				data = append([]byte("J"), data...)
			}
			c.got <- bytes.Clone(data)
		}
	}()
	r.t.Cleanup(func() { c.tr.Abort(errClosed); <-over })
	return c
}

func (c *client) raw(b []byte, text bool) {
	c.tr.Lock()
	c.tr.append(text, b)
	c.tr.Flush()
	c.tr.Unlock()
}

func (c *client) send(f *wire.Frame) {
	if c.json {
		b, err := wire.AppendJSON(nil, f, true)
		if err != nil {
			c.t.Fatal(err)
		}
		c.raw(b, true)
		return
	}
	c.raw(wire.AppendFrame(nil, f), false)
}

func (c *client) id() wire.ID {
	c.ids++
	id, _ := wire.MakeID(binary.BigEndian.AppendUint64(nil, c.ids))
	return id
}

// barrier gives what the client got before the answer to a request that it makes now.
func (c *client) barrier() (frames [][]byte, over bool) {
	id := wire.NewID()
	c.send(&wire.Frame{Type: wire.Request, ID: id, Name: []byte("rid"), Data: []byte{0x80}})
	for {
		select {
		case b, ok := <-c.got:
			if !ok {
				return frames, true
			}
			var f wire.Frame
			if parseEither(b, &f) == nil && f.Type == wire.Response && f.ID.Bare() == id.Bare() {
				return frames, false
			}
			frames = append(frames, b)
		case <-time.After(20 * time.Second):
			c.t.Fatalf("%s gets no answer", c.name)
		}
	}
}

func parseEither(b []byte, f *wire.Frame) error {
	if len(b) > 0 && b[0] == 'J' {
		return wire.ParseJSON(b[1:], f)
	}
	return wire.ParseFrame(b, f)
}

// next gives the next frame.
func (c *client) next() wire.Frame {
	c.t.Helper()
	var f wire.Frame
	select {
	case b, ok := <-c.got:
		if !ok {
			c.t.Fatalf("%s: %v", c.name, c.err)
		}
		if err := parseEither(b, &f); err != nil {
			c.t.Fatal(err)
		}
	case <-time.After(20 * time.Second):
		c.t.Fatalf("%s gets nothing", c.name)
	}
	return f
}

// ask sends a frame and gives its answer, dropping what comes before it.
func (c *client) ask(f *wire.Frame) wire.Frame {
	c.t.Helper()
	f.ID, f.HasID = c.id(), true
	c.send(f)
	for {
		if got := c.next(); got.Type == wire.Response && got.ID.Bare() == f.ID.Bare() {
			return got
		}
	}
}

func (c *client) admin(topic, cmd string, more ...string) wire.Frame {
	c.t.Helper()
	return c.ask(adminFrame(topic, cmd, more...))
}

// adminFrame makes a command; more are keys and JSON values.
func adminFrame(topic, cmd string, more ...string) *wire.Frame {
	text := `{"cmd":` + strconv.Quote(cmd)
	for i := 0; i+1 < len(more) && more[i] != ""; i += 2 {
		text += "," + strconv.Quote(more[i]) + ":" + more[i+1]
	}
	data, err := wire.ItemFromJSON(json.RawMessage(text + "}"))
	if err != nil {
		panic(err)
	}
	return &wire.Frame{Type: wire.Admin, Name: []byte(topic), Data: data}
}

func (c *client) identify(name string) wire.Frame {
	c.t.Helper()
	return c.ask(&wire.Frame{Type: wire.Identity, Name: []byte(name)})
}

var eids = regexp.MustCompile(`\b[0-9]{19,20}\b`)
var uuids = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}`)

// show writes a frame as text, what is drawn by lot by a word.
func show(b []byte) string {
	text, err := cbor.Diagnose(b)
	if len(b) > 0 && b[0] == 'J' {
		text, err = string(b[1:]), nil
	}
	if err != nil {
		return hex.EncodeToString(b)
	}
	var f wire.Frame
	if wire.ParseFrame(b, &f) == nil && f.Type == wire.Response && f.Status == wire.StatusChallenge {
		text = strings.Replace(text, hex.EncodeToString(f.Data[1:]), "CHALLENGE", 1)
	}
	if wire.ParseFrame(b, &f) == nil && f.Type == wire.Admin && bytes.Count(f.ID.Bytes(), []byte{0}) < 4 { // drawn by the router
		text = strings.Replace(text, "h'"+f.ID.String()+"'", "ID", 1)
	}
	return uuids.ReplaceAllString(eids.ReplaceAllString(text, "EID"), "UUID")
}

// stage is one conversation.
type stage struct {
	r       *router
	clients map[string]*client
	keys    map[string]prover
	nonces  map[string][]byte

	subscribe bool // by HTTP
}

// run does a line of a conversation: NAME VERB ARGUMENTS. It tells what every client got.
func (s *stage) run(t *testing.T, line string) (out []string) {
	reason := fields(line)
	switch reason[0] {
	case "router":
		return s.rows()
	case "http":
		return s.http(reason[1:])
	}
	name, verb, args := reason[0], reason[1], append(reason[2:], "", "", "")
	c := s.clients[name]
	if c == nil && verb != "connect" {
		return []string{name + " is not connected"}
	}
	if verb == "connect" {
		c = s.r.dial(name, args[0])
		s.clients[name] = c
	} else if f := s.frame(t, c, verb, args); f != nil {
		c.send(f)
	}
	return s.settle(c)
}

// http makes a request of HTTP, from this machine: METHOD PATH NAME[:SECRET] BODY, where - is none.
func (s *stage) http(reason []string) (out []string) {
	reason = append(reason, "-", "-")
	r := httptest.NewRequest(reason[0], reason[1], strings.NewReader(strings.TrimPrefix(reason[3], "-")))
	r.RemoteAddr, r.Host = "127.0.0.1:1", "localhost:8080"
	if reason[2] != "-" {
		r.Header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(reason[2])))
	}
	w := httptest.NewRecorder()
	s.r.mesh.Gateway(s.subscribe).ServeHTTP(w, r)
	out = append(out, strings.TrimSpace(fmt.Sprintf("%d %s", w.Code, w.Body)))
	for _, c := range s.clients {
		return append(out, s.settle(c)...)
	}
	return out
}

// settle waits until what one client has said is done, and then asks all.
func (s *stage) settle(first *client) (out []string) {
	names := []string{}
	for name := range s.clients {
		names = append(names, name)
	}
	slices.Sort(names)
	got := map[string][]string{}
	look := func(c *client) {
		frames, over := c.barrier()
		for _, b := range frames {
			s.note(c, b)
			got[c.name] = append(got[c.name], c.name+" < "+show(b))
		}
		if over {
			got[c.name] = append(got[c.name], c.name+" is closed")
			delete(s.clients, c.name)
			s.r.awaitConnectionsAtMost(len(s.clients))
		}
	}
	look(first)
	for _, name := range names {
		if c := s.clients[name]; c != nil && c != first {
			look(c)
		}
	}
	for _, name := range names {
		out = append(out, got[name]...)
	}
	return out
}

// note keeps a challenge.
func (s *stage) note(c *client, b []byte) {
	var f wire.Frame
	if wire.ParseFrame(b, &f) == nil && f.Type == wire.Response && f.Status == wire.StatusChallenge {
		s.nonces[c.name], _, _ = wire.ReadBytes(f.Data)
	}
}

func (s *stage) frame(t *testing.T, c *client, verb string, args []string) *wire.Frame {
	value := func(text string) []byte {
		if text == "" {
			text = "[]"
		}
		b, err := wire.ItemFromJSON(json.RawMessage(text))
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		return b
	}
	id := c.id()
	f := &wire.Frame{ID: id, HasID: true, Name: []byte(args[0])}
	switch verb {
	case "identity":
		f.Type = wire.Identity
		if args[1] != "" {
			f.Data = value(args[1])
		}
	case "publish", "publish1", "publish2", "publish-again":
		f.Type, f.Data = wire.Publish, value(args[1])
		f.Flags = map[string]byte{"publish": 0, "publish1": wire.FlagQoS1, "publish2": wire.FlagQoS2, "publish-again": wire.FlagQoS2}[verb]
		if verb == "publish-again" {
			c.ids--
			f.ID, _ = wire.MakeID(binary.BigEndian.AppendUint64(nil, c.ids))
		}
		f.HasID = f.Flags != 0
	case "rpc":
		f.Type, f.Data = wire.Request, value(args[1])
	case "direct":
		f.Type, f.Target, f.Name, f.Data = wire.Request, []byte(args[0]), []byte(args[1]), value(args[2])
	case "respond", "fail":
		c.ids--
		b, _ := hex.DecodeString(args[0])
		f.ID, _ = wire.MakeID(b)
		f.Type, f.Data = wire.Response, value(args[1])
		if verb == "fail" {
			f.Status = wire.StatusException
		}
	case "ack", "ack2":
		c.ids--
		b, _ := hex.DecodeString(args[0])
		f.ID, _ = wire.MakeID(b)
		f.Type = map[string]wire.Type{"ack": wire.Ack, "ack2": wire.Ack2}[verb]
	case "admin":
		a := adminFrame(args[0], args[1], args[2:]...)
		f.Type, f.Data = wire.Admin, a.Data
	case "register":
		k := s.keys[args[0]]
		f.Type, f.Pin = wire.Register, []byte(args[1])
		f.Key, f.KeyType = k.public(t)
	case "attest":
		f.Type = wire.Attestation
		f.Key = s.keys[args[0]].prove(t, s.nonces[c.name], args[0])
		if args[1] == "badly" {
			f.Key[3] ^= 1
		}
	case "unregister":
		f.Type = wire.Unregister
	case "close":
		c.ids--
		c.tr.close(normalClosure, "")
		return nil
	case "hex":
		c.ids--
		b, _ := hex.DecodeString(args[0])
		c.raw(b, false)
		return nil
	case "text":
		c.ids--
		c.raw([]byte(args[0]), true)
		return nil
	default:
		t.Fatalf("no such verb: %s", verb)
	}
	return f
}

// routes gives the table.
func (s *stage) rows() (out []string) {
	for r := range s.r.table.Snapshot().Routes() {
		text := fmt.Sprintf("%s --> %s (%s) %s", r.Pattern, r.Address, r.Pick, r.Origin)
		if r.Note != "" {
			text += " " + r.Note
		}
		out = append(out, uuids.ReplaceAllString(text, "UUID"))
	}
	slices.Sort(out)
	return out
}

// fields splits a line at blanks; what is between back quotes is one field.
func fields(line string) []string {
	var list []string
	for i, part := range strings.Split(line, "`") {
		if i%2 == 1 {
			list = append(list, part)
		} else {
			list = append(list, strings.Fields(part)...)
		}
	}
	return list
}

// Conversations: lines of the form NAME VERB ARGUMENTS, then ----, then what the clients got. The first line of a file may set options.
func TestConversations(t *testing.T) {
	files, _ := filepath.Glob("../../../testdata/rembus/*.txt")
	if len(files) == 0 {
		t.Fatal("no conversations")
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) { converse(t, file) })
	}
}

func converse(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	o := Options{LastingName: "router", Tenants: map[string]string{".": "11223344", "org": "55"}, AckTimeout: time.Hour, GreetingWait: time.Hour}
	s := &stage{clients: map[string]*client{}, keys: provers(t), nonces: map[string][]byte{}}
	signer, _ := s.keys["rsa"].public(t)
	o.Keys = writeKeys(t, map[string]string{"keeper": "s3", "signer.rsa.pem": string(signer)})
	var out strings.Builder
	for block := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		commands, _, _ := strings.Cut(block, "\n----")
		var got []string
		for line := range strings.Lines(commands) {
			line = strings.TrimSpace(line)
			switch {
			case strings.HasPrefix(line, "#"):
			case strings.HasPrefix(line, "options"):
				s.subscribe = set(t, &o, strings.Fields(line)[1:])
			default:
				if s.r == nil {
					s.r = startRouter(t, o)
				}
				got = append(got, s.run(t, line)...)
			}
		}
		out.WriteString(commands + "\n----\n")
		for _, line := range got {
			out.WriteString(line + "\n")
		}
		out.WriteString("\n")
	}
	want, now := strings.TrimSpace(string(text))+"\n", strings.TrimSpace(out.String())+"\n"
	if *rewrite {
		if err := os.WriteFile(file, []byte(now), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if now != want {
		t.Errorf("%s: got\n%s\nwant\n%s", file, now, want)
	}
}

func set(t *testing.T, o *Options, reason []string) (subscribe bool) {
	for _, w := range reason {
		key, value, _ := strings.Cut(w, "=")
		switch key {
		case "server":
			o.Server = true
		case "policy":
			o.Policy = value
		case "authenticated":
			o.Authenticated = true
		case "reactive":
			o.AlwaysReactive = value == "always"
		case "overwrite":
			o.Overwrite = true
		case "admins":
			o.Admins = strings.Split(value, ",")
		case "subscribe":
			subscribe = true
		default:
			t.Fatalf("no such option: %s", key)
		}
	}
	return subscribe
}

func TestMain(m *testing.M) { leaks.Main(m) }

func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
