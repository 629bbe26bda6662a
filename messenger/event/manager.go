package event

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"time"
	"unicode/utf8"
	"uuid"

	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// Event is a request or a response. The router treats it as a response if, and only if, Response is
// set.
type Event struct {
	// ID identifies the event, in at most 128 bytes. If it is empty, Send and Put set it to a
	// random UUID.
	ID string `json:"id"`
	// Type is the event's type, in 1 to 1024 bytes. It selects the handlers that get the event.
	Type string `json:"type"`
	// Data is the event's JSON payload. Nil means null.
	Data json.RawMessage `json:"data,omitempty"`
	// Response is the answer that the event carries. It is nil in a request.
	Response *Response `json:"response,omitempty"`
	// Context is optional JSON that is passed on unchanged, also to the response.
	Context json.RawMessage `json:"context,omitempty"`

	// Time is when the router accepted a received event, by the router's clock.
	Time time.Time `json:"-"`
	// Replay reports that a received event was replayed from the router's retained events.
	Replay bool `json:"-"`
	// Via names the router that first accepted a received event. It is empty if that is the
	// connected router.
	Via string `json:"-"`
}

// Response is the answer to a request.
type Response struct {
	// Status is [OK] or [Failed].
	Status string `json:"status"`
	// Data is the answer's JSON payload. It may be nil.
	Data json.RawMessage `json:"data,omitempty"`
}

// These are the statuses of a response and of a component's health.
const (
	// OK is the status of a successful response or a healthy component.
	OK = "OK"
	// Failed is the status of a response to a request that has failed.
	Failed = "FAILED"
	// Warning is the health of a component that works but has problems.
	Warning = "WARNING"
	// Error is the health of a component that does not work.
	Error = "ERROR"
)

// Handler handles an event. If it returns a response that is not nil, that is sent as the answer to
// the event. An error or a panic is reported in the answer to the next health check.
//
// The handlers of one Manager run one at a time, in the router's order. Start slow work with
// [Manager.Go].
type Handler func(ctx context.Context, e *Event) (*Response, error)

// Options configures a [Manager]. URL and Name are required.
type Options struct {
	// URL is the router's endpoint, as ws://HOST:PORT/router/manager or the same with wss.
	URL string
	// Name is the component's name. Only one connection at a time can use a name.
	Name string
	// Token is the bearer token, if the router requires one.
	Token string
	// Restart says who restarts the component. With "router", the router runs the action that is
	// configured for Name. Empty means "self".
	Restart string

	// Health answers the router's health checks with [OK], [Warning] or [Error], and with vitals
	// that are encoded as JSON. If it is nil, the status is OK.
	Health func() (status string, vitals any)
	// Redial is the longest pause between connection attempts. Zero means 5 seconds.
	Redial time.Duration
	// Log receives reports of lost connections and failed handlers. If it is nil, nothing is
	// logged.
	Log *slog.Logger
}

// Manager connects one component to the router. Register its handlers and shareable types before
// Run. Its other methods are safe for concurrent use.
type Manager struct {
	options Options
	log     *slog.Logger

	handlers  []*handler
	shareable []string
	workers   sync.WaitGroup

	mu      sync.Mutex // guards the fields below; a leaf lock
	conn    *websocket.Conn
	ready   chan struct{} // closed once connected and subscribed for every handler
	raised  []exception
	waiting map[string]chan accepted // calls of Put that await an answer, keyed by ref
	refs    int
}

// handler is one subscription.
type handler struct {
	typ, direction string
	handle         Handler

	// These fields record where to resume after a reconnect. The session's goroutine owns them.
	asked bool // the handler has subscribed before
	// last is the time of the last handled event, or of the welcome if there was nothing to replay.
	last string
	// finished holds the ids of the events handled at time last, which a replay would repeat.
	finished map[string]bool
}

type exception struct {
	Type  string          `json:"type"`
	Data  json.RawMessage `json:"data"`
	Error string          `json:"error"`
	Trace string          `json:"trace"`
}

type accepted struct {
	at  time.Time
	err error
}

// New creates a Manager, which does not connect until Run. It returns an error if URL or Name is
// missing or invalid.
func New(o Options) (*Manager, error) {
	if o.URL == "" || o.Name == "" {
		return nil, errors.New("a manager needs URL and Name")
	}
	if !utf8.ValidString(o.Name) {
		return nil, errors.New("the Name has to be UTF-8")
	}
	if u, err := url.Parse(o.URL); err != nil || (u.Scheme != "ws" && u.Scheme != "wss") || u.Hostname() == "" {
		return nil, errors.New("the URL has to be ws://HOST:PORT/router/manager, or wss://") // Retrying cannot fix this.
	}
	o.Redial = cmp.Or(o.Redial, 5*time.Second)
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return &Manager{options: o, log: o.Log.With("component", o.Name), ready: make(chan struct{}), waiting: map[string]chan accepted{}}, nil
}

// Request registers h for requests of the type typ. Call it before Run. It panics if the type
// already has a request handler.
func (m *Manager) Request(typ string, h Handler) { m.handle(typ, "request", h) }

// Response registers h for responses of the type typ. Call it before Run. It panics if the type
// already has a response handler.
func (m *Manager) Response(typ string, h Handler) { m.handle(typ, "response", h) }

func (m *Manager) handle(typ, direction string, h Handler) {
	for _, x := range m.handlers {
		if x.typ == typ && x.direction == direction {
			panic(fmt.Sprintf("event: a second handler for %s %s", direction, typ))
		}
	}
	m.handlers = append(m.handlers, &handler{typ: typ, direction: direction, handle: h})
}

// Shareable declares that events of these types are forwarded to other routers. Call it before Run.
func (m *Manager) Shareable(types ...string) { m.shareable = append(m.shareable, types...) }

// Go runs worker with ctx in a new goroutine. Run waits for all workers before it returns, so ctx
// should end when Run's context does, as a handler's context will. An error from the worker is
// reported in the answer to the next health check.
func (m *Manager) Go(ctx context.Context, worker func(ctx context.Context) error) {
	m.workers.Go(func() {
		if err := worker(ctx); err != nil && ctx.Err() == nil {
			m.raise(&Event{Type: "worker"}, err)
		}
	})
}

// Ready waits until the Manager is connected and has subscribed for every handler. It returns
// ctx.Err() if ctx ends first.
func (m *Manager) Ready(ctx context.Context) error {
	m.mu.Lock()
	ready := m.ready
	m.mu.Unlock()
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Run connects and handles events until ctx ends, and then returns nil. It reconnects when the
// connection is lost. The router then replays the missed events, as far as it still retains them.
// Run returns an error only if the router refuses something that a retry cannot fix.
func (m *Manager) Run(ctx context.Context) error {
	defer m.workers.Wait()
	retry := backoff.Backoff{First: 50 * time.Millisecond, Max: m.options.Redial}
	for {
		began := time.Now()
		err := m.session(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if refused, ok := errors.AsType[*websocket.RefusedError](err); (ok && refused.Status < 500) || errors.Is(err, errRefused) {
			return err
		}
		m.log.Warn("the connection to the router is lost", "error", err)
		if time.Since(began) > m.options.Redial {
			retry.Reset()
		}
		if !retry.Wait(ctx) {
			return nil
		}
	}
}

// ErrAway means that there is no connection to the router. From Send, it means that the event was
// not sent. Put also returns it if the connection is lost before the router answers, and the event
// may then have arrived.
var ErrAway = errors.New("there is no connection to the router")

// Send sends an event without waiting for the router to confirm it. It returns an error if the
// event is invalid or larger than 4 MiB, and [ErrAway] if there is no connection.
func (m *Manager) Send(e *Event) error {
	_, err := m.send(e, nil)
	return err
}

// Put sends an event, waits until the router has accepted it, and returns the router's time for it.
//
// Do not call Put from a handler: the connection is not read while a handler runs, so the router's
// answer would never be seen. Use [Manager.Send] there, or start a worker with [Manager.Go].
func (m *Manager) Put(ctx context.Context, e *Event) (time.Time, error) {
	answer := make(chan accepted, 1)
	ref, err := m.send(e, answer)
	if err != nil {
		return time.Time{}, err
	}
	select {
	case a := <-answer:
		return a.at, a.err
	case <-ctx.Done():
		m.mu.Lock()
		delete(m.waiting, ref)
		m.mu.Unlock()
		return time.Time{}, ctx.Err()
	}
}

func (m *Manager) send(e *Event, answer chan accepted) (ref string, err error) {
	if err := e.check(); err != nil {
		return "", err
	}
	if e.ID == "" {
		e.ID = uuid.NewV4().String()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conn == nil {
		return "", ErrAway
	}
	if answer != nil {
		m.refs++
		ref = fmt.Sprint("e", m.refs)
	}
	b, err := json.Marshal(struct {
		Op  string `json:"op"`
		Ref string `json:"ref,omitempty"`
		*Event
	}{"event", ref, e})
	if err != nil {
		return "", err
	}
	if len(b) > maxFrame {
		return "", fmt.Errorf("the event has %d bytes, of at most %d", len(b), maxFrame)
	}
	if answer != nil {
		m.waiting[ref] = answer
	}
	write(m.conn, b)
	return ref, nil
}

// maxFrame is the size in bytes of the largest encoded event that the router accepts.
const maxFrame = 4 << 20

// check returns an error for an event that every router would refuse. The router closes the
// connection for some of these faults, and a caller of Send would never learn of the refusal.
func (e *Event) check() error {
	r := e.Response
	switch {
	case e.Type == "" || len(e.Type) > 1024 || !utf8.ValidString(e.Type):
		return errors.New("type: expected a string of 1 to 1024 bytes")
	case len(e.ID) > 128 || !utf8.ValidString(e.ID):
		return errors.New("id: expected a string of at most 128 bytes")
	case r != nil && r.Status != OK && r.Status != Failed:
		return fmt.Errorf("response: the status is OK or FAILED, and not %q", r.Status)
	case !utf8.Valid(e.Data) || !utf8.Valid(e.Context) || (r != nil && !utf8.Valid(r.Data)):
		return errors.New("an event must be UTF-8")
	}
	return nil
}

// write sends a frame.
func write(c *websocket.Conn, b []byte) {
	c.Lock()
	c.Append(true, b)
	c.Flush()
	c.Unlock()
}

func (m *Manager) header() http.Header {
	if m.options.Token == "" {
		return nil
	}
	return http.Header{"Authorization": {"Bearer " + m.options.Token}}
}

// raise logs an error and records it for the next health check.
func (m *Manager) raise(e *Event, err error) {
	m.log.Error("a handler has failed", "type", e.Type, "error", err)
	m.mu.Lock()
	defer m.mu.Unlock()
	x := exception{Type: e.Type, Data: e.Data, Error: err.Error()}
	if p := (*panicked)(nil); errors.As(err, &p) {
		x.Trace = p.stack
	}
	m.raised = append(m.raised, x)
	if len(m.raised) > 100 {
		m.raised = m.raised[1:]
	}
}
