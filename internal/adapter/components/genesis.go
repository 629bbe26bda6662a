package components

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/proto"
	"github.com/fingerpost/fingerpost/internal/http1"
	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/internal/net/listen"
)

// waiting are the HTTP requests that wait for their responses, by the id of their events.
type waiting struct {
	mu  sync.Mutex
	all map[string]waiter
}

// waiter is who waits for a response. It is given one once.
type waiter interface {
	give(id string, r *reply)
}

// reply is a response, or why there is none.
type reply struct {
	event   *proto.Event
	failure *Failure
}

func (w *waiting) add(id string, x waiter) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.all == nil {
		w.all = map[string]waiter{}
	}
	w.all[id] = x
}

// take gives who waits, who waits no more: who takes it is the only one that may answer. It is nil where somebody has.
func (w *waiting) take(id string) waiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	x := w.all[id]
	delete(w.all, id)
	return x
}

// answer brings a response to who waits for it. What it aliases is not changed.
func (w *waiting) answer(e *proto.Event) { w.give(e.ParentID, &reply{event: e}) }

func (w *waiting) give(id string, r *reply) {
	if x := w.take(id); x != nil {
		x.give(id, r)
	}
}

// web takes what became of a request's event.
type web struct{ b *Broker }

func (w web) answer(e *proto.Event, f *Failure) {
	if f != nil {
		w.b.waiting.give(e.ID, &reply{failure: f})
	}
}

// handled is the waiter that is a handler of net/http: a channel of room one.
type handled chan reply

func (h handled) give(_ string, r *reply) { h <- *r }

// exchanged is the waiter that is an exchange of the plain door, which whoever has the response answers.
type exchanged struct {
	*http1.Exchange
	b *Broker
}

func (x exchanged) give(id string, r *reply) {
	a := x.b.answerOf(x.Fields, id, r)
	x.Fields = a.Fields[:0]
	if r.failure != nil {
		x.AnswerLater(&a)
		return
	}
	x.Answer(&a)
}

// handle makes an event of a request of the plain door.
func (b *Broker) handle(x *http1.Exchange) {
	b.count.requests.Add(1)
	q := MapRequest(&x.Request)
	e := b.requestEvent(&q, &x.Request, bytes.Clone(x.Body))
	x.Begin(e.ID)
	b.waiting.add(e.ID, exchanged{x, b})
	b.begin(e, b.o.TTL)
}

// over ends an exchange that nobody answered.
func (b *Broker) over(x *http1.Exchange, id string, gone bool) {
	if b.waiting.take(id) == nil || gone {
		return
	}
	a := b.answerOf(nil, id, &reply{failure: fail(codeTimeout, "")})
	x.Answer(&a)
}

// begin sends the event of a request that came in.
func (b *Broker) begin(e *proto.Event, ttl time.Duration) {
	in, f := b.inlets.Get().(*inlet), b.finders.Get().(*Finder)
	e.TTL = int64(ttl)
	b.send(in, f, e, viaRequest, web{b})
	e.View = nil // the door uses it again
	in.flush()
	b.inlets.Put(in)
	b.finders.Put(f)
}

// ServeHTTP makes an event of a request, and the answer of what comes back.
func (b *Broker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	deadline := b.o.Now().Add(b.o.TTL)
	b.count.requests.Add(1)
	if len(r.TransferEncoding) > 0 {
		// With a Content-Length beside it, a proxy may have seen the request end elsewhere (RFC 9112, 6.1). net/http does not tell whether there was one.
		w.Header().Set("Connection", "close")
	}
	q := MapRequest(r)
	body, failure := b.body(w, r)
	if failure != nil {
		b.warnOfEvent(&b.web, failure)
		if failure.Code != codeTimeout && r.Header.Get("Expect") == "" { // else the client waits to be told whether it may send
			drain(w, r)
		}
		write(w, b.refusal(nil, failure))
		return
	}
	e := b.requestEvent(&q, r, body)
	id, answer := e.ID, make(handled, 1) // e is not used after begin, so that the body can be collected
	b.waiting.add(id, answer)
	defer b.waiting.take(id)
	b.begin(e, deadline.Sub(b.o.Now()))
	timer := time.NewTimer(deadline.Sub(b.o.Now()))
	defer timer.Stop()
	select {
	case x := <-answer:
		a := b.answerOf(nil, id, &x)
		held := memory.Round(len(a.Body)) // a client may take its time to read it
		b.memory.Add(held)
		defer b.memory.Add(-held)
		write(w, a)
	case <-timer.C:
		write(w, b.answerOf(nil, id, &reply{failure: fail(codeTimeout, "")}))
	case <-r.Context().Done():
		panic(http.ErrAbortHandler) // a handler that returns is a 200
	}
}

// write gives an answer by net/http.
func write(w http.ResponseWriter, a http1.Answer) {
	h := w.Header()
	for _, f := range a.Fields { // names are canonical
		h[f.Name] = append(h[f.Name], f.Value)
	}
	h["Content-Length"] = []string{strconv.Itoa(len(a.Body))}
	w.WriteHeader(a.Status)
	w.Write(a.Body)
}

// body reads a request's body, up to the largest event, for as long as the request may take.
func (b *Broker) body(w http.ResponseWriter, r *http.Request) ([]byte, *Failure) {
	if r.Body == nil || r.Body == http.NoBody {
		return nil, nil
	}
	if r.ContentLength > int64(b.o.MaxEvent) {
		return nil, fail(codeContentTooLarge, "")
	}
	c, end := http.NewResponseController(w), time.Now().Add(b.o.TTL)
	c.SetReadDeadline(end)
	ctx, cancel := context.WithDeadline(r.Context(), end)
	defer cancel()
	body, err := b.memory.ReadAll(ctx, io.LimitReader(r.Body, int64(b.o.MaxEvent)+1), r.ContentLength, b.o.MaxEvent+1)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return nil, fail(codeTimeout, "")
	case err != nil:
		return nil, fail(codeInvalid, "the body could not be read")
	}
	c.SetReadDeadline(end.Add(readGrace)) // what is read from here on tells whether the client is there
	if len(body) > b.o.MaxEvent {
		return nil, fail(codeContentTooLarge, "")
	}
	return body, nil
}

// drain reads what is left of a body that is refused, for a short while: a client that is still sending when the connection closes does not see the answer.
func drain(w http.ResponseWriter, r *http.Request) {
	http.NewResponseController(w).SetReadDeadline(time.Now().Add(2 * time.Second))
	io.Copy(io.Discard, r.Body)
}

// requestEvent is the event of a request.
func (b *Broker) requestEvent(q *Request, r *http.Request, body []byte) *proto.Event {
	e := &proto.Event{
		ID: proto.NewID(), Type: utf8Text(q.Type), Category: proto.Request, CreateTime: b.o.Now().UnixNano(),
		HasContext: true, Context: q.Context, HasSource: true, Source: b.web, ContentType: utf8Text(r.Header.Get("Content-Type")), Content: body,
	}
	e.Context.Platform = b.now.Load().objects.Platform
	e.Values = []proto.Entry{
		{Key: "url", Value: jsonText(q.URL)}, {Key: "host", Value: jsonText(q.Host)}, {Key: "path", Value: jsonText(q.Path)}, {Key: "method", Value: jsonText(q.Method)},
		{Key: "header", Value: jsonLists(q.Header)}, {Key: "queryParam", Value: jsonLists(q.Query)},
	}
	e.View = &q.View
	e.Span = spanOf(r.Header.Get("Traceparent"), r.Header.Get("Tracestate"), q.Sampled)
	return e
}

// utf8Text is a text of a header, which may have any bytes, as events have texts.
func utf8Text(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// jsonLists is lists of texts as JSON, in the order of their names.
func jsonLists(m map[string][]string) []byte {
	var room [16]string
	names, size := room[:0], 2
	for name, list := range m {
		names = append(names, name)
		size += len(name) + 6
		for _, s := range list {
			size += len(s) + 3
		}
	}
	slices.Sort(names)
	b := append(make([]byte, 0, size), '{')
	for _, name := range names {
		if len(b) > 1 {
			b = append(b, ',')
		}
		b = append(appendJSON(b, name), ':', '[')
		for i, s := range m[name] {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendJSON(b, s)
		}
		b = append(b, ']')
	}
	return append(b, '}')
}

// refusal answers with a failure, which is counted.
func (b *Broker) refusal(fields []http1.Field, f *Failure) http1.Answer {
	b.count.fail(f)
	return b.refused(fields, f)
}

// refused is the answer of a failure.
func (b *Broker) refused(fields []http1.Field, f *Failure) http1.Answer {
	status, text := f.HTTP, f.Error()
	if f.Code == codeTimeout {
		status, text = b.o.ExpiredStatus, "time out"
	}
	return http1.Answer{Status: status, Fields: append(fields, http1.Field{Name: "Content-Type", Value: "text/plain; charset=utf-8"}), Body: []byte(text)}
}

// answerOf makes the answer of a response to the event with an id. fields is room for its fields.
func (b *Broker) answerOf(fields []http1.Field, id string, x *reply) http1.Answer {
	add := func(name, value string) { fields = append(fields, http1.Field{Name: name, Value: value}) }
	fields = fields[:0]
	add("Kubefox-Adapter", b.webKey)
	add("Kubefox-Event-Id", id)
	if x.failure != nil {
		return b.refusal(fields, x.failure)
	}
	e := x.event
	for _, k := range [...]struct{ name, value string }{
		{"Kubefox-Platform", e.Context.Platform}, {"Kubefox-Virtual-Environment", e.Context.Environment},
		{"Kubefox-App-Deployment", e.Context.Deployment}, {"Kubefox-Release-Manifest", e.Context.Manifest},
	} {
		if k.value != "" {
			add(k.name, k.value)
		}
	}
	if e.Type == proto.TypeError {
		return b.refused(fields, failureOf(e.Content))
	}
	if e.ContentType != "" {
		add("Content-Type", fieldText(e.ContentType))
	}
	fields = appendHeader(fields, e)
	return http1.Answer{Status: statusOf(e), Fields: fields, Body: e.Content}
}

// appendHeader appends the fields that a component says, by name.
func appendHeader(fields []http1.Field, e *proto.Event) []http1.Field {
	text, ok := proto.Find(e.Values, "header")
	if !ok || len(text) <= 2 {
		return fields
	}
	v, err := parseValue(text)
	lists, ok := v.(map[string][]string)
	if err != nil || !ok {
		return fields
	}
	for _, given := range sortedKeys(lists) {
		name := http.CanonicalHeaderKey(given)
		if isOurs(given) || name == "Content-Type" && e.ContentType != "" {
			continue
		}
		for _, s := range lists[given] {
			fields = append(fields, http1.Field{Name: name, Value: fieldText(s)})
		}
	}
	return fields
}

// fieldText is a text as a field may have it: control characters, which make a client refuse the whole response, become blanks.
func fieldText(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' && r != '\t' || r == 0x7f {
			return ' '
		}
		return r
	}, s)
}

// isOurs tells whether a field is not the component's to say: how a message is sent, which is for the listener (RFC 9110, 7.6.1), and whose event it answers.
func isOurs(name string) bool {
	switch http.CanonicalHeaderKey(name) {
	case "Kubefox-Adapter", "Kubefox-Event-Id", "Kubefox-Platform", "Kubefox-Virtual-Environment", "Kubefox-App-Deployment", "Kubefox-Release-Manifest":
		return true
	case "Connection", "Content-Length", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade":
		return true
	}
	return strings.HasPrefix(name, http.TrailerPrefix)
}

// statusOf is the status of a response: 200 where it says none, or none that there is.
func statusOf(e *proto.Event) int {
	if text, ok := proto.Find(e.Values, "statusCode"); ok {
		if n, err := strconv.Atoi(string(text)); err == nil && n >= 200 && n <= 599 { // mostly
			return n
		}
		if v, err := parseValue(text); err == nil {
			if n, ok := v.(float64); ok && n >= 200 && n <= 599 {
				return int(n)
			}
		}
	}
	return http.StatusOK
}

// Gateway is the HTTP listener whose requests become events.
type Gateway struct {
	ln    net.Listener
	srv   *http.Server
	plain *http1.Server // nil with TLS, where all is net/http's
}

// readGrace is how much longer than a request may take its connection is read.
const readGrace = 10 * time.Second

// ListenHTTP opens the port for requests; t nil is without TLS.
func (b *Broker) ListenHTTP(address string, t *tls.Config) (*Gateway, error) {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	ln = b.seated(ln)
	if t != nil {
		ln = tls.NewListener(ln, t)
	}
	srv := &http.Server{
		Handler: b, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, ReadTimeout: b.o.TTL + readGrace, MaxHeaderBytes: 1 << 20,
		WriteTimeout:                 b.o.TTL + time.Minute, // from the request's header on: a client that does not read its response goes
		DisableGeneralOptionsHandler: true,                  // components answer OPTIONS
		ErrorLog:                     slog.NewLogLogger(b.log.Handler(), slog.LevelDebug),
	}
	listen.CloseUnused(srv)
	g := &Gateway{ln: ln, srv: srv}
	if t == nil {
		g.plain = http1.New(ln, http1.Options{
			Handle: b.handle, Over: b.over, Life: b.o.TTL, MaxBody: b.o.MaxEvent, Idle: srv.IdleTimeout, Other: srv, Memory: b.memory, Log: b.log,
		})
	}
	return g, nil
}

// Addr is the address that was bound.
func (g *Gateway) Addr() net.Addr { return g.ln.Addr() }

// Serve answers until Close.
func (g *Gateway) Serve() error {
	if g.plain != nil {
		return g.plain.Serve()
	}
	if err := g.srv.Serve(g.ln); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Close ends it; requests that are being answered have until ctx ends.
func (g *Gateway) Close(ctx context.Context) error {
	if g.plain != nil {
		return g.plain.Close(ctx)
	}
	if g.srv.Shutdown(ctx) == nil {
		return nil
	}
	return g.srv.Close()
}
