//go:build heavy

package relay

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
)

// flood has a peer ask for answers that it does not read, until it is not read any more. The peer's own error comes at the end.
func (p *testPeer) flood(conn *Conn, ops int) (sent chan error) {
	p.harness.Helper()
	sent = make(chan error, 1)
	list := strings.TrimSuffix(strings.Repeat(`{"op":"unserve","topic":"t","ref":"0123456789"},`, 100), ",")
	frame := masked("[" + list + "]")
	go func() {
		var err error
		for i := 0; i < ops && err == nil; i += 100 {
			_, err = p.nc.Write(frame)
		}
		sent <- err
	}()
	poll.Until(poll.Patience, time.Millisecond, func() bool { return conn.waiting.Load() || conn.gone.Load() })
	return sent
}

// A client that reads nothing of its answers is not read for long, and goes on when it reads.
func TestAClientThatReadsNothing(t *testing.T) {
	h := newHarness(t, Options{})
	c := h.dial("full")
	const n = 200_000
	conn := h.broker.all()[0]
	sent := c.flood(conn, n)
	conn.mu.Lock()
	if own := conn.sendQueue.own(); own < maxOwnBytes || own > maxOwnBytes+100<<10 {
		t.Errorf("%d bytes of answers wait", own)
	}
	conn.mu.Unlock()
	got := 0
	for got < n {
		got += bytes.Count(c.next(), []byte(`"unserve:ok"`))
	}
	if err := <-sent; err != nil {
		t.Error(err)
	}
}

// A server that is not read, because it reads nothing of its answers, frees its topics when it goes, and when it takes nothing for too long.
func TestAPeerThatIsNotReadFreesItsTopics(t *testing.T) {
	for name, of := range map[string]struct {
		ping time.Duration
		end  func(*testPeer)
	}{
		"it goes":          {0, func(p *testPeer) { p.nc.Close() }},
		"it takes nothing": {500 * time.Millisecond, func(*testPeer) {}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, Options{PingEvery: of.ping})
			a := h.dial("full")
			a.send(serveOf("kept"))
			a.expect(servedAs("kept", "active"))
			conn := h.broker.all()[0]
			sent := a.flood(conn, 1_000_000)
			of.end(a)
			poll.Until(poll.Patience, time.Millisecond, func() bool { return h.table.Snapshot().Len() == 0 })
			if n := h.table.Snapshot().Len(); n > 0 {
				t.Errorf("%d rows are left", n)
			}
			a.nc.Close()
			<-sent
		})
	}
}
