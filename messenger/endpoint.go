package messenger

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/routetable"
)

// endpoint is a remote peer, identified by scheme, host, port and credentials. It is dialled when a
// queued copy or a subscription needs it, and redialled with back-off while that need lasts. An
// idle connection stays open.
type endpoint struct {
	// Set at construction, never changed.
	m *Messenger
	// hop is taken from the first route that named the endpoint. Its Name is ignored.
	hop  routetable.Hop
	text string      // the URL without name and credentials
	down atomic.Bool // the last dial failed, or the connection broke

	mu      sync.Mutex // shared with the endpoint's connections; guards the fields below
	queues  map[queueKey]*sendQueue
	subs    map[*subLink]struct{}
	c       *conn // nil while disconnected
	lastErr error // the error of the last connection attempt
	running bool  // the run goroutine is active
	closed  bool
}

// queueKey is the target of a sending link. Routes that differ in any part of it get separate links.
type queueKey struct {
	target       string
	noName       bool   // the target is the anonymous terminus
	capabilities string // the route's capabilities; see routetable.Route
	durability   routetable.Durability
}

// wireTarget returns the target for the link's attach frame.
func (k queueKey) wireTarget() *wire.Target {
	t := &wire.Target{Address: k.target, HasAddress: !k.noName, Durable: uint32(k.durability)}
	if k.capabilities != "" {
		for name := range strings.SplitSeq(k.capabilities, ",") {
			t.Capabilities = append(t.Capabilities, wire.Symbol(name))
		}
	}
	return t
}

// maxQueues is the number of send queues at which an endpoint drops its idle ones.
const maxQueues = 1000

// endpoint returns the endpoint of a hop, and creates it if necessary.
func (m *Messenger) endpoint(hop *routetable.Hop) (*endpoint, error) {
	key := fmt.Sprintf("%s|%q|%q|%t%t|%s|%d", hop.Scheme, hop.User, hop.Password, hop.HasUser, hop.HasPass, hop.Host, hop.Port)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return nil, ErrClosed
	}
	ep := m.endpoints[key]
	if ep == nil {
		ep = &endpoint{m: m, hop: *hop, queues: map[queueKey]*sendQueue{}, subs: map[*subLink]struct{}{}}
		ep.text = hop.Scheme + "://" + ep.address()
		m.endpoints[key] = ep
	}
	return ep, nil
}

// known returns the endpoint of a hop, or nil if none exists yet.
func (m *Messenger) known(hop *routetable.Hop) *endpoint {
	key := fmt.Sprintf("%s|%q|%q|%t%t|%s|%d", hop.Scheme, hop.User, hop.Password, hop.HasUser, hop.HasPass, hop.Host, hop.Port)
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.endpoints[key]
}

func (ep *endpoint) address() string {
	return net.JoinHostPort(ep.hop.Host, strconv.Itoa(int(ep.hop.Port)))
}

// sendQueue returns the send queue for a target, and creates it if necessary.
func (ep *endpoint) sendQueue(k queueKey) *sendQueue {
	ep.mu.Lock()
	q := ep.queues[k]
	if q != nil {
		ep.mu.Unlock()
		return q
	}
	if len(ep.queues) >= maxQueues {
		ep.dropIdle()
	}
	q = &sendQueue{m: ep.m, ep: ep, queueKey: k, mu: &ep.mu, c: ep.c, gone: ep.closed}
	ep.queues[k] = q
	ep.unlock()
	return q
}

// dropIdle removes the send queues that have no queued or in-flight copies, and detaches their
// links.
func (ep *endpoint) dropIdle() {
	for k, q := range ep.queues {
		if q.waiting.len() > 0 || q.inFlight > 0 {
			continue
		}
		delete(ep.queues, k)
		q.retired = true
		if l := q.l; l != nil {
			l.Detach(nil)
		}
	}
}

func (ep *endpoint) unlock() {
	if ep.c != nil {
		ep.c.c.Release()
		return
	}
	ep.mu.Unlock()
}

// want starts the goroutine that connects, unless it is running. The caller holds the lock.
func (ep *endpoint) want() {
	if ep.running || ep.closed || !ep.m.start() {
		return
	}
	ep.running = true
	go ep.run()
}

// wanted reports whether a subscription or a queued copy needs a connection.
func (ep *endpoint) wanted() bool {
	if len(ep.subs) > 0 {
		return true
	}
	for _, q := range ep.queues {
		if q.waiting.len() > 0 {
			return true
		}
	}
	return false
}

// run keeps the endpoint connected for as long as a connection is wanted. It is started by want.
func (ep *endpoint) run() {
	defer ep.m.running.Done()
	retry := backoff.Backoff{First: 50 * time.Millisecond, Max: 5 * time.Second}
	for {
		connected, err := ep.connect()
		ep.mu.Lock()
		ep.down.Store(true)
		ep.lastErr = public(err)
		if ep.m.ctx.Err() == nil && err != nil {
			ep.m.log.Warn("hop unreachable", "hop", ep.text, "error", err)
		}
		if isFinal(err) {
			ep.refused(err)
		}
		if ep.m.ctx.Err() != nil || !ep.wanted() {
			ep.running = false
			ep.mu.Unlock()
			return
		}
		ep.mu.Unlock()
		if connected {
			retry.Reset()
		}
		retry.Wait(ep.m.ctx)
	}
}

// isFinal reports whether err needs a change of configuration, so that retrying is useless.
func isFinal(err error) bool {
	return errors.Is(err, ErrInsecurePlain) || errors.Is(err, engine.ErrAuthentication) || errors.Is(err, engine.ErrNoMechanism)
}

// refused fails all queued copies and all subscriptions with err. The caller holds the lock.
func (ep *endpoint) refused(err error) {
	err = public(err)
	for _, q := range ep.queues {
		q.giveUpAll(Outcome{State: Released, Err: err})
	}
	for s := range ep.subs {
		s.fail(err)
	}
}

// connect dials the endpoint and blocks until the connection ends.
func (ep *endpoint) connect() (connected bool, err error) {
	h := &ep.hop
	o := amqp.DialOptions{
		Address: ep.address(),
		User:    h.User, Password: h.Password, PLAIN: h.HasUser && h.HasPass,
		Engine: ep.m.engineConfig(), Lock: &ep.mu, AllowInsecurePlain: ep.m.o.AllowInsecurePlain,
	}
	if !h.HasUser && ep.m.o.User != "" {
		o.User = ep.m.o.User
		o.Password = ep.m.o.Password
		o.PLAIN = true
	}
	o.Engine.Hostname = h.Host
	switch {
	case h.Scheme == "amqps":
		o.TLS = ep.m.tlsConfig(h.Host)
	case o.PLAIN && !ep.m.o.AllowInsecurePlain && !isLoopback(h.Host):
		return false, ErrInsecurePlain
	}
	ctx, cancel := context.WithTimeout(ep.m.ctx, amqp.HandshakeTimeout)
	defer cancel()
	ac, err := amqp.Dial(ctx, o, func(ac *amqp.Conn) amqp.Owner { return &conn{m: ep.m, c: ac, ep: ep} })
	if err != nil {
		return false, err
	}
	select {
	case <-ac.Done():
	case <-ep.m.ctx.Done():
		ac.Close(nil)
		select {
		case <-ac.Done():
		case <-ep.m.abort:
			ac.Abort(ErrClosed)
			<-ac.Done()
		}
	}
	return true, ac.Err()
}

func (m *Messenger) tlsConfig(host string) *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if m.o.TLS != nil {
		c = m.o.TLS.Clone()
	}
	if c.ServerName == "" {
		c.ServerName = host
	}
	return c
}

// isLoopback reports whether host is "localhost" or a loopback IP address. It does no DNS lookup.
func isLoopback(host string) bool {
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// opened starts the send queues and subscriptions on a new connection. The caller holds the lock.
func (ep *endpoint) opened(c *conn) {
	ep.c = c
	ep.lastErr = nil
	ep.down.Store(false)
	for _, q := range ep.queues {
		q.c = c
		q.pump()
	}
	for s := range ep.subs {
		s.attach(c)
	}
}

// lost records that the connection has ended. Its links have already been reported as detached. The
// caller holds the lock.
func (ep *endpoint) lost(c *conn) {
	if ep.c != c {
		return
	}
	ep.c = nil
	ep.down.Store(true)
	for _, q := range ep.queues {
		q.c = nil
	}
}

// end closes the endpoint permanently, and fails all queued copies and all subscriptions.
func (ep *endpoint) end() {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	ep.closed = true
	for _, q := range ep.queues {
		q.end(Outcome{State: Released, Err: ErrClosed})
	}
	for s := range ep.subs {
		s.fail(ErrClosed)
	}
}
