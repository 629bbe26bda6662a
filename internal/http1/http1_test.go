package http1

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/listen"
	"github.com/fingerpost/fingerpost/internal/testutil/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m) }

// beginnings are what a connection may begin with, and what is made of it. H is a host and a line end.
var beginnings = []struct {
	name, text string
	want       verdict
}{
	{"nothing", "", more},
	{"a request", "GET /a-b_c/d.e~f HTTP/1.1\r\nH\r\n", plain},
	{"with a query and escapes", "GET /a%2Fb/%C3%A9?x=1&y=%20 HTTP/1.1\r\nH\r\n", plain},
	{"with a body", "POST /a HTTP/1.1\r\nHContent-Length: 3\r\n\r\nabc", plain},
	{"with an empty body", "POST /a HTTP/1.1\r\nHContent-Length: 0\r\n\r\n", plain},
	{"with the next one behind it", "GET /a HTTP/1.1\r\nH\r\nGET /b HTTP/1.1\r\n", plain},
	{"fields that occur twice, and of all bytes", "GET /a HTTP/1.1\r\nHx-a: 1\r\nX-A: 2\r\nx-A:\t \xff \t\r\nX_b!: \r\n\r\n", plain},
	{"the last of a connection", "GET /a HTTP/1.1\r\nHConnection: Close\r\n\r\n", plain},
	{"not all of the line", "GET /a HT", more},
	{"not all of the head", "GET /a HTTP/1.1\r\nH", more},
	{"not all of the body", "POST /a HTTP/1.1\r\nHContent-Length: 3\r\n\r\nab", more},

	{"HTTP/1.0", "GET /a HTTP/1.0\r\nH\r\n", foreign},
	{"HTTP/2", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", foreign},
	{"two lengths", "POST /a HTTP/1.1\r\nHContent-Length: 3\r\nContent-Length: 4\r\n\r\nabcd", foreign},
	{"one length twice", "POST /a HTTP/1.1\r\nHContent-Length: 3\r\ncontent-length: 3\r\n\r\nabc", foreign},
	{"a list of lengths", "POST /a HTTP/1.1\r\nHContent-Length: 3, 3\r\n\r\nabc", foreign},
	{"a length with a sign", "POST /a HTTP/1.1\r\nHContent-Length: +3\r\n\r\nabc", foreign},
	{"a length that is none", "POST /a HTTP/1.1\r\nHContent-Length: 0x3\r\n\r\nabc", foreign},
	{"an empty length", "POST /a HTTP/1.1\r\nHContent-Length:\r\n\r\nabc", foreign},
	{"a length and chunks", "POST /a HTTP/1.1\r\nHContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", foreign},
	{"chunks", "POST /a HTTP/1.1\r\nHtransfer-encoding: chunked\r\n\r\n0\r\n\r\n", foreign},
	{"chunks by another name", "POST /a HTTP/1.1\r\nHTransfer-Encoding : chunked\r\n\r\n0\r\n\r\n", foreign},
	{"a long body", "POST /a HTTP/1.1\r\nHContent-Length: 1001\r\n\r\n", foreign},
	{"a wish", "POST /a HTTP/1.1\r\nHExpect: 100-continue\r\nContent-Length: 3\r\n\r\n", foreign},
	{"an upgrade", "GET /a HTTP/1.1\r\nHConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n", foreign},
	{"no host", "GET /a HTTP/1.1\r\nX-A: 1\r\n\r\n", foreign},
	{"two hosts", "GET /a HTTP/1.1\r\nHHost: b\r\n\r\n", foreign},
	{"a host that is none", "GET /a HTTP/1.1\r\nHost: a/b\r\n\r\n", foreign},
	{"a folded line", "GET /a HTTP/1.1\r\nHX-A: 1\r\n 2\r\n\r\n", foreign},
	{"a line end inside", "GET /a HTTP/1.1\r\nHX-A: 1\nX-B: 2\r\n\r\n", foreign},
	{"a line end before the value", "GET /a HTTP/1.1\r\nHX-A:\nX-B: 2\r\n\r\n", foreign},
	{"a control character", "GET /a HTTP/1.1\r\nHX-A: \x00\r\n\r\n", foreign},
	{"no colon", "GET /a HTTP/1.1\r\nHX-A\r\n\r\n", foreign},
	{"no name", "GET /a HTTP/1.1\r\nH: x\r\n\r\n", foreign},
	{"a whole URL", "GET http://a/b HTTP/1.1\r\nH\r\n", foreign},
	{"of all", "OPTIONS * HTTP/1.1\r\nH\r\n", foreign},
	{"a tunnel", "CONNECT a:1 HTTP/1.1\r\nH\r\n", foreign},
	{"two blanks", "GET  /a HTTP/1.1\r\nH\r\n", foreign},
	{"a blank in the path", "GET /a b HTTP/1.1\r\nH\r\n", foreign},
	{"an escape that is none", "GET /%zz HTTP/1.1\r\nH\r\n", foreign},
	{"a line end first", "\r\nGET /a HTTP/1.1\r\nH\r\n", foreign},
	{"lines that end otherwise", "GET /a HTTP/1.1\nHost: a\n\n", foreign},
	{"a last line that ends otherwise", "GET /a HTTP/1.1\r\nH\n", foreign},
	{"TLS", "\x16\x03\x01\x00", foreign},
	{"a head that does not end", "GET /" + strings.Repeat("a", maxHead), foreign},
	{"many fields", "GET /a HTTP/1.1\r\nH" + strings.Repeat("X-A: 1\r\nX-B: 2\r\n", maxFields) + "\r\n", foreign},
}

// beginning is the text of a case.
func beginning(text string) []byte {
	return []byte(strings.ReplaceAll(text, "\nH", "\nHost: a.b:80\r\n"))
}

func newExchange() *Exchange { return &Exchange{header: http.Header{}} }

func TestWhatIsPlain(t *testing.T) {
	for _, c := range beginnings {
		text := c.text
		if !strings.Contains(text, "\nHost") {
			text = string(beginning(text))
		}
		if _, v := newExchange().parse([]byte(text), 1000); v != c.want {
			t.Errorf("%s: got %d, want %d", c.name, v, c.want)
		}
		agrees(t, []byte(text))
	}
}

// agrees checks that what is plain is to net/http what it is here.
func agrees(t *testing.T, b []byte) {
	t.Helper()
	x := newExchange()
	size, v := x.parse(b, 1000)
	if v != plain {
		return
	}
	in := bytes.NewReader(b)
	all := bufio.NewReader(in)
	r, err := http.ReadRequest(all)
	if err != nil {
		t.Fatalf("%q: net/http refuses it: %v", b, err)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatalf("%q: %v", b, err)
	}
	if left := all.Buffered() + in.Len(); left != len(b)-size {
		t.Errorf("%q: %d bytes are of the next request, to net/http %d", b, len(b)-size, left)
	}
	q := &x.Request
	got := fmt.Sprintf("%s %q %q %q %q %v %d", q.Method, q.RequestURI, q.URL.Path, q.URL.RawPath+"?"+q.URL.RawQuery, q.Host, x.close, q.ContentLength)
	want := fmt.Sprintf("%s %q %q %q %q %v %d", r.Method, r.RequestURI, r.URL.Path, r.URL.RawPath+"?"+r.URL.RawQuery, r.Host, r.Close, r.ContentLength)
	if got != want || !reflect.DeepEqual(q.Header, r.Header) || string(x.Body) != string(body) {
		t.Errorf("%q:\ngot  %s %q %q\nwant %s %q %q", b, got, q.Header, x.Body, want, r.Header, body)
	}
}

func FuzzParse(f *testing.F) {
	for _, c := range beginnings {
		f.Add(beginning(c.text))
	}
	f.Fuzz(agrees)
}

// door is a server whose exchanges are answered as their paths say.
type door struct {
	*Server
	t     *testing.T
	at    string
	never chan *Exchange // requests of /never
	over  chan string    // exchanges that were over
}

func open(t *testing.T, life time.Duration) *door {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d := &door{t: t, at: ln.Addr().String(), never: make(chan *Exchange, 10), over: make(chan string, 10)}
	other := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "other %s %s %s", r.Method, r.URL, body)
	})}
	listen.CloseUnused(other)
	d.Server = New(ln, Options{Handle: d.handle, Over: d.end, Life: life, MaxBody: 1000, Idle: time.Minute, Other: other, Log: slog.New(slog.DiscardHandler)})
	served := make(chan error, 1)
	go func() { served <- d.Serve() }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		d.Close(ctx)
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return d
}

func (d *door) handle(x *Exchange) {
	a := &Answer{Status: 200, Fields: []Field{{"Content-Type", "text/plain"}, {"Date", "then"}}, Body: []byte(x.Request.Method + " " + x.Request.URL.String() + " " + string(x.Body))}
	x.Begin(x.Request.URL.Path)
	switch x.Request.URL.Path {
	case "/never":
		d.never <- x
	case "/later":
		go x.AnswerLater(a)
	case "/elsewhere":
		go x.Answer(a)
	case "/locked":
		x.AnswerLater(a)
	case "/none":
		a.Status = 204
		x.Answer(a)
	case "/large":
		a.Body = bytes.Repeat([]byte{'x'}, 8<<20)
		x.Answer(a)
	default:
		x.Answer(a)
	}
}

func (d *door) end(x *Exchange, id string, gone bool) {
	d.over <- fmt.Sprint(id, " ", gone)
	if !gone {
		x.Answer(&Answer{Status: 503, Body: []byte("over")})
	}
}

func (d *door) dial() *net.TCPConn {
	d.t.Helper()
	nc, err := net.Dial("tcp", d.at)
	if err != nil {
		d.t.Fatal(err)
	}
	nc.SetDeadline(time.Now().Add(20 * time.Second))
	d.t.Cleanup(func() { nc.Close() })
	return nc.(*net.TCPConn)
}

func get(path string, fields ...string) string {
	return "GET " + path + " HTTP/1.1\r\nHost: a\r\n" + strings.Join(append(fields, ""), "\r\n") + "\r\n"
}

// heads are answers without their dates, of a server of which net/http has a part.
func heads(s string) string {
	lines := strings.SplitAfter(s, "\r\n")
	var b strings.Builder
	for _, l := range lines {
		if !strings.HasPrefix(l, "Date: ") {
			b.WriteString(strings.TrimSuffix(l, "\r\n"))
			b.WriteString("|")
		}
	}
	return strings.TrimSuffix(b.String(), "|")
}

func TestConversations(t *testing.T) {
	ok := func(body string) string {
		return fmt.Sprintf("HTTP/1.1 200 OK|Content-Type: text/plain|Content-Length: %d||%s", len(body), body)
	}
	last := func(body string) string {
		return fmt.Sprintf("HTTP/1.1 200 OK|Content-Type: text/plain|Content-Length: %d|Connection: close||%s", len(body), body)
	}
	other := func(body string) string {
		return fmt.Sprintf("HTTP/1.1 200 OK|Content-Length: %d|Content-Type: text/plain; charset=utf-8|Connection: close||%s", len(body), body)
	}
	close := "Connection: close"
	d := open(t, time.Minute)
	for _, c := range []struct{ name, in, want string }{
		{"one, and the last", get("/a", close), last("GET /a ")},
		{"three at once", get("/a") + get("/later") + get("/b?c=d", close), ok("GET /a ") + ok("GET /later ") + last("GET /b?c=d ")},
		{"answered elsewhere", get("/elsewhere") + get("/locked") + get("/a", close), ok("GET /elsewhere ") + ok("GET /locked ") + last("GET /a ")},
		{"nothing is read behind the last", get("/a", close) + get("/b"), last("GET /a ")},
		{"a head alone", strings.Replace(get("/a"), "GET", "HEAD", 1) + get("/b", close), "HTTP/1.1 200 OK|Content-Type: text/plain|Content-Length: 8||" + last("GET /b ")},
		{"no body", get("/none", close), "HTTP/1.1 204 No Content|Content-Type: text/plain|Connection: close||"},
		{"a body", strings.Replace(get("/a", "Content-Length: 3", ""), "GET", "PUT", 1) + "abc" + get("/b", close), ok("PUT /a abc") + last("GET /b ")},
		{"chunks behind a plain one", get("/a") + strings.Replace(get("/c", close, "Transfer-Encoding: chunked"), "GET", "PUT", 1) + "3\r\nabc\r\n0\r\n\r\n", ok("GET /a ") + other("other PUT /c abc")},
		{"what is no request", "no request\r\n\r\n", "HTTP/1.1 400 Bad Request|Content-Type: text/plain; charset=utf-8|Connection: close||400 Bad Request"},
		{"two lengths", get("/a", "Content-Length: 1", "Content-Length: 2") + "ab", "HTTP/1.1 400 Bad Request|Content-Type: text/plain; charset=utf-8|Connection: close||400 Bad Request"},
	} {
		in := strings.ReplaceAll(c.in, "\r\n\r\n\r\n", "\r\n\r\n")
		for _, step := range []int{len(in), 7} {
			nc := d.dial()
			for i := 0; i < len(in); i += step {
				io.WriteString(nc, in[i:min(i+step, len(in))])
			}
			got, err := io.ReadAll(nc)
			if heads(string(got)) != c.want || err != nil {
				t.Errorf("%s, %d bytes at a time:\ngot  %s, %v\nwant %s", c.name, step, heads(string(got)), err, c.want)
			}
		}
	}
}

// await waits until so many connections are answered here.
func (d *door) await(n int) {
	for is := -1; is != n; runtime.Gosched() {
		d.mu.Lock()
		is = len(d.conns)
		d.mu.Unlock()
	}
}

// A request of which the rest does not come is for net/http, which waits longer.
func TestSlowRequest(t *testing.T) {
	d := open(t, time.Minute)
	nc := d.dial()
	r := bufio.NewReader(nc)
	for i, in := range [][2]string{{"GET /a HTTP/1.1\r\n", "Host: a\r\n\r\n"}, {"POST /b HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\na", "bc"}} {
		io.WriteString(nc, in[0])
		if i == 0 {
			d.await(1)
			d.await(0)
		}
		io.WriteString(nc, in[1])
		answer, err := http.ReadResponse(r, nil)
		if err != nil {
			t.Fatal(err)
		}
		if body, err := io.ReadAll(answer.Body); !strings.HasPrefix(string(body), "other ") || err != nil {
			t.Errorf("got %s, %v", body, err)
		}
	}
}

func TestExchangesThatAreOver(t *testing.T) {
	d := open(t, 50*time.Millisecond)
	nc := d.dial()
	r := bufio.NewReader(nc)
	for range 3 { // alice waits in vain, again and again
		io.WriteString(nc, get("/never"))
		x := <-d.never
		answer, err := http.ReadResponse(r, nil)
		if err != nil || answer.StatusCode != 503 {
			t.Fatalf("got %v, %v", answer, err)
		}
		io.Copy(io.Discard, answer.Body)
		if got := <-d.over; got != "/never false" {
			t.Errorf("over: %s", got)
		}
		x.Answer(&Answer{Status: 200, Body: []byte("too late")})
	}
	d = open(t, time.Minute)
	nc = d.dial() // bob goes
	io.WriteString(nc, get("/never"))
	x := <-d.never
	nc.Close()
	if got := <-d.over; got != "/never true" {
		t.Errorf("over: %s", got)
	}
	x.Answer(&Answer{Status: 200})
}

// An answer that the client does not read at once holds up nobody, and is whole.
func TestLargeAnswer(t *testing.T) {
	d := open(t, time.Minute)
	nc := d.dial()
	io.WriteString(nc, get("/large")+get("/a", "Connection: close"))
	bob := d.dial()
	io.WriteString(bob, get("/b", "Connection: close"))
	if got, err := io.ReadAll(bob); !strings.HasSuffix(string(got), "GET /b ") || err != nil {
		t.Fatalf("bob: %s, %v", got, err)
	}
	r := bufio.NewReader(nc)
	for _, want := range []int{8 << 20, len("GET /a ")} {
		answer, err := http.ReadResponse(r, nil)
		if err != nil {
			t.Fatal(err)
		}
		if n, err := io.Copy(io.Discard, answer.Body); n != int64(want) || err != nil {
			t.Errorf("got %d bytes, %v; want %d", n, err, want)
		}
	}
}

// At the end who has asked is answered, and connections that say nothing are closed.
func TestClose(t *testing.T) {
	d := open(t, time.Minute)
	quiet, nc := d.dial(), d.dial()
	io.WriteString(quiet, get("/a"))
	r := bufio.NewReader(quiet)
	answer, err := http.ReadResponse(r, nil)
	if err != nil {
		t.Fatal(err)
	}
	io.Copy(io.Discard, answer.Body)
	io.WriteString(nc, get("/never"))
	x := <-d.never
	closed := make(chan error, 1)
	go func() { closed <- d.Close(t.Context()) }()
	if _, err := r.ReadByte(); err != io.EOF {
		t.Errorf("who says nothing: %v", err)
	}
	x.Answer(&Answer{Status: 200, Body: []byte("at last")})
	if got, err := io.ReadAll(nc); !strings.HasSuffix(string(got), "at last") || err != nil {
		t.Errorf("who had asked: %s, %v", got, err)
	}
	nc.Close()
	if err := <-closed; err != nil {
		t.Error(err)
	}
}

// The end does not wait for the life of a request behind which the next one has come.
func TestCloseWithRequestsInLine(t *testing.T) {
	d := open(t, time.Hour)
	io.WriteString(d.dial(), get("/never")+get("/a"))
	<-d.never
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	d.Close(ctx)
	if got := <-d.over; got != "/never true" {
		t.Errorf("over: %s", got)
	}
}

// A client that has no more to say gets all of an answer that has begun, and is told that half a request is none.
func TestHalfClose(t *testing.T) {
	d := open(t, time.Minute)
	for in, want := range map[string]int{get("/large"): 200, "GET /a HTTP/1.1\r\nHo": 400} {
		nc := d.dial()
		io.WriteString(nc, in)
		nc.CloseWrite()
		answer, err := http.ReadResponse(bufio.NewReader(nc), nil)
		if err != nil {
			t.Fatalf("%q: %v", in, err)
		}
		if n, err := io.Copy(io.Discard, answer.Body); answer.StatusCode != want || err != nil {
			t.Errorf("%q: got %s, %d bytes, %v", in, answer.Status, n, err)
		}
	}
}

// As with net/http, what is not modified has no type, and that of a coded body is not guessed.
func TestAnswersWithoutAType(t *testing.T) {
	for _, a := range []Answer{
		{Status: 304, Fields: []Field{{"Content-Type", "text/plain"}}},
		{Status: 200, Fields: []Field{{"Content-Encoding", "gzip"}}, Body: []byte("\x1f\x8b\x08")},
	} {
		if got := a.append(nil, "now", false, false); bytes.Contains(got, []byte("Content-Type")) {
			t.Errorf("got %q", got)
		}
	}
}

// The fields of an answer may be parts of something large, which an idle connection is not to keep.
func TestFieldsAreLetGo(t *testing.T) {
	d := open(t, time.Minute)
	io.WriteString(d.dial(), get("/never"))
	x := <-d.never
	fields := []Field{{"X-A", "b"}}
	x.Fields = fields[:0]
	x.Answer(&Answer{Status: 200, Fields: fields})
	if fields[0] != (Field{}) {
		t.Errorf("kept: %v", fields)
	}
}
