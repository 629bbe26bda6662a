package relay

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// Options configures a [Client]. URL and Domain are required, and most relays require Token.
type Options struct {
	// URL is the relay's address, with the scheme ws, wss, http or https. The client appends
	// /api/DOMAIN/relay/connect to its path.
	URL string
	// Domain is the namespace of the topics.
	Domain string
	// Token is the token of an access key for the domain.
	Token string
	// TLS configures wss and https connections. If it is nil, the relay is verified against the
	// system's roots.
	TLS *tls.Config

	// Window is the maximum number of unacknowledged parts of each outgoing request or response.
	// Zero means 8.
	Window int
	// Timeout is how long a request may go without progress before it fails. Zero means 30 seconds,
	// and a negative value means no limit.
	Timeout time.Duration
	// Buffer is how many bytes of unread parts are buffered for each request and each response.
	// Zero means 1 MiB.
	Buffer int
	// Hold is how long a full buffer that is not being read may block the connection. Zero means 1
	// second. With a negative value, the stream fails as soon as its buffer is full.
	Hold time.Duration
	// Concurrent limits the requests that are served at the same time. Further requests are
	// answered with the failure [Busy]. Zero means 1000.
	Concurrent int
	// MaxMessage is the size in bytes of the largest WebSocket message that can be received. Zero
	// means 16 MiB.
	MaxMessage int
	// PingEvery is how long the relay may be silent before the client pings it. Zero means 30
	// seconds.
	PingEvery time.Duration

	// NoReconnect makes the client end when its connection is lost.
	NoReconnect bool
	// RetryAfter is the pause before the first attempt to reconnect. The pause doubles after each
	// failure, and has jitter. Zero means 200 milliseconds.
	RetryAfter time.Duration
	// RetryMost is the longest pause between attempts to reconnect. Zero means 15 seconds.
	RetryMost time.Duration
}

func (o *Options) defaults() {
	o.Window = cmp.Or(o.Window, 8)
	o.Timeout = cmp.Or(o.Timeout, 30*time.Second)
	o.Buffer = cmp.Or(o.Buffer, 1<<20)
	o.Hold = cmp.Or(o.Hold, time.Second)
	o.Concurrent = cmp.Or(o.Concurrent, 1000)
	o.MaxMessage = cmp.Or(o.MaxMessage, 16<<20)
	o.PingEvery = cmp.Or(o.PingEvery, 30*time.Second)
	o.RetryAfter = cmp.Or(o.RetryAfter, 200*time.Millisecond)
	o.RetryMost = cmp.Or(o.RetryMost, 15*time.Second)
}

// Client is a connection to a relay, which is reopened when it is lost. A client that serves topics
// opens a second connection for its responses. Its methods are safe for concurrent use.
type Client struct {
	// Set at construction, never changed.
	options      Options
	address      string // the URL to dial, including the token
	ctx          context.Context
	cancel       context.CancelFunc
	done         chan struct{} // closed when run has ended
	responseDial sync.Mutex    // held while responseConn is being dialled

	goroutines sync.WaitGroup // the handlers and the reader of responseConn, for which Close waits

	mu           sync.Mutex      // guards the fields below, and the output of conn
	conn         *websocket.Conn // nil while disconnected
	responseConn *websocket.Conn // if nil, responses use conn
	closed       bool            // the client will not connect again
	lastID       uint64
	lastRef      uint64
	// refs holds the callbacks for the relay's answers, keyed by ref. They are called under mu.
	refs     map[string]func(*op)
	topics   map[string]*served
	requests map[string]*Response // keyed by request id
	serving  map[servedKey]*Request
	handlers handlerCount
	events   []func() // callbacks to run when mu is released
	onRole   func(topic string, role Role)
	onError  func(error)
}

// Connect connects to a relay. ctx limits only the connecting, not the life of the Client. If the
// relay refuses the token or the domain, or the server has no relay, the error is an [*Error] with
// the code [Forbidden].
func Connect(ctx context.Context, o Options) (*Client, error) {
	o.defaults()
	address, err := connectURL(&o)
	if err != nil {
		return nil, err
	}
	c := &Client{options: o, address: address, done: make(chan struct{}), refs: map[string]func(*op){}, topics: map[string]*served{},
		requests: map[string]*Response{}, serving: map[servedKey]*Request{}}
	conn, err := c.dial(ctx)
	if err != nil {
		return nil, err
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.conn = conn
	go c.run(conn)
	return c, nil
}

// connectURL returns the WebSocket URL to dial.
func connectURL(o *Options) (string, error) {
	u, err := url.Parse(o.URL)
	if err != nil || u.Host == "" {
		return "", errors.New("relay: the URL is like ws://HOST:PORT")
	}
	switch u.Scheme {
	case "http":
		u.Scheme = "ws"
	case "https":
		u.Scheme = "wss"
	case "ws", "wss":
	default:
		return "", errors.New("relay: the scheme of the URL is ws, wss, http or https")
	}
	if o.Domain == "" {
		return "", errors.New("relay: a domain is needed")
	}
	u = u.JoinPath("api", url.PathEscape(o.Domain), "relay", "connect")
	u.User = nil
	u.Fragment = ""
	u.RawQuery = url.Values{"token": {o.Token}}.Encode()
	return u.String(), nil
}

func (c *Client) dial(ctx context.Context) (*websocket.Conn, error) {
	conn, err := websocket.Dial(ctx, c.address, websocket.DialOptions{TLS: c.options.TLS,
		Conn: websocket.Options{MaxMessage: c.options.MaxMessage, PingEvery: c.options.PingEvery, Mutex: &c.mu, Release: c.release}})
	if refused, ok := errors.AsType[*websocket.RefusedError](err); ok {
		switch refused.Status {
		// 404 means an unknown domain, or a server without a relay.
		case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound:
			text := fmt.Sprintf("the server answers %d: %s", refused.Status, strings.TrimSpace(refused.Text))
			return nil, &Error{Code: Forbidden, Message: text}
		}
	}
	return conn, err
}

// OnRole sets the function that is called when the relay changes the client's role on a topic, and
// when a topic is served again after a reconnect. The connection's reader calls f in the order of
// the changes, so f must not wait for the client.
func (c *Client) OnRole(f func(topic string, role Role)) {
	c.mu.Lock()
	c.onRole = f
	c.mu.Unlock()
}

// OnError sets the function that is called with errors that no method can return. These are a lost
// connection, a failed reconnect, a topic that cannot be served again, a handler's error, an
// undelivered response, and any other error from the relay. As with [Client.OnRole], f must not
// wait for the client.
func (c *Client) OnError(f func(error)) {
	c.mu.Lock()
	c.onError = f
	c.mu.Unlock()
}

// Close closes the connection and fails every unfinished request with the code [Closed]. It waits
// for running handlers, so a handler must not call it. It does not wait for a request's body
// iterator that is blocked.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	if c.conn != nil {
		conn := c.conn
		c.release()
		conn.Close(websocket.Normal, "")
	} else {
		c.release()
	}
	c.cancel()
	<-c.done
	c.goroutines.Wait()
}

// Idle waits until no handler is running, or returns the cause of ctx if ctx ends first. To shut
// down without losing responses, call Unserve, then Idle, then Close.
func (c *Client) Idle(ctx context.Context) error {
	c.mu.Lock()
	idle := c.handlers.whenIdle()
	c.release()
	if idle == nil {
		return nil
	}
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Done returns a channel that is closed when the Client has ended: after Close, or after a lost
// connection if [Options.NoReconnect] is set.
func (c *Client) Done() <-chan struct{} { return c.done }

// release unlocks mu, and then runs the queued callbacks.
func (c *Client) release() {
	events := c.events
	c.events = nil
	c.mu.Unlock()
	for _, f := range events {
		f()
	}
}

// tellError queues a call of the OnError function. The caller holds mu.
func (c *Client) tellError(err error) {
	if f := c.onError; f != nil {
		c.events = append(c.events, func() { f(err) })
	}
}

func (c *Client) tellRole(topic string, role Role) {
	if f := c.onRole; f != nil {
		c.events = append(c.events, func() { f(topic, role) })
	}
}
