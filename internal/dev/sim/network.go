package sim

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// socketBuffer is how many bytes a socket holds for its reader.
const socketBuffer = 128 << 10

// network carries all connections in memory. Only those between nodes may have a delay. Nodes use its sockets
// as net.Conn, and block. Scripted peers poll theirs from the world's goroutine.
type network struct {
	activity chan struct{} // signals that a scripted peer may have something to do
	now      func() time.Duration
	log      func(format string, args ...any)

	mu        sync.Mutex // guards what follows, and all sockets and listeners
	listeners map[string]*listener
	dialled   []*socket // the dialling end of each open connection
	silent    map[*silence]bool
	barriers  []*barrier
	abandoned []linkBreak // see socket.SetLinger
	// breaks of the connections that nodes have dialled, keyed by the dialling end
	breaks     map[*socket]linkBreak
	cuts       []linkBreak              // the moments at which a cut has ended such a connection
	nodes      map[string]time.Duration // the delay of each node; connections between two nodes get wiretaps
	bounces    []span                   // the transfers between nodes that were refused as echoes
	handshakes []linkBreak              // when connections between nodes were being opened
	crossings  map[string][]*crossing   // keyed by message id
}

func newNetwork(now func() time.Duration, log func(string, ...any)) *network {
	return &network{
		activity: make(chan struct{}, 1), now: now, log: log, listeners: map[string]*listener{}, silent: map[*silence]bool{},
		breaks: map[*socket]linkBreak{}, nodes: map[string]time.Duration{}, crossings: map[string][]*crossing{},
	}
}

// between selects the connections of a with b, or all connections of a if b is empty.
type between struct{ first, second string }

func (x between) covers(p, q string) bool {
	return (x.first == p && (x.second == "" || x.second == q)) || (x.first == q && (x.second == "" || x.second == p))
}

// affects is like covers, for a connection that one actor dials to another. If the selection is
// one-way, a is the dialler, and may be empty.
func (x between) affects(from, to string, isOneWay bool) bool {
	if isOneWay {
		return (x.first == "" || x.first == from) && (x.second == "" || x.second == to)
	}
	return x.covers(from, to)
}

// barrier blocks the dials of one node to another, or the dials of all nodes if from is empty.
type barrier struct {
	from, to string
	hangsUp  bool // accept and hang up instead of refusing
}

// socket is one end of a connection.
type socket struct {
	net      *network
	owner    string
	other    *socket
	changed  *sync.Cond // shared by both ends, like fuse
	fuse     *int       // the bytes that the connection still carries; negative for no limit
	toHop    bool       // a node has dialled the connection
	isNear   bool       // this end has dialled
	tap      *wiretap   // reads what this end writes, or is nil
	unread   *bytes.Buffer
	underway int // how many bytes at the end of unread have not arrived yet
	closed   bool
	deadline [2]time.Time // the read deadline and the write deadline
}

func (n *network) dial(from, to string, toHop bool) (*socket, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[to]
	barred := slices.IndexFunc(n.barriers, func(b *barrier) bool { return toHop && between{b.from, b.to}.affects(from, to, true) })
	if (barred < 0 && l == nil) || (barred >= 0 && !n.barriers[barred].hangsUp) {
		return nil, syscall.ECONNREFUSED
	}
	near := &socket{net: n, owner: from, changed: sync.NewCond(&n.mu), fuse: new(-1), toHop: toHop, unread: new(bytes.Buffer)}
	far := *near
	near.other = &far
	far.other = near
	far.owner = to
	far.unread = new(bytes.Buffer)
	near.isNear = true
	if barred >= 0 {
		far.closed = true
		return near, nil
	}
	_, isFromNode := n.nodes[from]
	if _, isToNode := n.nodes[to]; isFromNode && isToNode {
		n.handshakes = append(n.handshakes, linkBreak{between{from, to}, span{n.now(), n.now() + 4*max(n.nodes[from], n.nodes[to])}})
		near.tap, far.tap = n.newWiretaps(from, to)
	}
	n.dialled = append(n.dialled, near)
	l.backlog = append(l.backlog, &far)
	l.changed.Signal()
	near.notify()
	return near, nil
}

func (n *network) eachConnection(do func(*socket)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dialled = slices.DeleteFunc(n.dialled, func(s *socket) bool { return s.closed && s.other.closed })
	for _, s := range n.dialled {
		do(s)
		s.notify()
	}
}

func (n *network) cut(x between, afterBytes int) {
	n.eachConnection(func(s *socket) {
		if x.covers(s.owner, s.other.owner) && *s.fuse != 0 {
			*s.fuse = afterBytes
		}
	})
}

// disarm calls off the cuts that have not happened yet.
func (n *network) disarm() {
	n.eachConnection(func(s *socket) {
		if *s.fuse > 0 {
			*s.fuse = -1
		}
	})
}

func (n *network) setSilent(x *silence, on bool) {
	n.mu.Lock()
	n.silent[x] = on
	if !on {
		x.to = n.now()
	}
	n.mu.Unlock()
	n.eachConnection(func(*socket) {})
}

func (n *network) setBarrier(b *barrier, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.barriers = slices.DeleteFunc(n.barriers, func(x *barrier) bool { return x == b })
	if on {
		n.barriers = append(n.barriers, b)
	}
}

// closings returns when connections that nodes had dialled were closed.
func (n *network) closings() []linkBreak {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.breaks))
}

// setNode registers a node, so that its connections with other nodes are tapped and delayed.
func (n *network) setNode(name string, delay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nodes[name] = delay
}

// firstContacts returns when nodes were opening connections to each other, and when they refused echoes.
func (n *network) firstContacts() (handshakes []linkBreak, bounces []span) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.handshakes), slices.Clone(n.bounces)
}

// crossingsOf returns the transfers of a message between nodes.
func (n *network) crossingsOf(m *message) (all []crossing) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.crossings[m.id] {
		all = append(all, *c)
	}
	return all
}

func (s *socket) isSilent() bool {
	s = s.diallingEnd()
	return s.net.isSilent(s.owner, s.other.owner)
}

// isSilent reports whether the connections that one actor dials to another are silenced. The caller
// holds the lock.
func (n *network) isSilent(from, to string) bool {
	for x, on := range n.silent {
		if on && x.affects(from, to, x.isOneWay) {
			return true
		}
	}
	return false
}

func (s *socket) notify() {
	s.changed.Broadcast()
	s.net.wake()
}

func (n *network) wake() {
	select {
	case n.activity <- struct{}{}:
	default:
	}
}

// read and write move what they can without waiting. The caller holds the lock.
func (s *socket) read(p []byte) (int, error) {
	switch {
	case s.closed:
		return 0, net.ErrClosed
	case s.isSilent():
	case s.unread.Len() > s.underway:
		s.notify()
		return s.unread.Read(p[:min(len(p), s.unread.Len()-s.underway)])
	case s.underway > 0:
	case *s.fuse == 0:
		return 0, syscall.ECONNRESET
	case s.other.closed:
		return 0, io.EOF
	}
	return 0, nil
}

func (s *socket) write(p []byte) (int, error) {
	if s.closed || ((*s.fuse == 0 || s.other.closed) && !s.isSilent() && s.underway == 0) {
		return 0, syscall.EPIPE
	}
	n := min(len(p), socketBuffer-s.other.unread.Len())
	if *s.fuse >= 0 {
		n = min(n, *s.fuse)
		*s.fuse -= n
	}
	if n > 0 {
		s.other.unread.Write(p[:n])
		s.other.holdBack(n)
		s.notify()
	}
	if s.tap != nil {
		s.tap.read(p[:n])
	}
	return n, nil
}

// holdBack keeps the latest n bytes from the reader for the connection's delay. The caller holds the lock.
func (s *socket) holdBack(n int) {
	delay := max(s.net.nodes[s.owner], s.net.nodes[s.other.owner])
	if s.tap == nil || delay == 0 {
		return
	}
	s.underway += n
	time.AfterFunc(delay, func() {
		s.net.mu.Lock()
		defer s.net.mu.Unlock()
		s.underway -= n
		s.changed.Broadcast()
	})
}

// poll calls read or write once.
func (s *socket) poll(move func([]byte) (int, error), p []byte) (int, error) {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	return move(p)
}

// await calls read or write until it moves a byte or fails.
func (s *socket) await(move func([]byte) (int, error), p []byte, deadline *time.Time) (int, error) {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	for deadline.IsZero() || time.Now().Before(*deadline) {
		if n, err := move(p); n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
		s.changed.Wait()
	}
	return 0, os.ErrDeadlineExceeded
}

func (s *socket) Read(p []byte) (int, error) { return s.await(s.read, p, &s.deadline[0]) }

func (s *socket) Write(p []byte) (written int, err error) {
	for n := 0; written < len(p) && err == nil; written += n {
		n, err = s.await(s.write, p[written:], &s.deadline[1])
	}
	return written, err
}

func (s *socket) Close() error {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	if s.toHop && !s.closed {
		s.noteBreak()
	}
	s.closed = true
	s.notify()
	return nil
}

// noteBreak records that one end of a connection is closed. The caller holds the lock.
func (s *socket) noteBreak() {
	near := s.diallingEnd()
	now := s.net.now()
	b, isKnown := s.net.breaks[near]
	if !isKnown {
		b = linkBreak{between{near.owner, near.other.owner}, span{now, now}}
		if *s.fuse == 0 {
			s.net.cuts = append(s.net.cuts, b)
		}
	}
	b.to = now
	s.net.breaks[near] = b
}

func (s *socket) setDeadlines(deadlines []time.Time, t time.Time) error {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	for i := range deadlines {
		deadlines[i] = t
	}
	if !t.IsZero() {
		time.AfterFunc(time.Until(t), func() {
			s.net.mu.Lock()
			defer s.net.mu.Unlock()
			s.changed.Broadcast()
		})
	}
	return nil
}

func (s *socket) SetDeadline(t time.Time) error      { return s.setDeadlines(s.deadline[:], t) }
func (s *socket) SetReadDeadline(t time.Time) error  { return s.setDeadlines(s.deadline[:1], t) }
func (s *socket) SetWriteDeadline(t time.Time) error { return s.setDeadlines(s.deadline[1:], t) }
func (s *socket) LocalAddr() net.Addr                { return loopback() }
func (s *socket) RemoteAddr() net.Addr               { return loopback() }

func loopback() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 5672} }

type listener struct {
	net     *network
	owner   string
	changed *sync.Cond
	backlog []*socket
}

func (n *network) listen(owner string) *listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[owner] = &listener{net: n, owner: owner, changed: sync.NewCond(&n.mu)}
	return n.listeners[owner]
}

// takeBacklog is Accept for a scripted peer.
func (l *listener) takeBacklog() (sockets []*socket) {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	sockets = l.backlog
	l.backlog = nil
	return sockets
}

func (l *listener) Accept() (net.Conn, error) {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	for ; l.net.listeners[l.owner] == l; l.changed.Wait() {
		if len(l.backlog) > 0 {
			s := l.backlog[0]
			l.backlog = l.backlog[1:]
			return s, nil
		}
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	l.net.mu.Lock()
	if l.net.listeners[l.owner] == l {
		delete(l.net.listeners, l.owner)
	}
	l.changed.Broadcast()
	l.net.mu.Unlock()
	for _, s := range l.takeBacklog() {
		s.Close()
	}
	return nil
}

func (l *listener) Addr() net.Addr { return loopback() }

// host is the network as one run of a node sees it. It implements dataplane.Network.
type host struct {
	*listener
	power    context.Context // ends when the node is killed
	isMember bool
}

func (h host) Listen(string) (net.Listener, error) { return h.listener, nil }

func (h host) Dial(ctx context.Context, address string) (net.Conn, error) {
	name, _, _ := net.SplitHostPort(address)
	for h.isCutOff(name) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Second): // TCP repeats its SYN.
		}
	}
	if h.power.Err() != nil {
		return nil, syscall.ENETDOWN
	}
	s, err := h.net.dial(h.owner, name, true)
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (h host) isCutOff(from string) bool {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.isMember { // A refusal would tell a member that the other is gone.
		return h.net.isSilent(h.owner, from)
	}
	_, dead := h.net.silentFor(h.owner, from)
	return dead > 0
}
