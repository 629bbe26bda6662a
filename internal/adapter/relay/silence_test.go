package relay

import (
	"bufio"
	"encoding/json"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/net/socket"
	"github.com/fingerpost/fingerpost/routetable"
)

// pipePeer is a peer in memory, which can stop answering.
type pipePeer struct {
	testPeer
	isFrozen atomic.Bool
	diedAt   atomic.Pointer[time.Time]
	pings    atomic.Int32

	mu     sync.Mutex
	events []string // the roles and requests that it got, and "closed"
}

// pipeSocket is the router's end of a pipePeer.
type pipeSocket struct {
	net.Conn
	peer *pipePeer
}

func (s pipeSocket) TCPState() (state socket.TCPState) {
	if at := s.peer.diedAt.Load(); at != nil {
		state.Quiet = time.Since(*at)
		for range state.Quiet / time.Second {
			state.Repeats++
		}
	}
	return state
}

func inBubble(t *testing.T, test func(h *harness)) {
	synctest.Test(t, func(t *testing.T) {
		h := &harness{TB: t, broker: New(admin.New(routetable.New(), admin.Options{}), Options{})}
		h.keys(testKeys)
		defer h.broker.Stop(t.Context())
		test(h)
	})
}

func (h *harness) pipe(topics ...string) *pipePeer {
	near, far := net.Pipe()
	p := &pipePeer{harness: h, nc: far, in: bufio.NewReader(far)}
	h.broker.start(pipeSocket{near, p}, nil, h.broker.keys.Load().find("full"), false)
	go p.read()
	for _, topic := range topics {
		p.send(serveOf(topic))
	}
	synctest.Wait()
	return p
}

func (p *pipePeer) read() {
	for {
		opcode, payload, err := p.frame()
		var ops []struct{ Role, ID string }
		switch {
		case os.IsTimeout(err):
		case err != nil:
			p.note("closed")
			return
		case opcode == 9:
			p.pings.Add(1)
			if !p.isFrozen.Load() {
				p.pong()
			}
		case json.Unmarshal(payload, &ops) == nil:
			p.note(ops[0].Role + ops[0].ID)
		}
	}
}

func (p *pipePeer) pong() { p.nc.Write(maskedFrame(0x8a, "")) }

func (p *pipePeer) note(event string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.events = append(p.events, event)
}

func (p *pipePeer) die() {
	p.isFrozen.Store(true)
	p.diedAt.Store(new(time.Now()))
}

func (p *pipePeer) request(topic, id string) {
	p.send(`[{"op":"head","topic":"` + topic + `","id":"` + id + `","data":1,"done":true}]`)
	synctest.Wait()
}

func (p *pipePeer) wantEvents(want string) {
	p.harness.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if got := strings.Join(p.events, " "); got != want {
		p.harness.Errorf("got %q, want %q", got, want)
	}
}

func (h *harness) wantSilent(servers int) {
	h.Helper()
	if got := h.broker.Problems(); len(got) != servers {
		h.Errorf("the problems are %+v, want %d", got, servers)
	}
}

func TestAMuteServerStandsByUntilItAnswers(t *testing.T) {
	inBubble(t, func(h *harness) {
		first, second, client := h.pipe("t"), h.pipe("t"), h.pipe()
		client.request("t", "1")
		first.isFrozen.Store(true)
		time.Sleep(25 * time.Second)
		client.request("t", "2")
		time.Sleep(25 * time.Second)
		h.wantSilent(1)
		first.pong()
		time.Sleep(time.Second)
		client.request("t", "3")
		h.wantSilent(0)
		first.wantEvents("active 1 standby active 3")
		second.wantEvents("standby active 2 standby")
	})
}

func TestADeadServerIsClosedOnceAllItsTopicsAreTakenOver(t *testing.T) {
	inBubble(t, func(h *harness) {
		first, second, client := h.pipe("t", "u"), h.pipe("t"), h.pipe()
		first.die()
		time.Sleep(10 * time.Second)
		client.request("t", "1")
		client.request("u", "2")
		first.wantEvents("active active standby 2")
		second.wantEvents("standby active 1")
		h.pipe("u")
		time.Sleep(5 * time.Second)
		first.wantEvents("active active standby 2 standby closed")
		h.wantSilent(0)
	})
}

func TestASilentServerKeepsItsRoleIfNoStandbyAnswers(t *testing.T) {
	inBubble(t, func(h *harness) {
		first, second, client := h.pipe("t"), h.pipe("t"), h.pipe()
		first.die()
		second.die()
		time.Sleep(15 * time.Second)
		client.request("t", "1")
		h.wantSilent(2)
		first.wantEvents("active 1")
		second.wantEvents("standby")
	})
}

func TestClientsAndLoneIdleServersAreNotJudged(t *testing.T) {
	inBubble(t, func(h *harness) {
		server, client := h.pipe("t"), h.pipe()
		server.isFrozen.Store(true)
		time.Sleep(25 * time.Second)
		if pings := server.pings.Load() + client.pings.Load(); pings > 0 {
			h.Errorf("got %d pings, want none", pings)
		}
		client.request("t", "1")
		time.Sleep(25 * time.Second)
		h.wantSilent(1)
	})
}

func TestAnUnfinishedRequestStaysWithItsServerThroughASilence(t *testing.T) {
	inBubble(t, func(h *harness) {
		first, second, client := h.pipe("t"), h.pipe("t"), h.pipe()
		client.send(`[{"op":"head","topic":"t","id":"1"}]`)
		first.isFrozen.Store(true)
		time.Sleep(25 * time.Second)
		client.send(`[{"op":"body","topic":"t","id":"1","data":1,"done":true}]`, `[{"op":"head","topic":"t","id":"2"}]`)
		synctest.Wait()
		first.pong()
		time.Sleep(time.Second)
		client.send(`[{"op":"body","topic":"t","id":"2","data":1,"done":true}]`)
		client.request("t", "3")
		first.wantEvents("active 1 standby 1 active 3")
		second.wantEvents("standby active 2 standby 2")
	})
}
