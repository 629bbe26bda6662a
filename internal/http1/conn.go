package http1

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// state is what a connection waits for.
type state int

const (
	idle    state = iota // a request
	partial              // the rest of one
	waiting              // its answer
	writing              // the client, to read that
	over
)

// Times.
const (
	first    = 10 * time.Second // for the first request
	patience = time.Second      // for the rest of a request: one that takes longer is for net/http, which knows how long it may
	reading  = time.Minute      // for a client to read its answer
	goodbye  = time.Second / 2  // for a client to close a connection
)

// conn is a connection. One goroutine reads it; a request is answered by whoever has the answer.
type conn struct {
	// Set at construction, never changed.
	s  *Server
	nc net.Conn

	// Owned by who reads.
	r socket.Reader
	x Exchange

	mu       sync.Mutex // guards what follows; a leaf
	w        socket.Writer
	turn     sync.Cond // state is another
	state    state
	handling bool         // Handle has not returned: the reader writes what there is afterwards
	id       string       // of the exchange
	late     bool         // the reader was told that it has waited long enough for the rest of a request
	out      []byte       // an answer
	left     int          // bytes of it that the socket has not taken
	meter    memory.Meter // counts the answer until the socket has taken it
	isHead   bool
	leaving  bool // it ends with this answer
	isCut    bool // it ends without
	large    bool // the writer holds a large buffer
	until    time.Time
	armed    time.Time // when the timer fires: until or earlier; zero: it does not
	timer    *time.Timer
}

func newConn(s *Server, nc net.Conn) *conn {
	c := &conn{s: s, nc: nc}
	c.x.c, c.x.header = c, http.Header{}
	c.meter.Account = s.o.Memory
	c.turn.L = &c.mu
	c.r.Init(nc, maxHead)
	c.w.Init(nc, &c.mu, c)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer = time.AfterFunc(first, c.expire)
	c.until = time.Now().Add(first)
	c.armed = c.until
	return c
}

// serve has the connection until its end, or hands it over.
func (c *conn) serve() {
	hand := c.run()
	c.gone()
	c.mu.Lock()
	c.timer.Stop()
	c.w.Stop()
	c.meter.Close()
	if !hand {
		c.nc.Close()
	}
	c.mu.Unlock()
	c.w.Wait()
	rest := bytes.Clone(c.r.Bytes())
	c.r.Free()
	if hand {
		c.nc.SetDeadline(time.Time{})
		c.s.others.give(c.nc, rest)
	}
	c.s.remove(c)
}

// run answers one request after the other. It returns when the connection is over, or not for us: it is to be handed over then.
func (c *conn) run() (hand bool) {
	for c.awaitTurn() {
		size, v := c.x.parse(c.r.Bytes(), c.s.o.MaxBody)
		switch v {
		case foreign:
			return true
		case more:
			if begun := len(c.r.Bytes()); begun > 0 {
				c.await()
				c.r.Room(max(size, begun+1))
			}
		case plain:
			if !c.begin() {
				return false
			}
			c.s.o.Handle(&c.x)
			c.x.Body = nil
			c.r.Use(size)
			c.handled()
			if len(c.r.Bytes()) > 0 { // the next has begun already
				continue
			}
		}
		if _, err := c.r.Fill(); err != nil {
			return c.ended(err)
		}
	}
	return false
}

// ended takes the error of a read. Half a request is for net/http; an answer that has begun is written to its end, for the client may have closed its own side alone.
func (c *conn) ended(err error) (hand bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.state == writing {
		c.turn.Wait()
	}
	return c.state == partial && (errors.Is(err, io.EOF) || errors.Is(err, os.ErrDeadlineExceeded))
}

// await notes that the rest of a request is waited for.
func (c *conn) await() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state == idle {
		c.state = partial
		c.lasts(time.Now(), patience)
	}
}

// begin begins an exchange, unless the connection was ended meanwhile.
func (c *conn) begin() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state == over {
		return false
	}
	c.state, c.handling, c.isHead = waiting, true, c.x.Request.Method == http.MethodHead
	c.leaving = c.leaving || c.x.close
	if c.late {
		c.late = false
		c.nc.SetReadDeadline(time.Time{})
	}
	c.lasts(time.Now(), c.s.o.Life)
	return true
}

// handled writes what there is already.
func (c *conn) handled() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handling = false
	c.flush()
}

// awaitTurn waits until the request before is answered. Where that was the last one it waits for the client to close.
func (c *conn) awaitTurn() bool {
	c.mu.Lock()
	for (c.state == waiting || c.state == writing) && !c.isCut {
		c.turn.Wait()
	}
	isOver, isLast := c.state == over || c.isCut, c.state == idle && c.leaving
	c.mu.Unlock()
	for err := error(nil); isLast && err == nil; _, err = c.r.Fill() {
		c.r.Use(len(c.r.Bytes()))
	}
	return !isOver && !isLast
}

// gone ends the exchange that there is: nobody is answered here any more.
func (c *conn) gone() {
	c.mu.Lock()
	unanswered, id := c.state == waiting, c.id
	c.state = over
	c.mu.Unlock()
	if unanswered {
		c.s.o.Over(&c.x, id, true)
	}
}

// lasts has the timer fire after d, unless it is told otherwise before. mu is held.
func (c *conn) lasts(now time.Time, d time.Duration) {
	c.until = now.Add(d)
	if c.armed.IsZero() || c.until.Before(c.armed) {
		c.armed = c.until
		c.timer.Reset(d)
	}
}

// expire is called by the timer.
func (c *conn) expire() {
	c.mu.Lock()
	c.armed = time.Time{}
	if c.state == writing {
		c.flush()
	}
	now := time.Now()
	left := c.until.Sub(now)
	if c.handling {
		left = max(left, 10*time.Millisecond)
	}
	if left > 0 && c.state != over {
		c.lasts(now, left)
		c.mu.Unlock()
		return
	}
	unanswered, id := c.state == waiting, c.id
	switch c.state {
	case partial:
		c.late = true
		c.nc.SetReadDeadline(now)
	case idle, writing:
		c.end()
	}
	c.mu.Unlock()
	if unanswered {
		c.s.o.Over(&c.x, id, false)
	}
}

// end ends the connection; the reader sees it. mu is held.
func (c *conn) end() {
	c.state = over
	c.turn.Signal()
	c.nc.Close()
}

// leave ends the connection, after the request that there is.
func (c *conn) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaving = true
	if c.state == idle {
		c.end()
	}
}

// cut ends the connection at once, also where its reader waits for an answer and not for the socket.
func (c *conn) cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isCut = true
	c.turn.Signal()
	c.nc.Close()
}

// Begin says by which name the exchange is known to Over. Handle calls it before anybody may answer.
func (x *Exchange) Begin(id string) {
	x.c.mu.Lock()
	defer x.c.mu.Unlock()
	x.c.id = id
}

// Answer answers the request, once. It does not wait for the client.
func (x *Exchange) Answer(a *Answer) {
	c := x.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.put(a) && !c.handling {
		c.flush()
	}
}

// AnswerLater is Answer for who holds a lock under which nothing is to be written: another goroutine does.
func (x *Exchange) AnswerLater(a *Answer) {
	c := x.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.put(a) && !c.handling {
		c.armed = time.Now()
		c.timer.Reset(0)
	}
}

// put makes the answer what is to be written. mu is held.
func (c *conn) put(a *Answer) bool {
	if c.state != waiting {
		return false
	}
	now := time.Now()
	c.state = writing
	c.out = a.append(c.out[:0], c.s.date(now), c.isHead, c.leaving)
	clear(c.x.Fields[:cap(c.x.Fields)]) // their texts may be parts of something large
	c.left = len(c.out)
	c.meter.Set(c.left)
	c.large = c.large || c.left > maxBody
	c.lasts(now, reading)
	return true
}

// flush writes as much as the socket takes. mu is held.
func (c *conn) flush() {
	c.w.Flush()
	c.trim()
}

// trim lets a large buffer go that is written. mu is held.
func (c *conn) trim() {
	if c.large && c.left == 0 {
		c.large = false
		c.w.Idle()
		c.w.Idle()
	}
}

// Output gives the answer. It is the writer's part of socket.Source.
func (c *conn) Output(spare []byte) []byte {
	if len(c.out) == 0 {
		return nil
	}
	b := c.out
	c.out = spare[:0]
	return b
}

// Wrote is the writer's part of socket.Source.
func (c *conn) Wrote(n int) {
	if c.left -= n; c.left > 0 || c.state != writing {
		return
	}
	now := time.Now()
	c.meter.Set(0)
	c.state = idle
	c.turn.Signal()
	if !c.leaving {
		c.lasts(now, c.s.o.Idle)
		return
	}
	if tcp, ok := c.nc.(halfCloser); ok {
		tcp.CloseWrite() // and not more: a client that is still sending would not see the answer
	}
	c.nc.SetReadDeadline(now.Add(goodbye))
}

// Failed is the writer's part of socket.Source: the reader ends the connection.
func (c *conn) Failed(error) { c.end() }

// Release is the writer's part of socket.Source.
func (c *conn) Release() {
	c.trim()
	c.mu.Unlock()
}
