package nats

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// embedded is a server in this process.
type embedded struct {
	current atomic.Pointer[server.Server] // see RestartServer
	gate    *gate                         // nil unless Options.Member
	dir     string                        // the temporary directory of JetStream, if it has one; close removes it

	writeError, routeError incident // errors logged by the current server; see serverLog

	fatal atomic.Pointer[error] // why the current server cannot start, if it has said so

	mu        sync.Mutex  // guards the fields below
	options   Options     // the current options; Dir is never empty
	compactor *time.Timer // see compactLog
	closed    bool
}

// startServer starts a server. Without listeners, only this process reaches it.
func startServer(o *Options) (*embedded, error) {
	e := &embedded{options: *o}
	if o.Dir == "" {
		var err error
		if e.dir, err = os.MkdirTemp("", "fingerpost-nats-"); err != nil {
			return nil, err
		}
		e.options.Dir = e.dir
	}
	if o.Member {
		e.gate = newGate(o.Login, o.clientAddress() == "")
	}
	if err := e.start(); err != nil {
		return nil, errors.Join(err, e.clean())
	}
	return e, nil
}

// start runs a server with the options in force.
func (e *embedded) start() error {
	so, err := e.options.server()
	if err != nil {
		return err
	}
	if e.gate != nil {
		so.CustomClientAuthentication = e.gate
	}
	srv, err := server.NewServer(so)
	if err != nil {
		return err
	}
	if e.gate != nil {
		e.gate.server.Store(srv)
	}
	srv.SetLoggerV2(&serverLog{e.options.Log, e}, false, false, false)
	e.fatal.Store(nil)
	srv.Start()
	e.current.Store(srv)
	if !srv.ReadyForConnections(10 * time.Second) {
		e.stop()
		if cause := e.fatal.Load(); cause != nil {
			return e.withRemedy(*cause)
		}
		return errors.New("the server is not ready after 10 s")
	}
	return nil
}

// withRemedy adds what to do about a damaged snapshot. The server does not export that error.
func (e *embedded) withRemedy(cause error) error {
	if !strings.Contains(cause.Error(), "snapshot corrupt") {
		return cause
	}
	return fmt.Errorf("%w: delete the directory %s of this member only, and start it again; the other members restore it",
		cause, e.options.Dir)
}

func (e *embedded) running() *server.Server { return e.current.Load() }

// InProcessConn implements nats.InProcessConnProvider.
func (e *embedded) InProcessConn() (net.Conn, error) { return e.running().InProcessConn() }

// clientAddress returns the address at which an embedded server accepts clients from other
// processes, or "".
func (o *Options) clientAddress() string {
	return strings.TrimPrefix(strings.TrimPrefix(o.URL, "embedded"), "://")
}

// server converts the options to nats-server's options.
func (o *Options) server() (so *server.Options, err error) {
	listen := o.clientAddress()
	if listen == "" && o.Cluster.Listen != "" {
		listen = "127.0.0.1:0" // the server accepts no routes until it listens for clients
	}
	so = &server.Options{
		ServerName: o.Name, JetStream: true, StoreDir: o.Dir, NoSigs: true, NoLog: true, DontListen: listen == "", MaxPayload: int32(min(max(o.MaxMessage, leastMessage), mostMessage)),
		JetStreamMaxMemory: 256 << 20, JetStreamMaxStore: 4 << 30, Username: o.Login.User, Password: o.Login.Password, Authorization: o.Login.Token,
		PingInterval: pingEvery, MaxPingsOut: maxPings, SyncAlways: o.Member,
		ReconnectErrorReports: 3600, // A lost route is dialled every second. This logs its failure once an hour.
	}
	if o.Impatient {
		so.MaxPingsOut = fewPings
	}
	if o.Login.Credentials != "" || o.Login.NKey != "" {
		return nil, errors.New("an embedded server accepts only a user or a token")
	}
	if listen != "" {
		if so.Host, so.Port, err = hostPort(listen); err != nil {
			return nil, err
		}
		so.TLSConfig = o.TLS
		so.TLSVerify = o.TLS != nil && o.TLS.ClientCAs != nil
		so.TLSTimeout = 5
	}
	c := &o.Cluster
	if c.Listen == "" {
		return so, nil
	}
	user, password := o.Login.ofRoutes()
	so.Cluster = server.ClusterOpts{
		Name:        cmp.Or(c.Name, "fingerpost"),
		Username:    user,
		Password:    password,
		AuthTimeout: 5,
		TLSConfig:   o.TLS,
		TLSTimeout:  5,
	}
	so.Cluster.MaxPingsOut = fewPings
	so.Cluster.ConnectRetries = 120                              // A server that is known only from others is dialled for about two minutes, not once.
	so.Cluster.NoAdvertise = o.Member && o.clientAddress() == "" // The gate would refuse the clients of other servers.
	if so.Cluster.Host, so.Cluster.Port, err = hostPort(c.Listen); err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	for _, r := range c.Routes {
		u, err := url.Parse(r)
		if err != nil || u.Host == "" {
			return nil, fmt.Errorf("route %q: write nats://HOST:PORT", r)
		}
		if user != "" && (u.User == nil || o.Login.Token != "") {
			u.User = url.UserPassword(user, password)
		}
		// Otherwise the servers advertise this one by its IP address, and dial that address in
		// addition to the route. A certificate that has only DNS names then fails each of those
		// handshakes.
		if strings.EqualFold(u.Hostname(), c.Host) && u.Port() == strconv.Itoa(so.Cluster.Port) {
			so.Cluster.Advertise = u.Host
		}
		so.Routes = append(so.Routes, u)
	}
	return so, nil
}

func hostPort(listen string) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(listen)
	if err != nil {
		return "", 0, err
	}
	if port, err = strconv.Atoi(text); err != nil || port < 0 || port > 65535 {
		return "", 0, fmt.Errorf("port %q", text)
	}
	if port == 0 {
		port = server.RANDOM_PORT
	}
	return host, port, nil
}

func (e *embedded) clean() error {
	if e.dir == "" {
		return nil
	}
	return os.RemoveAll(e.dir)
}

// compactEvery is how often the Raft log of a replicated stream is compacted.
const compactEvery = 2 * time.Second

// compactLog compacts the Raft log of a stream from now on. The log has a copy of each message,
// also of deleted ones, and by itself the server would compact it only after minutes.
func (e *embedded) compactLog(stream string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.compactor != nil {
		e.compactor.Stop()
	}
	if e.closed || e.options.Cluster.Listen == "" || e.dir != "" {
		return
	}
	e.compactor = time.AfterFunc(compactEvery, func() {
		defer e.compactLog(stream)
		e.mu.Lock()
		defer e.mu.Unlock()
		if !e.closed { // It fails if the log is empty or a peer is catching up. The next turn tries again.
			e.running().JetStreamSnapshotStream(server.DEFAULT_GLOBAL_ACCOUNT, stream)
		}
	})
}

func (e *embedded) close() {
	e.mu.Lock()
	e.closed = true
	if e.compactor != nil {
		e.compactor.Stop()
	}
	e.mu.Unlock()
	e.stop()
	e.clean()
}

func (e *embedded) stop() {
	e.awaitRequests(requestGrace)
	e.running().Shutdown()
	e.running().WaitForShutdown()
}

// requestGrace is how long a server may finish its requests at shutdown.
const requestGrace = 5 * time.Second

// awaitRequests waits up to limit until the server handles no JetStream request. A stream that it
// creates during its shutdown would never be closed.
func (e *embedded) awaitRequests(limit time.Duration) {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(limit); time.Now().Before(end); <-tick.C {
		if info, err := e.running().Jsz(nil); err != nil || info.API.Inflight == 0 {
			return
		}
	}
}

// serverLog passes the server's warnings and errors to the router's log. The log is the server's
// only way to report a failed write, or why it has no routes.
type serverLog struct {
	log *slog.Logger
	of  *embedded
}

func (l *serverLog) Noticef(string, ...any)        {}
func (l *serverLog) Debugf(string, ...any)         {}
func (l *serverLog) Tracef(string, ...any)         {}
func (l *serverLog) Warnf(format string, v ...any) { l.log.Warn("nats: " + fmt.Sprintf(format, v...)) }
func (l *serverLog) Errorf(format string, v ...any) {
	text := fmt.Sprintf(format, v...)
	// matches both "Critical" and "critical"
	_, cause, isWriteError := strings.Cut(text, "ritical write error: ")
	switch isRoute := strings.Contains(text, " - rid:"); {
	case isWriteError:
		l.of.writeError.note(cause)
	case strings.Contains(text, "trying to connect to route") && l.of.running() != nil && l.of.running().NumRoutes() > 0:
		l.log.Debug("nats: " + text) // Its routes work, so one server is away. That member's problem says so.
		return
	case isRoute && strings.Contains(text, "duplicate name"):
		// The other server dials many times a second. Without its port, the log collapses the repeats.
		text = "another NATS server has this one's name"
		l.of.routeError.note(text)
	case isRoute && strings.Contains(text, "Parse Error") && l.of.routeError.since(time.Now().Add(-time.Second)) != "":
		return // the rest of what a refused server has sent
	case isRoute && isLoginError(text):
		l.of.routeError.note("a login between the servers is refused; all members need the same NATS user and password, or token")
	case isRoute && strings.Contains(text, "TLS"):
		l.of.routeError.note(text[strings.Index(text, "TLS"):])
	}
	l.log.Error("nats: " + text)
}
func (l *serverLog) Fatalf(format string, v ...any) {
	for _, argument := range v {
		if err, ok := argument.(error); ok {
			l.of.fatal.Store(&err)
		}
	}
	l.log.Error("nats: " + fmt.Sprintf(format, v...))
}
