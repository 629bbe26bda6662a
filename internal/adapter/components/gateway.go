package components

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/listen"
)

// Gateway is the HTTP port whose requests become events. KubeFox calls these genesis events.
type Gateway struct {
	broker   *Broker
	listener net.Listener
	srv      *http.Server
	limit    *dataplane.Seats
	closing  atomic.Bool
}

const (
	// readGrace is how long a connection is still read after its request's ttl.
	readGrace = 10 * time.Second

	// halfCloseCheck is how often a request whose client may be gone checks whether it must give way.
	halfCloseCheck = time.Second / 4
)

// ListenHTTP opens the port for requests. With a nil t the port has no TLS.
func (b *Broker) ListenHTTP(address string, t *tls.Config) (*Gateway, error) {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	g := &Gateway{broker: b, limit: b.node.Seats()}
	g.listener = listen.Limit(ln, g.limit.Take, g.limit.Leave)
	if t != nil {
		g.listener = tls.NewListener(g.listener, t)
	}
	g.srv = &http.Server{
		Handler:                      g,
		ReadHeaderTimeout:            10 * time.Second,
		ReadTimeout:                  b.options.TTL + readGrace,
		WriteTimeout:                 b.options.TTL + time.Minute, // drops a client that does not read
		IdleTimeout:                  2 * time.Minute,
		MaxHeaderBytes:               1 << 20,
		DisableGeneralOptionsHandler: true, // components answer OPTIONS
		ErrorLog:                     slog.NewLogLogger(b.log.Handler(), slog.LevelDebug),
	}
	listen.CloseUnused(g.srv)
	return g, nil
}

// Addr returns the address that was bound.
func (g *Gateway) Addr() net.Addr { return g.listener.Addr() }

// Serve answers requests until Close.
func (g *Gateway) Serve() error {
	if err := g.srv.Serve(g.listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// StopListening closes the port, and leaves its connections open. Serve then returns net.ErrClosed.
func (g *Gateway) StopListening() { g.listener.Close() }

// Close closes the port. Requests in progress have until ctx ends.
func (g *Gateway) Close(ctx context.Context) error {
	g.closing.Store(true)
	defer g.listener.Close() // in case Serve was never called
	if g.srv.Shutdown(ctx) == nil {
		return nil
	}
	return g.srv.Close()
}

// ServeHTTP sends the request as an event, and answers it with the response.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b := g.broker
	deadline := time.Now().Add(b.options.TTL)
	b.count.requests.Add(1)
	if len(r.TransferEncoding) > 0 || !r.ProtoAtLeast(1, 1) {
		// A proxy may have seen such a request end elsewhere (RFC 9112, 6.1). net/http hides both a
		// Content-Length beside chunks and the Transfer-Encoding of HTTP/1.0.
		w.Header().Set("Connection", "close")
	}
	q := rules.MapRequest(r)
	body, failure := b.readBody(w, r)
	if failure != nil {
		b.warnOfEvent(&b.web, failure)
		if failure.Code != codeTimeout && r.Header.Get("Expect") == "" { // with Expect, no body is on its way
			discardBody(w, r)
		}
		b.count.fail(failure)
		b.traceRequest(b.requestEvent(&q, r, nil), r.RemoteAddr).end(failure)
		b.writeFailure(w, failure)
		return
	}
	e := b.requestEvent(&q, r, body)
	// Only the id is kept, so that the event's body can be garbage-collected once it is sent.
	id := e.ID
	replies := b.waiting.add(id)
	defer b.waiting.take(id)

	in := b.inlets.Get().(*inlet)
	finder := b.finders.Get().(*rules.Finder)
	e.TTL = int64(time.Until(deadline))
	trace := b.traceRequest(e, r.RemoteAddr)
	b.sendTraced(in, finder, e, viaRequest, &b.waiting, trace)
	in.flush()
	b.inlets.Put(in)
	b.finders.Put(finder)

	x := reply{failure: errClientGone} // This result stands if awaitReply aborts the handler.
	defer func() { trace.endByReply(x, b.options.ExpiredStatus) }()
	x = g.awaitReply(r, replies, deadline)
	b.writeReply(w, r, id, x)
}

// errClientGone appears only in traces, and is never sent. Its status, 499, is what proxies log for
// a client that has disconnected.
var errClientGone = &Failure{HTTP: 499, Msg: "the client is gone"}

// awaitReply waits for the reply until the deadline. It aborts the handler if the client is gone.
//
// With HTTP/1 the server cannot tell a client that is gone from one that has half-closed its
// connection and still reads (RFC 9112, 9.6). Such a request goes on waiting, unless the port is
// over its connection limit or is closing.
func (g *Gateway) awaitReply(r *http.Request, replies <-chan reply, deadline time.Time) reply {
	timeout := time.NewTimer(time.Until(deadline))
	defer timeout.Stop()
	inputEnded := r.Context().Done()
	var check <-chan time.Time
	for {
		select {
		case x := <-replies:
			return x
		case <-timeout.C:
			return reply{failure: fail(codeTimeout, "")}
		case <-inputEnded:
			inputEnded = nil
			check = time.Tick(halfCloseCheck)
		case <-check:
		}
		if r.ProtoMajor > 1 || g.limit.Full() || g.closing.Load() {
			panic(http.ErrAbortHandler) // a handler that returns would answer 200
		}
	}
}

// readBody reads a request's body, within the size limit of events and the ttl.
func (b *Broker) readBody(w http.ResponseWriter, r *http.Request) ([]byte, *Failure) {
	if r.Body == nil || r.Body == http.NoBody {
		return nil, nil
	}
	if r.ContentLength > int64(b.options.MaxEvent) {
		return nil, fail(codeContentTooLarge, "")
	}
	c := http.NewResponseController(w)
	end := time.Now().Add(b.options.TTL)
	c.SetReadDeadline(end)
	ctx, cancel := context.WithDeadline(r.Context(), end)
	defer cancel()
	body, err := b.memory.ReadAll(ctx, io.LimitReader(r.Body, int64(b.options.MaxEvent)+1), r.ContentLength, b.options.MaxEvent+1)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return nil, fail(codeTimeout, "")
	case err != nil:
		return nil, fail(codeInvalid, "the body could not be read")
	}
	c.SetReadDeadline(end.Add(readGrace)) // later reads only detect that the client is gone
	if len(body) > b.options.MaxEvent {
		return nil, fail(codeContentTooLarge, "")
	}
	return body, nil
}

// discardBody reads the rest of a refused body for a short while. A client that is still sending
// when the connection closes would not see the answer.
func discardBody(w http.ResponseWriter, r *http.Request) {
	http.NewResponseController(w).SetReadDeadline(time.Now().Add(2 * time.Second))
	io.Copy(io.Discard, r.Body)
}

// reply is the response to an HTTP request's event, or the reason why there is none.
type reply struct {
	event   *proto.Event
	failure *Failure
}

// waiting holds the HTTP requests that wait for a reply, by the id of their event.
type waiting struct {
	mu  sync.Mutex
	all map[string]chan reply // each has a capacity of one
}

func (w *waiting) add(id string) <-chan reply {
	c := make(chan reply, 1)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.all == nil {
		w.all = map[string]chan reply{}
	}
	w.all[id] = c
	return c
}

// take removes a request and returns its channel, or nil if it no longer waits.
func (w *waiting) take(id string) chan reply {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.all[id]
	delete(w.all, id)
	return c
}

// deliver hands a request its reply, if it still waits. The reply's event must stay unchanged.
func (w *waiting) deliver(id string, r reply) {
	if c := w.take(id); c != nil {
		c <- r
	}
}

// answer receives the outcome of a request's event. It implements sender.
func (w *waiting) answer(e *proto.Event, f *Failure) {
	if f != nil {
		w.deliver(e.ID, reply{failure: f})
	}
}
