package nats

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// The bounds of Options.MaxMessage.
const (
	leastMessage = 8 << 20
	mostMessage  = 64 << 20
)

// A connection ends when the other side leaves this many pings unanswered. Until then a client that
// hangs keeps its subscriptions, which by the defaults of NATS takes minutes.
const (
	pingEvery = time.Second
	maxPings  = 60 // pings wait behind all that a slow link has to carry
	fewPings  = 4  // between servers, and with Options.Impatient
)

// Options describe a connection. The zero value is an embedded server that persists nothing.
type Options struct {
	// URL is "embedded" or empty for a server that only this process reaches, and "embedded://HOST:PORT"
	// for one that others reach too. Otherwise it lists external servers, as "nats://HOST:PORT,…".
	URL  string
	Dir  string       // the embedded server's JetStream directory; empty: in memory
	Name string       // the name of the connection and of the server
	Log  *slog.Logger // nil: no log

	// Login holds this connection's credentials. An embedded server requires the same user or token
	// from other clients.
	Login Login

	// TLS configures the connection, or the listeners of an embedded server. The listeners require
	// a client certificate if ClientCAs is set. If TLS is nil, only tls:// URLs use TLS, with the
	// system's CAs.
	TLS *tls.Config

	Cluster Cluster // applies only to an embedded server

	MaxMessage int // an embedded server's message limit in bytes; 8 MiB to 64 MiB

	// Impatient makes an embedded server drop a hung client within seconds. The server then also
	// drops a client that needs that long to send one message.
	Impatient bool

	// Member says that a server in this process holds the log of a cluster of routers. It then syncs
	// each write to disk before it acknowledges it, and RemoveServer works.
	Member bool

	// Replicas is how many servers hold each stream and bucket. 0 means 3 in a cluster of three or more,
	// and else 1.
	Replicas int
}

// CheckURL returns an error if url is not valid for Options.URL.
func CheckURL(url string) error {
	if isEmbedded(url) {
		return nil
	}
	for u := range strings.SplitSeq(url, ",") {
		if !strings.HasPrefix(u, "nats://") && !strings.HasPrefix(u, "tls://") {
			return fmt.Errorf("%q: write embedded, embedded://HOST:PORT, or nats://HOST:PORT,…", url)
		}
	}
	return nil
}

func isEmbedded(url string) bool {
	return url == "" || url == "embedded" || strings.HasPrefix(url, "embedded://")
}

// Conn is a connection to NATS. It reconnects by itself.
type Conn struct {
	client          *nats.Conn
	jetStream       jetstream.JetStream
	server          *embedded // nil if the server is external
	second          *Conn     // see Connections; nil if the server is embedded
	memory          bool
	cluster         Cluster
	fixedReplicas   int // Options.Replicas
	secrets         atomic.Pointer[secrets]
	skew            atomic.Int64 // see Skew
	log             *slog.Logger
	posts           posts
	recent          recent
	away            atomic.Bool    // the connection is lost, and not restored yet
	dialError       incident       // why the last attempt to connect has failed
	permissionError incident       // the last publish that was refused for lack of permission
	upsets          chan struct{}  // has capacity 1
	ending          sync.WaitGroup // watches that are being ended
	endMu           sync.Mutex     // guards closed, and additions to ending
	closed          bool
}

// Open starts the server if it is embedded, and connects. If an external server is down, Open returns
// and keeps dialling.
func Open(o Options) (*Conn, error) {
	c, err := connect(o)
	if err != nil || c.server != nil {
		return c, err
	}
	o.Name += "-second"
	o.Log = nil
	if c.second, err = connect(o); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Connections returns c and, with an external server, a second connection for small messages that
// must not wait behind large ones. In a cluster the two may lead to different servers.
func (c *Conn) Connections() []*Conn {
	if c.second == nil {
		return []*Conn{c}
	}
	return []*Conn{c, c.second}
}

func connect(o Options) (*Conn, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	c := &Conn{log: o.Log, cluster: o.Cluster, fixedReplicas: o.Replicas, upsets: make(chan struct{}, 1)}
	c.secrets.Store(&secrets{o.Login, o.TLS})
	options, err := o.options(c)
	if err != nil {
		return nil, err
	}
	url := o.URL
	if isEmbedded(url) {
		c.memory = o.Dir == ""
		if c.memory {
			o.Log.Warn("nats: without a state directory JetStream is in memory: a restart loses its data")
		}
		if c.server, err = startServer(&o); err != nil {
			return nil, fmt.Errorf("nats server: %w", err)
		}
		options = append(options, nats.InProcessServer(c.server))
		url = ""
	} else if o.TLS != nil {
		options = append(options, c.tlsOption())
	}
	if c.client, err = nats.Connect(url, options...); err == nil {
		c.jetStream, err = jetstream.New(c.client)
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("nats: %w", err)
	}
	return c, nil
}

// options returns the options of the client library.
func (o *Options) options(c *Conn) ([]nats.Option, error) {
	log := o.Log
	said := ""
	server := func(nc *nats.Conn) string {
		if isEmbedded(o.URL) {
			return "in this process"
		}
		return nc.ConnectedUrlRedacted()
	}
	list := []nats.Option{
		nats.Name(o.Name), nats.MaxReconnects(-1), nats.ReconnectWait(200 * time.Millisecond), nats.Timeout(5 * time.Second),
		nats.PingInterval(pingEvery), nats.MaxPingsOutstanding(maxPings), nats.SetCustomDialer(dialer{quiet: 3 * pingEvery / 2, greeting: 3 * time.Second}),
		nats.RetryOnFailedConnect(true), nats.IgnoreAuthErrorAbort(),
		// The jitter is this short with TLS too, since a router that is absent for a second counts
		// as dead.
		nats.ReconnectJitter(100*time.Millisecond, 100*time.Millisecond),
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) {
			c.away.Store(true)
			c.posts.lost()
			if err != nil {
				log.Warn("nats: disconnected", "error", err)
			}
		}),
		nats.ConnectHandler(func(nc *nats.Conn) {
			c.away.Store(false)
			c.dialError.clear()
			log.Info("nats: connected", "server", server(nc))
		}),
		nats.ReconnectHandler(func(nc *nats.Conn) {
			c.away.Store(false)
			c.dialError.clear()
			log.Info("nats: reconnected", "server", server(nc))
			c.upset()
		}),
		nats.ReconnectErrHandler(func(_ *nats.Conn, err error) { // called in one goroutine
			c.dialError.note(err.Error())
			if text := err.Error(); text != said {
				said = text
				log.Warn("nats: cannot connect", "error", err)
			}
		}),
		nats.ErrorHandler(func(_ *nats.Conn, s *nats.Subscription, err error) {
			switch {
			case errors.Is(err, nats.ErrPermissionViolation):
				c.permissionError.note(strings.TrimPrefix(err.Error(), nats.ErrPermissionViolation.Error()+": "))
			case isLoginError(err.Error()):
				c.dialError.note(err.Error())
			}
			log.Warn("nats: " + err.Error())
		}),
	}
	switch l := &o.Login; {
	case (l.User != "" || l.Token != "") && strings.Contains(o.URL, "@"): // The login in a URL comes first, and excludes a handler.
		list = append(list, nats.UserInfo(l.User, l.Password), nats.Token(l.Token))
	case l.User != "":
		list = append(list, nats.UserInfoHandler(func() (string, string) { return l.User, c.secrets.Load().login.Password }))
	case l.Token != "":
		list = append(list, nats.TokenHandler(func() string { return c.secrets.Load().login.Token }))
	case l.Credentials != "":
		list = append(list, nats.UserJWT(l.readJWT, l.sign))
	case l.NKey != "":
		pair, err := l.readKeyPair()
		if err != nil {
			return nil, fmt.Errorf("nats: nkey %s: %w", l.NKey, err)
		}
		public, _ := pair.PublicKey() // A pair that was made of a seed has one.
		list = append(list, nats.Nkey(public, l.sign))
	}
	return list, nil
}

// URL returns the address of the embedded server, or "" if other processes cannot reach one.
func (c *Conn) URL() string {
	if c.server == nil || c.server.running().Addr() == nil || (c.server.gate != nil && c.server.gate.private) {
		return ""
	}
	return "nats://" + c.server.running().Addr().String()
}

// Close closes the connection, and stops an embedded server.
func (c *Conn) Close() {
	if c.second != nil {
		var closing sync.WaitGroup // both may wait for a server that hangs
		closing.Go(c.second.Close)
		defer closing.Wait()
	}
	if c.client != nil {
		if c.Connected() {
			c.client.FlushTimeout(time.Second)
		}
		c.client.Close()
		c.posts.lost()
		c.endMu.Lock()
		c.closed = true
		c.endMu.Unlock()
		c.ending.Wait()
	}
	if c.server != nil {
		c.server.close()
	}
}

// end runs f, which stops something, in a goroutine that Close waits for. After Close it runs f
// directly, since f can no longer block on the server.
func (c *Conn) end(f func()) {
	c.endMu.Lock()
	closed := c.closed
	if !closed {
		c.ending.Go(f)
	}
	c.endMu.Unlock()
	if closed {
		f()
	}
}

// Connected reports whether a server is connected now. While none is, it avoids the client library,
// which blocks all calls while it waits for the greeting of a server that hangs.
func (c *Conn) Connected() bool { return !c.away.Load() && c.client.IsConnected() }

// Upsets returns a channel for a single reader. It signals that the server may have lost streams or
// consumers, because the connection is new or a consumer does not answer.
func (c *Conn) Upsets() <-chan struct{} { return c.upsets }

func (c *Conn) upset() { wake.Signal(c.upsets) }

// Message is one message.
type Message struct {
	Subject string
	Header  func(name string) string
	Data    []byte
	At      time.Time // when the server stored it, by its clock (see Skew); zero if unknown
	Tries   int       // the number of deliveries, including this one

	done func(ok bool)
}

// Done acknowledges the message if ok is set. Otherwise it is delivered again, to any member of the
// group.
func (m *Message) Done(ok bool) {
	if m.done != nil {
		m.done(ok)
	}
}

// ErrTooLarge is the error for a message that is over the limit of the server or of its stream.
var ErrTooLarge = nats.ErrMaxPayload

// Publish sends a message with the header ce_id, and does not wait for an answer.
func (c *Conn) Publish(subject, id string, data []byte) error {
	return c.client.PublishMsg(message(subject, id, data))
}

// maxID is the length of the longest id that gets a header. JetStream refuses a message with a large
// header.
const maxID = 1 << 10

func message(subject, id string, data []byte) *nats.Msg {
	m := nats.NewMsg(subject)
	m.Data = data
	if len(id) <= maxID {
		m.Header.Set("ce_id", id)
	}
	return m
}

// Subscription delivers the messages of a Subscribe or Consume until Stop.
type Subscription struct{ stop func() }

// Stop ends the subscription. The handler is still called with the messages that have arrived.
func (s *Subscription) Stop() { s.stop() }

// Subscribe calls handle with each message of a subject, one at a time. Subscribers with the same
// queue share the messages.
func (c *Conn) Subscribe(subject, queue string, handle func(*Message)) (*Subscription, error) {
	s, err := c.client.QueueSubscribe(subject, queue, func(m *nats.Msg) {
		handle(&Message{Subject: m.Subject, Header: m.Header.Get, Data: m.Data})
	})
	if err != nil {
		return nil, err
	}
	if c.client.IsConnected() {
		err = c.client.FlushTimeout(5 * time.Second)
	}
	return &Subscription{func() { s.Drain() }}, err
}
