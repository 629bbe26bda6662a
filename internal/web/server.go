package web

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/net/listen"
	"github.com/fingerpost/fingerpost/internal/trust"
	"github.com/fingerpost/fingerpost/internal/web/api"
	"github.com/fingerpost/fingerpost/internal/web/console"
)

// Server answers HTTP.
type Server struct {
	ln  net.Listener
	srv *http.Server
}

// Options of a server.
type Options struct {
	Ready   func() bool // whether the router takes messages; nil: it does
	Metrics Metrics
	AMQP    http.Handler // at /amqp; nil: there is none
	Relay   http.Handler // at /api/{domain}/relay/connect; nil: there is none
	Events  http.Handler // at /router/manager; nil: there is none
	TLS     *tls.Config  // nil: plain HTTP
	Log     *slog.Logger // of clients that fail, at level debug; nil: none

	EventLinks http.Handler // at /router/link; nil: there is none

	Rembus http.Handler // at every other path: /{topic} and more; nil: there is none

	API *api.API // under /api/v1/; nil: there is none

	Topology *Topology // of /topology and /health; nil: they are not there

	Node         *forwarder.Node // its access policy governs pages and host names; nil: everything is open
	MetricsLogin func() bool     // reports whether /metrics needs a login; nil: it does not

	Seats *forwarder.Seats // how many sockets there may be, with those that become WebSockets; nil: no limit
}

// Listen opens the port.
func Listen(address string, o Options) (*Server, error) {
	ln, err := amqp.ListenTCP(address)
	if err != nil {
		return nil, err
	}
	if o.Seats != nil {
		ln = listen.Limit(ln, o.Seats.Take, o.Seats.Leave)
	}
	if o.TLS != nil {
		ln = tls.NewListener(ln, o.TLS)
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	srv := &http.Server{
		Handler: handler(o), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
		BaseContext: trust.BaseContext, ErrorLog: slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug),
	}
	if s := o.Seats; s != nil {
		srv.Handler = refuseTooMany(srv.Handler)
		srv.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
			return context.WithValue(ctx, tooMany{}, s.Full())
		}
	}
	if o.API != nil {
		srv.RegisterOnShutdown(o.API.EndStreams)
	}
	listen.CloseUnused(srv)
	return &Server{ln: ln, srv: srv}, nil
}

// tooMany is the key of whether a connection is one too many.
type tooMany struct{}

// refuseTooMany answers connections that are too many: they get what tells how the router is, and nothing else.
func refuseTooMany(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if over, _ := r.Context().Value(tooMany{}).(bool); over {
			w.Header().Set("Connection", "close")
			if !isProbe(r) {
				http.Error(w, "this router has as many connections as it takes (limits.connections)", http.StatusServiceUnavailable)
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

func handler(o Options) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "alive") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if o.Ready != nil && !o.Ready() {
			http.Error(w, "not ready", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
	metricsAreOpen := func(*http.Request) bool { return o.MetricsLogin == nil || !o.MetricsLogin() }
	mux.Handle("GET /metrics", o.forViewers(metricsAreOpen, "", o.Metrics.handler()))
	if o.AMQP != nil {
		mux.Handle("/amqp", o.AMQP)
	}
	if o.Relay != nil {
		mux.Handle("/api/{domain}/relay/connect", o.Relay)
	}
	if o.Events != nil {
		mux.Handle("/router/manager", o.Events)
	}
	if o.EventLinks != nil {
		mux.Handle("/router/link", o.EventLinks)
	}
	if o.Rembus != nil {
		mux.Handle("/", o.Rembus)
	}
	if o.API != nil {
		o.API.Register(mux)
	}
	if o.Topology != nil {
		allowsAnonymous := func(r *http.Request) bool { return o.Node.Anonymous(r) != nil }
		o.Topology.register(func(pattern, name string, page http.HandlerFunc) {
			mux.Handle(pattern, o.forViewers(allowsAnonymous, name, page))
		})
		mux.HandleFunc(console.FilesPattern, console.ServeFile)
	}
	if o.Node == nil {
		return mux
	}
	return checkHosts(o.Node, mux)
}

// Addr is the address that was bound.
func (s *Server) Addr() net.Addr { return s.ln.Addr() }

// Serve answers until Close.
func (s *Server) Serve() error {
	if err := s.srv.Serve(s.ln); err != http.ErrServerClosed {
		return err
	}
	return nil
}

// Close ends it; requests that are being answered have until ctx ends.
func (s *Server) Close(ctx context.Context) error { return s.srv.Shutdown(ctx) }
