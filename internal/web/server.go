package web

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/balancer"
	"github.com/fingerpost/fingerpost/internal/net/listen"
	"github.com/fingerpost/fingerpost/internal/web/api"
	"github.com/fingerpost/fingerpost/internal/web/console"
)

// Server is the router's HTTP listener.
type Server struct {
	listener   net.Listener
	srv        *http.Server
	isStopping atomic.Bool
}

// Options configure a Server. A handler that is nil is not served.
type Options struct {
	// Ready reports whether the router accepts messages. If it is nil, the router is always ready.
	Ready   func() bool
	Metrics Metrics
	AMQP    http.Handler // served at /amqp
	Relay   http.Handler // served at /api/{domain}/relay/connect
	Events  http.Handler // served at /router/manager
	TLS     *tls.Config  // nil for plain HTTP
	// Log receives the errors of clients, at debug level. If it is nil, nothing is logged.
	Log *slog.Logger

	EventLinks http.Handler // served at /router/link

	Rembus http.Handler // served at every other path: /{topic} and more

	API *api.API // served under /api/v1/

	Topology *Topology // served at /, /topology and /health

	// Node supplies the access policy for pages and host names. If it is nil, everything is open.
	Node *dataplane.Node
	// MetricsLogin reports whether /metrics needs a login. If it is nil, no login is needed.
	MetricsLogin func() bool
	// Profiles reports whether admins get Go's profiles. If it is nil, nobody does.
	Profiles func() bool

	// Seats limits the number of sockets, including WebSockets. If it is nil, there is no limit.
	Seats *dataplane.Seats

	ProxyFrom []netip.Prefix // the load balancers, which send a PROXY header
}

// Listen opens the port.
func Listen(address string, o Options) (*Server, error) {
	ln, err := amqp.ListenTCP(address)
	if err != nil {
		return nil, err
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	ln = balancer.Listen(ln, o.ProxyFrom, o.Log)
	if o.Seats != nil {
		ln = listen.Limit(ln, o.Seats.Take, o.Seats.Leave)
	}
	if o.TLS != nil {
		ln = tls.NewListener(ln, o.TLS)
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
	s := &Server{listener: ln, srv: srv}
	srv.Handler = s.refuseLateClients(srv.Handler)
	return s, nil
}

// StopWebSockets refuses new WebSockets. The open ones stay, and other requests are served until Close.
func (s *Server) StopWebSockets() { s.isStopping.Store(true) }

func (s *Server) refuseLateClients(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.isStopping.Load() && strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
			refuse(w, r, http.StatusServiceUnavailable, "the router is shutting down: connect again")
			return
		}
		h.ServeHTTP(w, r)
	})
}

// tooMany is the context key of a bool that is true if the connection exceeds the limit.
type tooMany struct{}

// refuseTooMany serves only probes on a connection that exceeds the limit.
func refuseTooMany(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if over, _ := r.Context().Value(tooMany{}).(bool); over {
			w.Header().Set("Connection", "close")
			if !isProbe(r) {
				refuse(w, r, http.StatusServiceUnavailable, "too many connections (limits.connections)")
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// onceReady refuses requests until the router has been ready once. An application that connected
// earlier could not receive the events that other members hold for it.
type onceReady struct {
	next     http.Handler
	isReady  func() bool // nil if the router is always ready
	wasReady atomic.Bool
}

func (h *onceReady) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h.isReady != nil && !h.wasReady.Load() && !h.isReady() {
		w.Header().Set("Retry-After", "1")
		refuse(w, r, http.StatusServiceUnavailable, "the router is starting: connect again")
		return
	}
	h.wasReady.Store(true)
	h.next.ServeHTTP(w, r)
}

// Authenticates implements authenticator.
func (h *onceReady) Authenticates(r *http.Request) bool {
	a, ok := h.next.(authenticator)
	return ok && a.Authenticates(r)
}

// apiMux is a ServeMux that sends unknown paths under /api/v1/ to the API instead of the Rembus
// gateway.
type apiMux struct{ *http.ServeMux }

func (m apiMux) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if api.Owns(r) {
		if _, pattern := m.Handler(r); pattern == "" || pattern == "/" {
			api.NotFound(w, r)
			return
		}
	}
	m.ServeMux.ServeHTTP(w, r)
}

func handler(o Options) http.Handler {
	mux := apiMux{http.NewServeMux()}
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "alive") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if o.Ready != nil && !o.Ready() {
			http.Error(w, "not ready", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
	metricsAreOpen := func(*http.Request) bool { return o.MetricsLogin == nil || !o.MetricsLogin() }
	mux.Handle("GET /metrics", o.forRole(access.RoleViewer, metricsAreOpen, "", o.Metrics.handler()))
	if o.Profiles != nil {
		p := o.profiles()
		mux.Handle(profilesPath, p)
		mux.Handle(strings.TrimSuffix(profilesPath, "/"), p.otherwise) // The mux would redirect this topic.
	}
	if o.AMQP != nil {
		mux.Handle("/amqp", o.AMQP)
	}
	if o.Relay != nil {
		mux.Handle("/api/{domain}/relay/connect", o.Relay)
	}
	if o.Events != nil {
		mux.Handle("/router/manager", &onceReady{next: o.Events, isReady: o.Ready})
	}
	if o.EventLinks != nil {
		mux.Handle("/router/link", o.EventLinks)
	}
	if o.Rembus != nil {
		mux.Handle("/", o.Rembus)
	}
	if o.API != nil {
		o.API.Register(mux.ServeMux)
	}
	if o.Topology != nil {
		allowsAnonymous := func(r *http.Request) bool { return o.Node.Anonymous(r) != nil }
		o.Topology.register(func(pattern, name string, page http.HandlerFunc) {
			mux.Handle(pattern, o.forRole(access.RoleViewer, allowsAnonymous, name, page))
		}, o.hasViewersLogin)
		mux.HandleFunc(console.FilesPattern, console.ServeFile)
		if o.API != nil && !o.Topology.Hidden {
			o.API.SetPicture(o.Topology.gatherPicture)
		}
	}
	if o.Node == nil {
		return mux
	}
	return checkHosts(o.Node, mux)
}

// Addr returns the address that was bound.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Serve serves requests until Close.
func (s *Server) Serve() error {
	if err := s.srv.Serve(s.listener); err != http.ErrServerClosed {
		return err
	}
	return nil
}

// Close stops the server. It waits for the requests in progress until ctx ends.
func (s *Server) Close(ctx context.Context) error { return s.srv.Shutdown(ctx) }
