package events

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/jsonscan"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// Two routers exchange events over one WebSocket, with edri.v1 at /router/link. Either may dial. Each
// side then sends three frames, and its own view of the link goes through three states:
//
//	the other router's frame                    state after it
//	                                            linkOpening
//	link     its id                             linkJoined
//	demands  the types that it wants            linkJoined  (sent again at each change)
//	markers  the events that it has seen        linkLive
//
// A link has routes, event:req/TYPE → event-conn:@ROUTER, only once it is live. An event that is
// published before that is replayed when the markers arrive, if it is in the ring. That needs a route
// to replay:ring.
//
// link_dial.go dials, link_demands.go and link_replay.go handle the demands and the markers, and
// link_event.go the events.

type linkPhase uint8

const (
	linkOpening linkPhase = iota // the other router has not said who it is
	linkJoined                   // the connection is in Router.conns
	linkLive                     // the other router is sent events
)

// linkPart is the extra state of a connection to another router.
type linkPart struct {
	// Set by joinLink, and not changed afterwards.
	router string // the other router's id

	// Guarded by Router.mu. Only the link's reader writes phase, and so reads it without the lock.
	phase   linkPhase
	demands demands
	offers  []offer                // the offers of that router and of the routers behind it
	paths   map[string][]string    // the path to each such router, starting at the linked one
	markers map[string][][2]uint64 // the events that the router had seen when the link opened
	// mail is the other router's mailboxes.lastSeq when the link opened. It is nil unless that
	// router is a cluster member.
	mail    map[string]uint64
	told    []byte // the last demands frame sent on the link
	read    uint32 // the number of the socket read that was waiting at the last sweep
	dialled bool

	configured *configuredLink // nil unless Dial has made the connection

	// isMember is set if the link leads to another cluster member. It is set before the link is
	// served.
	isMember bool
}

// hasJoined reports whether the other router has said who it is.
func (l *linkPart) hasJoined() bool { return l.phase != linkOpening }

// isLive reports whether the other router's markers have arrived, so that it is sent events.
func (l *linkPart) isLive() bool { return l.phase == linkLive }

func (l *linkPart) join(router string) {
	l.router = router
	l.phase = linkJoined
}

func (l *linkPart) goLive(markers map[string][][2]uint64) {
	l.markers = markers
	l.phase = linkLive
}

const (
	maxLinkTypes = 20_000 // limit on the types that a link may demand, in each direction
	maxOrigins   = 10_000 // limit on the origins whose events are tracked
	linkPrefix   = "@"    // prefix of a link's key; no component's key has it
)

// ServeLink serves a link from another router in a new goroutine, until it disconnects. already
// holds bytes that were read from nc before.
func (r *Router) ServeLink(nc net.Conn, already []byte, account *Account) {
	c := r.newConn(account, nc.RemoteAddr())
	c.link = &linkPart{}
	c.ws = websocket.New(nc, already, false, c.linkOptions())
	if !r.enter(c) {
		c.ws.End(closeGoingAway, "the router is shutting down")
		return
	}
	go func() {
		defer r.exit(c)
		c.serveLink()
	}()
}

func (c *conn) linkOptions() websocket.Options {
	return websocket.Options{
		MaxMessage: 16 << 20,
		PingEvery:  pingEvery,
		Mutex:      &c.mu,
		Line:       &c.out,
		Release:    c.release,
		Memory:     c.router.options.Memory,
	}
}

var errSelf = &websocket.CloseError{Code: websocket.BadPolicy, Text: "a router cannot link to itself"}

// serveLink returns why the connection has ended.
func (c *conn) serveLink() error {
	c.sayLink()
	c.dirty.flush()
	late := time.AfterFunc(helloWait, func() {
		c.router.mu.Lock()
		defer c.router.mu.Unlock()
		if !c.link.hasJoined() {
			c.ws.Abort(errNoHello)
		}
	})
	err := c.readLink()
	late.Stop()
	if c.link.hasJoined() {
		c.unlink(err)
	}
	close(c.left)
	code := 0
	text := ""
	if ce, ok := errors.AsType[*websocket.CloseError](err); ok {
		code = ce.Code
		text = ce.Text
	}
	c.ws.End(code, text)
	return err
}

func (c *conn) sayLink() {
	c.say(&c.dirty, func(b []byte) []byte {
		return append(appendText(append(b, `{"op":"link","protocol":1,"router":`...), c.router.options.ID), '}')
	})
}

// readLink handles the other router's frames until it disconnects.
func (c *conn) readLink() error {
	for {
		m, more, err := c.ws.Next()
		if err != nil {
			return err
		}
		if err := c.parse(m); err != nil {
			c.refuse(&c.dirty, nil, "bad_request", err.Error())
		} else if err := c.handleLink(m.Data); err != nil {
			c.refuse(&c.dirty, c.frame.ref, "bad_request", firstLine(err))
		}
		if !more {
			c.drained()
		}
	}
}

func (c *conn) handleLink(text []byte) (err error) {
	op, _ := jsonscan.Text(c.frame.op)
	if !c.link.hasJoined() && string(op) != "link" && string(op) != "error" {
		return errors.New("the first frame must be link")
	}
	var path []string // nil unless the frame is a handover for this router, or its answer
	if c.link.hasJoined() && c.frame.path != nil {
		if path, err = c.followPath(text); path == nil {
			return err
		}
	}
	switch string(op) {
	case "link":
		return c.joinLink()
	case "demands":
		return c.handleDemands()
	case "markers":
		return c.handleMarkers()
	case "event":
		return c.handleLinkEvent(path)
	case "types":
		return c.handleMemberTypes()
	case "mailbox":
		return c.handleMailbox(text)
	case "taken":
		return c.handleTaken(path)
	case "error":
		c.log.Warn("linked router refused a frame", "code", word(c.frame.code), "message", word(c.frame.message))
		return nil
	}
	c.refuse(&c.dirty, c.frame.ref, "unknown_op", "unknown op")
	return nil
}

// joinLink registers the connection under the other router's id, and sends the demands and markers.
func (c *conn) joinLink() error {
	r := c.router
	id := word(c.frame.router)
	switch {
	case c.link.hasJoined():
		return errors.New("duplicate link frame")
	case id == "" || len(id) > maxNameBytes:
		return errors.New("router: expected an id of 1 to 128 bytes")
	case id == r.options.ID:
		c.ws.Abort(errSelf)
		return nil
	case c.frame.protocol != nil && string(c.frame.protocol) != "1":
		return errors.New("protocol: only version 1 is supported")
	}
	if l := c.link.configured; l != nil {
		r.mu.Lock()
		l.router = id
		r.mu.Unlock()
	}
	if !c.claimAndLock(id, linkPrefix+keyOf(id), "router") {
		c.ws.Abort(&websocket.CloseError{Code: websocket.BadPolicy, Text: "the routers are already linked"})
		return nil
	}
	defer r.mu.Unlock()
	c.link.join(id)
	r.links.Add(1)
	c.log.Info("router link established", "remote", c.remote)
	if r.options.Window < LeastLinkWindow {
		c.log.Warn("the replay window is shorter than a link's reconnect time: events may be lost",
			"window", r.options.Window, "least", LeastLinkWindow)
	}
	r.tellDemands(c, &c.dirty)
	c.tellMarkers()
	return nil
}

// unlink cleans up after a link has ended, and removes its routes at once.
func (c *conn) unlink(why error) {
	r := c.router
	c.mu.Lock()
	c.over = true
	c.mu.Unlock()
	level := slog.LevelWarn
	r.mu.Lock()
	if closed, ok := errors.AsType[*websocket.CloseError](why); ok && closed.Remote {
		r.noteHeard(c, r.now())
		if closed.Code == closeGoingAway {
			level = slog.LevelInfo
		}
	}
	c.unclaim()
	r.links.Add(-1)
	r.updateMemberLinks()
	r.updateTakers(&c.dirty)
	r.mu.Unlock()
	c.dirty.flush()
	c.log.Log(context.Background(), level, "router link lost", "reason", disconnectReason(why))
	r.scheduleDemands()
}

func isLink(h *routetable.Hop) bool {
	return h.Scheme == "event-conn" && strings.HasPrefix(h.Name, linkPrefix)
}
