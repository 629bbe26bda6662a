package mesh

import (
	"crypto/rand"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/internal/trust"
)

const (
	normalClosure = websocket.Normal
	goingAway     = websocket.GoingAway
	badProtocol   = websocket.BadProtocol
)

// link is one connection. Its reader does everything that comes by it.
type link struct {
	// Set at construction, never changed.
	m       *Mesh
	t       transport
	arrival trust.Peer
	dialled *peer // we opened it
	from    string

	twin    atomic.Pointer[twin]
	json    atomic.Bool // the last message that came was JSON
	numbers atomic.Bool // its ids are numbers
	longIDs atomic.Bool // its ids have 16 bytes
	noFlags atomic.Bool // it passes over publishes with QoS or a slot, and acknowledges none

	unasked unasked // has its own lock

	// Owned by the reader.
	taken  Frame // the message that is handled
	login  login
	in     *forwarder.Inlet
	source source // of in
	copies *forwarder.Inlet
	copyOf source // of copies
	burst  burst
	ending bool // what is left is not read
	alarm  *time.Timer
	greet  *time.Timer // sends the challenge to a peer that does not ask for it

	mu      sync.Mutex // guards what follows
	reading bool       // the reader is at it, and flushes what is dirty
	dirty   []*twin
}

// source is where a message of an inlet came from, as our outlets see it.
type source struct {
	link *link // whose reader sends it
	twin *twin // who said it

	taken bool // a peer took the request that was sent last
}

// serve reads a connection until it ends.
func (m *Mesh) serve(t transport, dialled *peer) error {
	l := &link{m: m, t: t, dialled: dialled, from: t.remote().String(), arrival: arrivalOf(t)}
	l.source.link, l.copyOf.link = l, l
	l.in, l.copies = m.inlet(&l.source, false), m.inlet(&l.copyOf, true)
	if !m.join(l) {
		t.close(goingAway, "the router takes no more connections")
		t.end()
		return errClosed
	}
	defer m.leave(l)
	switch {
	case dialled != nil:
		if err := dialled.begin(l); err != nil {
			return err
		}
	case m.o.Authenticated:
		l.demand()
	}
	l.assumeReactive()
	defer l.endUnasked()
	err := l.read()
	l.cancelGreeting()
	if l.alarm != nil {
		l.alarm.Stop()
	}
	return err
}

// inlet makes a way into the node: of what peers publish, or of what the router has to say of them (asides), which nobody may want to hear.
func (m *Mesh) inlet(s *source, asides bool) *forwarder.Inlet {
	return m.node.NewInlet(forwarder.InletOptions{Account: m.account, Source: s, Asides: asides, Own: "peer", MaxMessage: m.o.MaxMessage + 16<<10})
}

// join takes a connection in, with a twin that has no name yet; false where the router ends.
func (m *Mesh) join(l *link) bool {
	t := newTwin(m, newName())
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopping || len(m.links) >= m.o.Connections {
		return false
	}
	m.links[l] = struct{}{}
	m.twins[t.name] = t
	t.attach(l, false, false)
	l.use(t)
	return true
}

// use makes a twin the one that the connection speaks for.
func (l *link) use(t *twin) {
	l.twin.Store(t)
	l.source.twin = t
}

// leave forgets a connection that has ended. An anonymous twin leaves nothing; a named one keeps its rows.
func (m *Mesh) leave(l *link) {
	t := l.twin.Load()
	if t.detach(l) {
		if !t.named {
			m.mu.Lock()
			delete(m.twins, t.name)
			m.mu.Unlock()
		}
		m.left(t, l)
	}
	if l.dialled == nil {
		m.roster.release(t.name)
	}
	l.t.end()
	m.mu.Lock()
	delete(m.links, l)
	m.mu.Unlock()
}

// read handles what comes, and flushes when there is no more.
func (l *link) read() error {
	for {
		data, text, more, err := l.t.next()
		if err != nil {
			l.flushAll() // what came before a bad frame in one read
			return err
		}
		l.setReading()
		if err := l.take(data, text); err != nil {
			l.flushAll()
			if err == errDoor {
				return err
			}
			l.fail(err)
			return err
		}
		if !more || l.burst.size() > maxBurst {
			l.flushAll()
			l.taken = Frame{} // it refers to the read buffer
		}
		if l.ending {
			l.flushAll()
			l.t.close(normalClosure, "")
			return errClosed
		}
	}
}

// take reads a message and does what it says. An error ends the connection.
func (l *link) take(data []byte, text bool) error {
	if len(data) == 1+doorKeySize && data[0] == doorByte && l.isDoor(data[1:]) {
		return errDoor
	}
	f := &l.taken
	var err error
	if l.json.Load() != text {
		l.json.Store(text)
	}
	if text {
		*f = Frame{}
		if err = ParseJSON(data, f); err == nil && f.HasID && f.ID.kind == idNumber {
			l.numbers.Store(true)
		}
	} else {
		err = ParseFrame(data, f)
	}
	if err != nil {
		l.m.count.badFrames.Add(1)
		return err
	}
	if f.Type == Identity || f.ID.n == maxID {
		l.cancelGreeting()
	}
	return l.handle(f)
}

// fail tells a peer over WebSocket that it has done wrong.
func (l *link) fail(err error) {
	var fe *FrameError
	if errors.As(err, &fe) {
		l.t.close(badProtocol, fe.Error())
		return
	}
	l.t.close(normalClosure, "")
}

// write puts a frame on the wire; text is the same as CBOR. Called under the transport's lock.
func (l *link) write(f *Frame, text []byte) {
	if !l.json.Load() {
		l.t.append(false, text)
		return
	}
	if b, err := AppendJSON(nil, f, l.numbers.Load()); err == nil {
		l.t.append(true, b)
	}
}

// errClogged ends a connection whose peer sends and does not read.
var errClogged = errors.New("the peer does not read what it is sent")

func (l *link) flush() {
	l.t.Lock()
	l.t.Flush()
	l.t.Unlock()
}

func (l *link) setReading() {
	if l.reading { // the reader alone writes it
		return
	}
	l.mu.Lock()
	l.reading = true
	l.mu.Unlock()
}

// later notes a twin to be flushed when the reader has no more; false where the reader is not at it.
func (l *link) later(t *twin) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.reading {
		return false
	}
	if n := len(l.dirty); n == 0 || !slices.Contains(l.dirty[max(n-manyDirty, 0):], t) {
		l.dirty = append(l.dirty, t)
	}
	return true
}

// manyDirty bounds how far back a twin is looked for: to flush one twice does no harm.
const manyDirty = 32

// flushAll hands the node what was sent in, and writes what became of it.
func (l *link) flushAll() {
	l.flushNode()
	l.mu.Lock()
	l.reading = false
	dirty := l.dirty
	l.dirty = nil
	l.mu.Unlock()
	for _, t := range dirty {
		t.flush(nil)
	}
	clear(dirty)
	l.mu.Lock()
	if l.dirty == nil {
		l.dirty = dirty[:0]
	}
	l.mu.Unlock()
}

// demand gives the peer a while to prove a name. Rembus.jl waits to be greeted with the challenge,
// while rembus.js crashes on the greeting's id of 8 bytes. So the greeting is sent after a wait,
// and only if the peer has sent neither an identity nor an id of 16 bytes.
func (l *link) demand() {
	l.login.demand(nonce())
	challenge := appendBytes(nil, l.login.challenge)
	l.greet = time.AfterFunc(l.m.o.GreetingWait, func() { l.respond(connectionID, StatusChallenge, challenge) })
	l.alarm = time.AfterFunc(l.m.o.ChallengeTimeout, func() { l.t.Abort(errChallenge) })
}

func (l *link) cancelGreeting() {
	if l.greet != nil {
		l.greet.Stop()
	}
}

var errChallenge = errors.New("the peer has not answered the challenge in time")

// connectionID is that of a challenge that nobody asked for (rembus.md, 2).
var connectionID, _ = MakeID([]byte{0xef, 0xbe, 0xad, 0xde, 0x78, 0x56, 0x34, 0x12})

// nonce is a challenge: four random bytes, as Rembus has it.
func nonce() []byte {
	b := make([]byte, 4)
	rand.Read(b)
	return b
}

// reply sends the peer a frame, written with the next flush. It is for this connection, never for one that has replaced it.
func (l *link) reply(f *Frame) {
	t := l.twin.Load()
	t.mu.Lock()
	if t.link == l {
		t.sendLocked(f)
	}
	t.mu.Unlock()
	t.flush(l)
}

// isReplaced tells whether another connection has taken the name. This one is closed then, but is still read for a while.
func (l *link) isReplaced() bool { return l.m.o.Overwrite && l.twin.Load().current() != l }

// respond answers a message.
func (l *link) respond(id ID, status Status, data []byte) {
	l.reply(&Frame{Type: Response, ID: id, Status: status, Data: data})
}

// refuse answers with a status and words.
func (l *link) refuse(id ID, status Status, words string) {
	l.m.count.refused.Add(1)
	l.respond(id, status, appendText(nil, words))
}

// isGone tells whether an error says no more than that the peer went.
func isGone(err error) bool {
	var ce *websocket.CloseError
	return err == nil || errors.Is(err, io.EOF) || errors.Is(err, errClosed) || errors.As(err, &ce) && ce.Remote
}
