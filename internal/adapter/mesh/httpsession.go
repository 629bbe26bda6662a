package mesh

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/auth"
	"github.com/fingerpost/fingerpost/internal/base/trust"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// httpSession is a component that exists for one HTTP request or JSON-RPC batch. It has an ordinary conn
// and session, but they are not registered: no route leads to them, and their arrival is not published.
type httpSession struct {
	mesh     *Mesh
	conn     *conn
	exchange *exchange
}

// newHTTPSession starts a session, which is anonymous if name is empty. The caller must call end.
func (m *Mesh) newHTTPSession(name string, attested bool, arrival trust.Peer, from string) *httpSession {
	x := &exchange{limit: m.opts.HardQueue}
	c := m.newConn(x, arrival, from)
	c.login = auth.Login{Name: name, Attested: attested}
	if name == "" {
		name = wire.NewAnonymousName()
	}
	s := newSession(m, name)
	s.attach(c, false)
	c.setSession(s)
	return &httpSession{m, c, x}
}

func (v *httpSession) end() { v.conn.session.Load().detach(v.conn) }

// publish sends a publish without QoS.
func (v *httpSession) publish(topic string, data []byte) error {
	if bad := v.mesh.checkTopic(v.conn.session.Load(), topic); bad != "" {
		v.mesh.count.refused.Add(1)
		return errors.New(bad)
	}
	err := v.conn.handlePublish(&wire.Frame{Type: wire.Publish, Name: []byte(topic), Data: data})
	v.conn.flushAll()
	return err
}

func (v *httpSession) request(f *wire.Frame) error {
	err := v.conn.handleRequest(f)
	v.conn.flushAll()
	return err
}

// wait returns when all expected responses have arrived, d has passed, or ctx or the mesh ends.
func (v *httpSession) wait(ctx context.Context, d time.Duration) {
	alarm := time.NewTimer(d)
	defer alarm.Stop()
	select {
	case <-v.exchange.complete():
	case <-alarm.C:
	case <-ctx.Done():
	case <-v.mesh.ctx.Done():
	}
}

// exchange is the transport of an httpSession. It collects the expected responses.
type exchange struct {
	limit int // bounds size

	sync.Mutex // guards the fields below
	answers    map[wire.ID]*answer
	left       int           // counts the missing responses
	size       int           // counts the bytes received
	done       chan struct{} // closed when left reaches 0
}

type answer struct {
	status  wire.Status
	data    []byte
	arrived bool
}

// tooLong replaces a response that exceeds the limit.
var tooLong = wire.AppendText(nil, "the answers are too long")

func (x *exchange) expect(id wire.ID) {
	x.Lock()
	defer x.Unlock()
	if x.answers == nil {
		x.answers = map[wire.ID]*answer{}
	}
	x.answers[id.Bare()] = &answer{}
	x.left++
}

// complete returns a channel that is closed when all responses have arrived.
func (x *exchange) complete() <-chan struct{} {
	x.Lock()
	defer x.Unlock()
	x.done = make(chan struct{})
	if x.left == 0 {
		close(x.done)
	}
	return x.done
}

// answer returns the response to a request, or a timeout error.
func (x *exchange) answer(id wire.ID) answer {
	x.Lock()
	defer x.Unlock()
	if a := x.answers[id.Bare()]; a != nil && a.arrived {
		return *a
	}
	return answer{status: wire.StatusError, data: wire.AppendText(nil, "request timeout")}
}

// append stores a frame if it is an expected response. The caller holds the lock.
func (x *exchange) append(_ bool, message []byte) {
	var f wire.Frame
	if wire.ParseFrame(message, &f) != nil || f.Type != wire.Response {
		return
	}
	a := x.answers[f.ID.Bare()]
	if a == nil || a.arrived {
		return
	}
	*a = answer{f.Status, bytes.Clone(f.Data), true}
	x.size += len(f.Data)
	if x.size > x.limit {
		a.status = wire.StatusError
		a.data = tooLong
	}
	x.left--
	if x.left == 0 && x.done != nil {
		close(x.done)
	}
}

func (x *exchange) Flush()            {}
func (x *exchange) Pending() int      { return 0 }
func (x *exchange) Held() int         { return 0 }
func (x *exchange) Abort(error)       {}
func (x *exchange) close(int, string) {}
func (x *exchange) end()              {}
func (x *exchange) remote() net.Addr  { return &net.TCPAddr{} }
func (x *exchange) next() (data []byte, text, more bool, err error) {
	return nil, false, false, errors.ErrUnsupported
}
