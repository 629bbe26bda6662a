package http1

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// Options of a server. All but Memory are needed.
type Options struct {
	// Handle takes a request, in the goroutine that reads the connection: it must not wait. It has it answered once, by whom it likes: Exchange.Answer.
	Handle func(x *Exchange)

	// Over is called where an exchange is not answered and its life is over, or its client gone. The exchange may be answered meanwhile, and be the next
	// request's already: id is that of Exchange.Begin.
	Over func(x *Exchange, id string, gone bool)

	Life    time.Duration   // of an exchange
	MaxBody int             // a larger body is for Other
	Idle    time.Duration   // after which a connection without a request is closed
	Other   *http.Server    // has the connections that are not for us. It is shut down here
	Memory  *memory.Account // counts answers that their clients have not taken
	Log     *slog.Logger
}

// Exchange is a request and its answer. It belongs to its connection, which uses it again for the next.
type Exchange struct {
	Request http.Request // without a body and a context. Its header is good until Handle returns, and may be changed
	Body    []byte       // good until Handle returns
	Fields  []Field      // room for those of the answer

	c      *conn
	url    url.URL
	header http.Header
	values []string
	close  bool
}

// Server is a listener and its connections.
type Server struct {
	o      Options
	ln     net.Listener
	others *handed
	dated  atomic.Pointer[dated]

	running sync.WaitGroup

	mu     sync.Mutex // guards what follows
	conns  map[*conn]struct{}
	closed bool
}

// New makes a server of a listener of TCP.
func New(ln net.Listener, o Options) *Server {
	return &Server{o: o, ln: ln, others: newHanded(ln.Addr()), conns: map[*conn]struct{}{}}
}

// Serve takes connections until Close.
func (s *Server) Serve() error {
	s.mu.Lock()
	if !s.closed {
		s.running.Go(func() { s.o.Other.Serve(s.others) })
	}
	s.mu.Unlock()
	for {
		nc := socket.Accept(s.ln, func(err error) { s.o.Log.Warn("http: connections cannot be taken", "error", err) })
		if nc == nil {
			return nil
		}
		c := newConn(s, nc)
		s.mu.Lock()
		if s.closed {
			s.mu.Unlock()
			nc.Close()
			return nil
		}
		s.conns[c] = struct{}{}
		s.running.Go(c.serve)
		s.mu.Unlock()
	}
}

// remove forgets a connection.
func (s *Server) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// Close takes no more connections, and closes those without a request; the others have until ctx ends.
func (s *Server) Close(ctx context.Context) error {
	s.ln.Close()
	s.mu.Lock()
	s.closed = true
	for c := range s.conns {
		c.leave()
	}
	s.mu.Unlock()
	stop := context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for c := range s.conns {
			c.cut()
		}
	})
	defer stop()
	s.others.Close()
	err := s.o.Other.Shutdown(ctx)
	if err != nil {
		err = s.o.Other.Close()
	}
	s.running.Wait()
	return err
}
