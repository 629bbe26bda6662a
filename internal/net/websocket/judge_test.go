package websocket

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"

	"github.com/fingerpost/fingerpost/internal/net/silence"
)

func TestAFrozenPeerIsMuteAndKeepsItsUsualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := New(near, nil, false, Options{PingEvery: time.Minute, PongWait: 50 * time.Second})
		began := time.Now()
		over := make(chan error)
		go func() { _, err := read(c); over <- err }()
		var isFrozen atomic.Bool
		go func() {
			for _, err := readFrame(far); err == nil; _, err = readFrame(far) {
				if !isFrozen.Load() {
					far.Write(frame(ws.OpPong, true, ""))
				}
			}
		}()
		ticks := time.Tick(silence.Every)
		for time.Since(began) < 30*time.Second {
			if v := c.Judge(<-ticks); v.State != silence.Answering {
				t.Fatalf("a peer that answers pings is judged %+v", v)
			}
		}
		isFrozen.Store(true)
		frozenAt := time.Now()
		for c.Judge(<-ticks).State != silence.Mute && time.Since(frozenAt) < time.Minute {
		}
		if took := time.Since(frozenAt); took < 19*time.Second || took > 23*time.Second {
			t.Errorf("mute after %v", took)
		}
		if err := <-over; err != ErrSilent || time.Since(began) != 170*time.Second {
			t.Errorf("ended with %v after %v, want two periods and PongWait", err, time.Since(began))
		}
		c.End(0, "")
		far.Close()
	})
}
