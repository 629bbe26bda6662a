package nats

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Bounds of the largest message that a server of one's own takes: more than the most it does not.
const (
	leastMessage = 8 << 20
	mostMessage  = 64 << 20
)

// A connection ends when the other side, client or server, leaves so many pings unanswered. Until then what hangs keeps its subscriptions: for minutes, by NATS's defaults.
const (
	pingEvery = time.Second
	maxPings  = 60 // they wait behind all that a slow link has to carry
	fewPings  = 4  // between servers, and with Options.Impatient
)

// Options say which NATS. The zero value is a server in this process that keeps nothing.
type Options struct {
	// URL is "embedded" or empty: a server in this process, which only this process reaches; "embedded://HOST:PORT": others too; or URLs of servers,
	// nats://host:4222,…
	URL  string
	Dir  string       // of the embedded server's JetStream; empty: in memory
	Name string       // of the connection and the server
	Log  *slog.Logger // nil: no log

	// The login of this connection. Where the server is in this process it is what others have to show, by a user or a token.
	Login Login

	// TLS of the connection; with a server in this process that of its listeners: those that connect show a certificate where ClientCAs are set.
	// nil: none, and for tls:// URLs the system's authorities.
	TLS *tls.Config

	Cluster Cluster // of a server in this process

	MaxMessage int // bytes of the largest message of a server in this process; 8 MiB at least, 64 MiB at most

	// Impatient has a server in this process drop a client that hangs within seconds, and so also one that takes as long to send a message.
	Impatient bool

	// Member says that a server in this process holds the log of a cluster of routers. It then syncs
	// each write to disk before it acknowledges it, and RemoveServer works.
	Member bool

	// Replicas is how many servers keep each stream and bucket; 0 is 1, and 3 in a cluster with two other servers or more.
	Replicas int
}

// Login is who connects: by one of the four. The zero value is nobody.
type Login struct {
	User, Password string
	Token          string
	Credentials    string // file of a JWT and its seed
	NKey           string // file of a seed
}

// CheckURL says what is wrong with Options.URL.
func CheckURL(url string) error {
	if isEmbedded(url) {
		return nil
	}
	for _, u := range strings.Split(url, ",") {
		if !strings.HasPrefix(u, "nats://") && !strings.HasPrefix(u, "tls://") {
			return fmt.Errorf("%q: write embedded, embedded://HOST:PORT, or nats://HOST:PORT,…", url)
		}
	}
	return nil
}

func isEmbedded(url string) bool {
	return url == "" || url == "embedded" || strings.HasPrefix(url, "embedded://")
}

// Conn is a connection. It connects, and connects again, by itself.
type Conn struct {
	nc            *nats.Conn
	js            jetstream.JetStream
	server        *embedded // nil: another's
	second        *Conn     // see Connections; nil where the server is ours
	memory        bool
	cluster       Cluster
	fixedReplicas int // Options.Replicas
	secrets       atomic.Pointer[secrets]
	skew          atomic.Int64 // see Skew
	log           *slog.Logger
	posts         posts
	recent        recent
	away          atomic.Bool    // the connection was lost, and is not back
	upsets        chan struct{}  // of room one
	ending        sync.WaitGroup // watches that are being ended
	endMu         sync.Mutex     // guards what follows, and that nothing is added to ending behind it
	closed        bool
}

// Open starts the server, where it is ours, and connects. A server of others that is away is waited for.
func Open(o Options) (*Conn, error) {
	c, err := connect(o)
	if err != nil || c.server != nil {
		return c, err
	}
	o.Name, o.Log = o.Name+"-second", nil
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
		if c.memory = o.Dir == ""; c.memory {
			o.Log.Warn("nats: without a state directory JetStream is in memory: a restart begins anew")
		}
		if c.server, err = startServer(&o); err != nil {
			return nil, fmt.Errorf("nats server: %w", err)
		}
		options = append(options, nats.InProcessServer(c.server.srv))
		url = ""
	} else if o.TLS != nil {
		options = append(options, c.tlsOption())
	}
	if c.nc, err = nats.Connect(url, options...); err == nil {
		c.js, err = jetstream.New(c.nc)
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("nats: %w", err)
	}
	return c, nil
}

// options are those of the connection.
func (o *Options) options(c *Conn) ([]nats.Option, error) {
	log, said := o.Log, ""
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
		nats.ReconnectJitter(100*time.Millisecond, 100*time.Millisecond), // also with TLS: who stays away for a second is taken for dead
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) {
			c.away.Store(true)
			c.posts.lost()
			if err != nil {
				log.Warn("nats: disconnected", "error", err)
			}
		}),
		nats.ConnectHandler(func(nc *nats.Conn) {
			c.away.Store(false)
			log.Info("nats: connected", "server", server(nc))
		}),
		nats.ReconnectHandler(func(nc *nats.Conn) {
			c.away.Store(false)
			log.Info("nats: connected again", "server", server(nc))
			c.upset()
		}),
		nats.ReconnectErrHandler(func(_ *nats.Conn, err error) { // called in one goroutine
			if text := err.Error(); text != said {
				said = text
				log.Warn("nats: cannot connect", "error", err)
			}
		}),
		nats.ErrorHandler(func(_ *nats.Conn, s *nats.Subscription, err error) { log.Warn("nats: " + err.Error()) }),
	}
	switch l := &o.Login; {
	case (l.User != "" || l.Token != "") && strings.Contains(o.URL, "@"): // The login in a URL comes first, and excludes a handler.
		list = append(list, nats.UserInfo(l.User, l.Password), nats.Token(l.Token))
	case l.User != "":
		list = append(list, nats.UserInfoHandler(func() (string, string) { return l.User, c.secrets.Load().login.Password }))
	case l.Token != "":
		list = append(list, nats.TokenHandler(func() string { return c.secrets.Load().login.Token }))
	case l.Credentials != "":
		list = append(list, nats.UserCredentials(l.Credentials))
	case l.NKey != "":
		key, err := nats.NkeyOptionFromSeed(l.NKey)
		if err != nil {
			return nil, fmt.Errorf("nats: nkey %s: %w", l.NKey, err)
		}
		list = append(list, key)
	}
	return list, nil
}

// URL is where others reach the server that is ours; empty where they do not.
func (c *Conn) URL() string {
	if c.server == nil || c.server.srv.Addr() == nil {
		return ""
	}
	return "nats://" + c.server.srv.Addr().String()
}

// Close ends the connection, and the server where it is ours.
func (c *Conn) Close() {
	if c.second != nil {
		var closing sync.WaitGroup // both may wait for a server that hangs
		closing.Go(c.second.Close)
		defer closing.Wait()
	}
	if c.nc != nil {
		if c.Connected() {
			c.nc.FlushTimeout(time.Second)
		}
		c.nc.Close()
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

// end has f done that ends something, which Close waits for; after Close at once: there is nobody to ask any more.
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

// Connected tells whether there is a server at the other end now. While there is none the client library is not asked: it answers nobody while it
// waits for the greeting of a server that hangs.
func (c *Conn) Connected() bool { return !c.away.Load() && c.nc.IsConnected() }

// Upsets tells one reader when the server may have lost what was made there: the connection is a new one, or a consumer does not answer.
func (c *Conn) Upsets() <-chan struct{} { return c.upsets }

func (c *Conn) upset() {
	select {
	case c.upsets <- struct{}{}:
	default:
	}
}

// Message is one message.
type Message struct {
	Subject string
	Header  func(name string) string
	Data    []byte
	At      time.Time // when the server took it, by the server's clock (see Skew); zero where it does not tell
	Tries   int       // how often it was delivered, with this time

	done func(ok bool)
}

// Done says what became of the message: it is not delivered again, or it is, to whoever takes from the same group.
func (m *Message) Done(ok bool) {
	if m.done != nil {
		m.done(ok)
	}
}

// ErrTooLarge is the error for a message that is over the limit of the server or of its stream.
var ErrTooLarge = nats.ErrMaxPayload

// Publish sends a message with the header ce_id, and does not wait for anybody to have it.
func (c *Conn) Publish(subject, id string, data []byte) error {
	return c.nc.PublishMsg(message(subject, id, data))
}

// maxID is the longest id that is told in a header: JetStream takes no message with a large one.
const maxID = 1 << 10

func message(subject, id string, data []byte) *nats.Msg {
	m := nats.NewMsg(subject)
	m.Data = data
	if len(id) <= maxID {
		m.Header.Set("ce_id", id)
	}
	return m
}

// Subscription is what a Subscribe or Consume goes on with until Stop.
type Subscription struct{ stop func() }

// Stop ends it: nothing is sent here any more, but handle is still called with what has come.
func (s *Subscription) Stop() { s.stop() }

// Subscribe has handle called with each message of a subject, one at a time; of those with the same queue one gets it.
func (c *Conn) Subscribe(subject, queue string, handle func(*Message)) (*Subscription, error) {
	s, err := c.nc.QueueSubscribe(subject, queue, func(m *nats.Msg) {
		handle(&Message{Subject: m.Subject, Header: m.Header.Get, Data: m.Data})
	})
	if err != nil {
		return nil, err
	}
	if c.nc.IsConnected() {
		err = c.nc.FlushTimeout(5 * time.Second)
	}
	return &Subscription{func() { s.Drain() }}, err
}
