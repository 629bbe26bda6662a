package app_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/app"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/ctl"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

const withRembus = "listeners: [{url: 'amqp://127.0.0.1:0'}, {url: 'rembus+tcp://127.0.0.1:0'}]\n"

// storeSite is a router and a directory for its files.
type storeSite struct {
	*testing.T
	dir  string
	app  *app.App
	stop func()
	at   map[string]string // host:port by scheme
}

func newStoreSite(t *testing.T) *storeSite { return &storeSite{T: t, dir: t.TempDir()} }

func (s *storeSite) path(name string) string { return filepath.Join(s.dir, name) }

func (s *storeSite) write(name, text string) string {
	s.Helper()
	if err := os.WriteFile(s.path(name), []byte(text), 0o600); err != nil {
		s.Fatal(err)
	}
	return s.path(name)
}

func (s *storeSite) open(config string) *storeSite {
	s.Helper()
	file := s.write("router.yaml", config)
	var ready bytes.Buffer
	var err error
	if s.app, err = app.Start(func() (app.Config, error) { return app.ReadConfig(file) }, slog.New(slog.DiscardHandler), &ready); err != nil {
		s.Fatal(err)
	}
	s.stop = sync.OnceFunc(s.app.Stop)
	s.Cleanup(s.stop)
	s.at = map[string]string{}
	for word := range strings.FieldsSeq(ready.String()) {
		if scheme, address, ok := strings.Cut(word, "://"); ok {
			s.at[scheme] = address
		}
	}
	return s
}

// routectl runs a command at the site, checks its exit status, and returns all that it printed.
func (s *storeSite) routectl(status int, argv ...string) string {
	s.Helper()
	got, out := s.run(argv...)
	if got != status {
		s.Fatalf("routectl %q exits with %d, want %d:\n%s", argv, got, status, out)
	}
	return out
}

func (s *storeSite) run(argv ...string) (status int, printed string) {
	var out bytes.Buffer
	if argv[0] != "--file" {
		argv = append([]string{"--url", "amqp://" + s.at["amqp"]}, argv...)
	}
	env := ctl.Env{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}
	status = ctl.Run(s.Context(), argv, env)
	return status, out.String()
}

// storeAndRead stores the table, checks that diff then finds nothing, and returns the file and what
// store printed.
func (s *storeSite) storeAndRead(name string) (text, printed string) {
	s.Helper()
	printed = s.routectl(0, "store", s.path(name))
	s.routectl(0, "diff", s.path(name))
	data, err := os.ReadFile(s.path(name))
	if err != nil {
		s.Fatal(err)
	}
	return string(data), printed
}

func (s *storeSite) wantOrigins(pattern, want string) {
	s.Helper()
	var origins []string
	var routes []struct{ Origin string }
	if err := json.Unmarshal([]byte(s.routectl(0, "list", "-o", "json", "--pattern", pattern)), &routes); err != nil {
		s.Fatal(err)
	}
	for _, r := range routes {
		origins = append(origins, r.Origin)
	}
	if got := strings.Join(origins, " "); got != want {
		s.Fatalf("the routes of %s have the origins %q, want %q", pattern, got, want)
	}
}

func (s *storeSite) wantParts(text string, parts ...string) {
	s.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			s.Fatalf("found no %q in:\n%.2000s", part, text)
		}
	}
}

// rembusComponent is a named client of the mesh.
type rembusComponent struct {
	*testing.T
	conn net.Conn
}

func (s *storeSite) connectComponent(name string) rembusComponent {
	s.Helper()
	conn, err := net.Dial("tcp", s.at["rembus+tcp"])
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { conn.Close() })
	c := rembusComponent{s.T, conn}
	c.ask(&wire.Frame{Type: wire.Identity, ID: wire.NewID(), Name: []byte(name), Data: []byte{wire.MajorMap << 5}})
	return c
}

func (c rembusComponent) command(cmd, topic string) {
	c.Helper()
	data := wire.AppendText(wire.AppendText([]byte{wire.MajorMap<<5 | 1}, "cmd"), cmd)
	c.ask(&wire.Frame{Type: wire.Admin, ID: wire.NewID(), Name: []byte(topic), Data: data})
}

// ask sends a frame, and waits for its response.
func (c rembusComponent) ask(request *wire.Frame) {
	c.Helper()
	c.conn.SetDeadline(time.Now().Add(20 * time.Second))
	frame := wire.AppendFrame(nil, request)
	c.conn.Write(append(wire.AppendTCPHeader(nil, len(frame)), frame...))
	for {
		var f wire.Frame
		if err := wire.ParseFrame(c.read(), &f); err != nil {
			c.Fatal(err)
		}
		if f.Type == wire.Response && f.Status != wire.StatusOK {
			c.Fatalf("%s: the status is %d", request.Name, f.Status)
		} else if f.Type == wire.Response {
			return
		}
	}
}

func (c rembusComponent) read() []byte {
	c.Helper()
	next := func(n int) []byte {
		b := make([]byte, n)
		if _, err := io.ReadFull(c.conn, b); err != nil {
			c.Fatal(err)
		}
		return b
	}
	for head := next(1); ; head = append(head, next(1)...) {
		if _, size, ok, err := wire.ParseTCPHeader(head, 1<<20); err != nil {
			c.Fatal(err)
		} else if ok {
			return next(size)
		}
	}
}

// manyRoutes makes a file in the arrow form large enough to be packed.
func manyRoutes() string {
	var b strings.Builder
	for i := range 300 {
		fmt.Fprintf(&b, "big/%d   --> null ; note=%s\n", i, strings.Repeat("x", 4000))
	}
	return b.String()
}

func TestAStoredSubscriptionStaysTheComponents(t *testing.T) {
	for name, x := range map[string]struct{ file, text string }{
		"arrow":  {"t.routes", "# Ours.\norders   -->   null  # for now\nexpect: orders -->\n"},
		"flow":   {"t.yaml", "# Ours.\nroutes:\n  - {pattern: orders,   address: null}  # for now\n"},
		"block":  {"t.yaml", "# Ours.\nroutes:\n  - pattern:   orders  # for now\n    address: null\n"},
		"packed": {"t.routes", "# Ours.\n" + manyRoutes()},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStoreSite(t).open(withRembus)
			file := s.write(x.file, x.text)
			s.routectl(0, "load", file)
			hr := s.connectComponent("hr")
			hr.command("subscribe", "news")
			hr.command("expose", "price")
			stored, _ := s.storeAndRead(x.file)
			s.wantParts(stored, strings.Split(x.text, "\n")...)
			s.wantParts(stored, "# from peer:hr/c", "# from peer:hr/n")
			if again, _ := s.storeAndRead(x.file); again != stored {
				t.Fatalf("a second store has changed the file:\n%.2000s", again)
			}
			s.routectl(0, "load", file)
			s.routectl(0, "load", s.write("unmarked", strings.ReplaceAll(stored, "# from", "#")))
			s.routectl(0, "diff", s.path("unmarked"))
			s.wantOrigins("topic:news", "peer:hr/c")

			hr.command("unsubscribe", "news")
			s.routectl(0, "load", file)
			s.routectl(0, "diff", file)
			s.wantOrigins("topic:news", "")

			fresh := newStoreSite(t).open(withRembus)
			fresh.routectl(0, "load", file)
			fresh.wantOrigins("rpc:price", "peer:hr/c")
			fresh.connectComponent("hr").command("unexpose", "price")
			fresh.wantOrigins("rpc:price", "")

			if stored, _ = s.storeAndRead(x.file); strings.Contains(stored, "news") {
				t.Fatalf("the file still has the subscription:\n%.2000s", stored)
			}
		})
	}
}

func TestStoreCorrectsTheMarksOfLinesThatStay(t *testing.T) {
	s := newStoreSite(t).open(withRembus)
	hr := s.connectComponent("hr")
	hr.command("subscribe", "news")
	hr.command("subscribe", "sport")
	s.routectl(0, "add", "topic:sport", "peer:hr", "--note", "a twin")
	s.write("t.routes", "topic:news --> peer:hr  # why\ntopic:sport --> peer:hr  # from peer:hr/c\n")
	stored, _ := s.storeAndRead("t.routes")
	s.wantParts(stored, "topic:news --> peer:hr  # why  # from peer:hr/c\n", "topic:sport --> peer:hr ; note=\"a twin\"\n")
	s.wantParts(s.routectl(0, "load", s.path("t.routes")), "nothing changed")

	s.routectl(0, "--file", s.path("t.routes"), "add", "a", "null")
	s.routectl(0, "--file", s.path("t.routes"), "store", s.path("t.yaml"))
	s.routectl(0, "--file", s.path("t.routes"), "diff", s.path("t.yaml"))
	for _, file := range []string{s.path("t.yaml"), s.write("list.json", s.routectl(0, "list", "-o", "json", "--pattern", "topic:news"))} {
		fresh := newStoreSite(t).open(withRembus)
		fresh.routectl(0, "load", file)
		fresh.wantOrigins("topic:news", "peer:hr/c")
	}
}

func TestAWatchedFileDoesNotBringAnEndedSubscriptionBack(t *testing.T) {
	t.Parallel()
	const stored = "node:hr --> peer:hr ; pick=first  # from peer:hr/n\ntopic:news --> peer:hr  # from peer:hr/c\n"
	d := newStoreSite(t)
	config := withRembus + fmt.Sprintf("state: %q\ntables: [%q]\n", d.path("state"), d.write("t.routes", stored))
	s := d.open(config)
	s.wantOrigins("topic:news", "peer:hr/c")
	s.connectComponent("hr").command("unsubscribe", "news")
	if err := os.Rename(s.write("next", stored+"orders --> null\n"), s.path("t.routes")); err != nil {
		t.Fatal(err)
	}
	if err := s.app.Reload(); err != nil {
		t.Fatal(err)
	}
	s.wantOrigins("orders", "file:t.routes")
	s.wantOrigins("topic:news", "")

	s.app.Stop()
	s = d.open(config)
	s.wantOrigins("topic:news", "")
	if status := s.routectl(0, "status"); strings.Contains(status, "t.routes") {
		t.Errorf("the marked lines count as drift:\n%s", status)
	}
}

func TestAClusterStoresNoRouteOfAWatchedFile(t *testing.T) {
	t.Parallel()
	d := newStoreSite(t)
	watched := d.write("own.routes", "match: first\npay --> amqp://a.invalid\n")
	s := d.open(withRembus + fmt.Sprintf("state: %q\ntables: [%q]\n", d.path("state"), watched) +
		"nats: 'embedded://127.0.0.1:0'\ncluster: {name: east, advertise: 'amqp://127.0.0.1:1'}\n")
	var status int
	var out string
	hasLog := func() bool {
		status, out = s.run("delete", "none", "null") // It has nothing to do, but needs the cluster's log.
		return status == 0
	}
	if !poll.Until(poll.Patience, 5*time.Millisecond, hasLog) {
		t.Fatal(out)
	}
	s.routectl(0, "diff", watched)
	s.wantParts(s.routectl(1, "store", watched), "would lose its routes")

	old := s.write("old.routes", "pay --> amqp://a.invalid\nship --> null\ntopic:x --> peer:member:b\ntopic:news --> peer:hr  # from peer:hr/c\n")
	s.wantParts(s.routectl(0, "load", old, "--dry-run"), "2 added")
	s.wantOrigins("topic:news", "")
	s.wantParts(s.routectl(0, "load", old), "2 added")
	s.wantOrigins("pay", "file:own.routes")
	s.wantOrigins("topic:x", "")
	s.wantOrigins("topic:news", "peer:hr/c")

	stored, printed := s.storeAndRead("new.routes")
	s.wantParts(printed, "file:own.routes are left out")
	if strings.Contains(stored, "pay") {
		t.Errorf("the file has the watched route:\n%s", stored)
	}
	other := s.write("other.routes", "pay --> amqp://a.invalid ; optional\nship --> null\n")
	s.wantParts(s.routectl(1, "diff", other), "; optional")
	s.wantParts(s.routectl(0, "load", other), "edit that file")
	s.wantOrigins("pay", "file:own.routes")
}

func TestStoreWarnsOfWhatTheFileDoesNotSay(t *testing.T) {
	s := newStoreSite(t).open(withRembus)
	s.routectl(0, "add", "orders", "amqp://b.invalid")
	s.routectl(0, "drain", "amqp://b.invalid", "--no-wait")
	s.connectComponent("boss").command("private_topic", "wages")
	s.write("t.routes", "orders --> amqp://a.invalid\nexpect: orders --> amqp://a.invalid\n")
	stored, printed := s.storeAndRead("t.routes")
	s.wantParts(stored, "orders --> amqp://b.invalid\n", "expect: orders --> amqp://a.invalid\n")
	s.wantParts(printed, "expect test failed", "drains (amqp://b.invalid", "private topics (wages)", "routectl backup")

	for _, text := range []string{"pattern,address\ngone,null\n", `[{"pattern": "gone", "address": "null"}]`} {
		s.write("other", text)
		if stored, _ := s.storeAndRead("other"); strings.Contains(stored, "gone") || !strings.HasPrefix(stored, "match: all\n") {
			t.Errorf("%q was not replaced:\n%s", text, stored)
		}
	}
}

func TestStoreWarnsOfAMoveUnderWayAndOfAFileThatItCannotRead(t *testing.T) {
	s := newStoreSite(t).open("listeners: [{url: 'amqp://127.0.0.1:0'}]")
	s.routectl(0, "add", "orders", "amqp://new.invalid/orders", "--mode", "link", "--note", "retiring amqp://old.invalid")
	s.write("shop.routes", "# The shop.\nship -- null\n")
	_, printed := s.storeAndRead("shop.routes")
	s.wantParts(printed, "a retirement is under way", "the file is no table, so it is replaced", "line 2")
}

func TestDifferencesAndDryRunsShowNoPassword(t *testing.T) {
	s := newStoreSite(t).open(withRembus + "http: {listen: '127.0.0.1:0'}\n")
	s.wantParts(s.routectl(0, "add", "a", "null", "--dry-run"), "--if-revision 0")
	s.wantParts(s.routectl(0, "add", "a", "null", "--dry-run", "-o", "json"), `"revision": 0`)
	s.routectl(0, "add", "pay", "amqp://u:hunter1@a.invalid")
	stored, _ := s.storeAndRead("t.routes")
	s.wantParts(stored, "hunter1")
	if info, _ := os.Stat(s.path("t.routes")); runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("the file has the mode %v", info.Mode())
	}
	changed := s.write("changed.routes", "pay --> amqp://u:hunter2@a.invalid\n")
	all := s.routectl(1, "diff", changed)
	s.wantParts(all, "the password of pay differs")
	for _, form := range []string{"table", "wide", "json", "yaml"} {
		all += s.routectl(1, "diff", changed, "-o", form) + s.routectl(1, "diff", "0", "-o", form)
		all += s.routectl(1, "--file", s.path("t.routes"), "diff", changed, "-o", form)
		all += s.routectl(0, "load", changed, "--dry-run", "-o", form) + s.routectl(0, "rollback", "0", "--dry-run", "-o", form)
		all += s.routectl(0, "split", "pay", "amqp://u:hunter1@a.invalid=9", "amqp://u:hunter2@b.invalid=1", "--dry-run", "-o", form)
	}
	all += s.fetch("GET", "/api/v1/diff?from=0")
	response := s.fetch("POST", "/api/v1/rollback?dryRun=true&revision=0")
	s.wantParts(response, "***@a.invalid")
	if all += response; strings.Contains(all, "hunter") {
		t.Errorf("a password is shown:\n%s", all)
	}
}

// fetch returns the body of the response to an HTTP request without a body.
func (s *storeSite) fetch(method, target string) string {
	s.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	request, _ := http.NewRequest(method, "http://"+s.at["http"]+target, nil)
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		s.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		s.Fatalf("%s %s: %s: %s", method, target, response.Status, body)
	}
	return string(body)
}
