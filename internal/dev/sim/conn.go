package sim

import (
	"cmp"
	"io"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// conn is the AMQP connection of a scripted peer. It sends heartbeats, and has no idle timeout of
// its own.
type conn struct {
	*engine.Conn
	socket  *socket
	in, out []byte // bytes between the engine and the socket
	ended   bool
	endedAt time.Time
	watch   func(frames []byte) // if not nil, it is called with the frames that the engine has read
}

// beatEvery gives a node the heartbeat that it asks for every 10 s. A tick after output sends none.
const beatEvery = 4 * time.Second

func (w *world) newConn(s *socket, config engine.Config, h engine.Handler) *conn {
	config.ContainerID = cmp.Or(config.ContainerID, s.owner)
	config.IdleTimeout = -1
	c := &conn{Conn: engine.NewConn(config, h), socket: s}
	w.conns = append(w.conns, c)
	var beat func()
	beat = func() {
		if !c.ended {
			c.Tick(time.Now())
			w.after(beatEvery, beat)
		}
	}
	beat()
	return c
}

// pump moves bytes between the engine and the socket, and reports whether there were any.
func (c *conn) pump() bool {
	if c.ended {
		return false
	}
	c.in = slices.Grow(c.in, 8<<10)
	read, err := c.socket.poll(c.socket.read, c.in[len(c.in):cap(c.in)])
	c.in = c.in[:len(c.in)+read]
	if read > 0 {
		var used int
		used, err = c.Input(c.in)
		if c.watch != nil {
			c.watch(c.in[:used])
		}
		c.in = c.in[:copy(c.in, c.in[used:])]
	}
	if len(c.out) == 0 && c.HasOutput() {
		c.out = c.Output(nil)
	}
	written, _ := c.socket.poll(c.socket.write, c.out) // The next read reports a failure.
	c.out = c.out[written:]
	if written > 0 {
		c.Wrote(written)
	}
	if err != nil || c.Done() {
		c.end(err)
	}
	return read > 0 || written > 0 || c.ended
}

func (c *conn) end(err error) {
	if !c.ended {
		c.ended = true
		c.endedAt = time.Now()
		c.socket.Close()
		c.Terminate(err)
	}
}

// reconnectAfter is how long a client waits before it replaces a link that it has lost.
const reconnectAfter = 300 * time.Millisecond

// client is what senders and receivers share: a connection with one link, which is replaced when the
// node or the network ends it.
type client struct {
	engine.NoHandler
	world      *world
	name, node string
	role       role
	properties wire.Map // of its connections
	conn       *conn
	link       *engine.Link // nil between links
	links      int          // the number of links that it has had
	left       bool         // the client has left for good, and does not reconnect
}

// role is a sender or a receiver.
type role interface {
	engine.Handler
	attachOptions() engine.AttachOptions // called once for each link
}

func (c *client) connect() {
	if c.left {
		return
	}
	s, err := c.world.net.dial(c.name, c.node, false)
	if err != nil {
		c.world.after(reconnectAfter, c.connect)
		return
	}
	c.conn = c.world.newConn(s, engine.Config{Client: true, Properties: c.properties}, c.role)
	c.conn.Start()
}

func (c *client) Opened() {
	if session, err := c.conn.Begin(); err == nil && !c.left {
		c.links++
		c.link, _ = session.Attach(c.role.attachOptions())
	}
}

func (c *client) Detached(_ *engine.Link, err error) {
	c.world.log("%s is detached: %v", c.name, err)
	c.link = nil
	if conn := c.conn; !c.left {
		c.world.lostLinks = append(c.world.lostLinks, lostLink{c.name, c.node, c.world.now()})
		c.world.after(0, func() { conn.end(io.EOF) })
	}
}

func (c *client) Closed(error) { c.world.after(reconnectAfter, c.connect) }

// detach ends the client's link for good, and leaves its connection open.
func (c *client) detach(Step) {
	c.left = true
	if c.link != nil {
		c.link.Detach(nil)
	}
}

// kill ends the client for good, without closing its link or connection cleanly.
func (c *client) kill(Step) {
	c.left = true
	if c.conn != nil {
		c.conn.end(io.EOF)
	}
}
