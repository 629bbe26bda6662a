//go:build heavy

package cluster

import (
	"bytes"
	"io"
	"net"
	"sync"
	"testing"
)

// proxy passes connections on to a server, and can repeat a request or hold the server's answers back.
type proxy struct {
	address string

	mu       sync.Mutex
	trigger  []byte
	resumed  chan struct{} // not nil while answers are held
	toRepeat []byte
	repeated chan struct{}
}

func newProxy(t *testing.T, server string) *proxy {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	p := &proxy{address: l.Addr().String()}
	t.Cleanup(func() { l.Close(); p.resume() })
	pass := func(to, from net.Conn, see writerFunc) {
		io.Copy(io.MultiWriter(see, to), from)
		to.Close()
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			upstream, err := net.Dial("tcp", server)
			if err != nil {
				client.Close()
				continue
			}
			go pass(upstream, client, func(request []byte) { p.seeRequest(request); p.repeat(upstream, request) })
			go pass(client, upstream, p.seeAnswer)
		}
	}()
	return p
}

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) { f(b); return len(b), nil }

// cutAnswersAfter holds all answers from when a client sends the text.
func (p *proxy) cutAnswersAfter(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trigger = []byte(text)
}

func (p *proxy) seeRequest(b []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.trigger != nil && bytes.Contains(b, p.trigger) {
		p.trigger, p.resumed = nil, make(chan struct{})
	}
}

// repeatRequestWith sends the next request that has the text twice. The client gets only the second answer.
func (p *proxy) repeatRequestWith(text string) (done <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.toRepeat, p.repeated = []byte(text), make(chan struct{})
	return p.repeated
}

func (p *proxy) repeat(server io.Writer, request []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.toRepeat != nil && bytes.Contains(request, p.toRepeat) {
		server.Write(bytes.ReplaceAll(request, []byte("_INBOX."), []byte("_NOBODY.")))
		p.toRepeat = nil
		close(p.repeated)
	}
}

func (p *proxy) seeAnswer([]byte) {
	p.mu.Lock()
	resumed := p.resumed
	p.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
}

func (p *proxy) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resumed != nil {
		close(p.resumed)
		p.resumed = nil
	}
}
