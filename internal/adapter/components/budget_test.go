package components

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

func TestAtTheBoundLargeEventsFailAndSmallOnesPass(t *testing.T) {
	t.Parallel()
	x := startBroker(t, Options{})
	f, large := x.connect(frontend), strings.Repeat("x", 600<<10)
	f.handler = func(r *received) {
		if string(r.Content) == "more" {
			r.Content = []byte(large)
		}
		f.respond(r, 200, string(r.Content), nil)
	}
	budget := x.node.Budget()
	budget.Account("other").Add(budget.Limit())
	for body, want := range map[string]int{"small": 200, "more": 502, large: 502} {
		if code, text, _ := x.do("POST", "/prod/hello", body); code != want {
			t.Errorf("a request of %d bytes: %d %.100s", len(body), code, text)
		}
	}
	budget.Account("other").Add(-budget.Limit() / 2)
	if code, text, _ := x.do("POST", "/prod/hello", large); code != 200 || text != large {
		t.Errorf("in a budget that is only tight: %d, %d bytes", code, len(text))
	}
	x.until("nothing is counted", func() bool { return x.broker.memory.Used() == 0 })
}

func TestExpiredEventsLeaveAQueueThatIsNotRead(t *testing.T) {
	t.Parallel()
	x := startBroker(t, Options{})
	s, now := newStream(x.broker), time.Now()
	defer s.closeMeter()
	for _, ttl := range []time.Duration{time.Second, time.Hour, time.Second} {
		e := &proto.Event{TTL: int64(ttl), Content: make([]byte, 1<<20)}
		x.must(s.put(outgoing{msg: proto.AppendMatched(nil, e, 0, nil, proto.D4), at: now}))
	}
	if s.expire(now.Add(time.Minute)); s.Busy() != 1 || x.broker.memory.Used() != 1<<20 {
		t.Errorf("%d events wait, and %d bytes are counted", s.Busy(), x.broker.memory.Used())
	}
}

// grpc-go holds the event that it was sending when a stream ended until the peer reads it.
func TestTheLastEventOfAnEndedStreamIsCountedUntilItIsFreed(t *testing.T) {
	t.Parallel()
	const size, ttl = 1 << 20, 50 * time.Millisecond
	// The peer never opens its window, so it gets only the beginning of the event.
	stall := func(t *testing.T, ttl time.Duration) (*testBroker, *frameClient) {
		x := startBroker(t, Options{TTL: ttl})
		c := x.dialFrames()
		c.subscribe()
		c.register(false)
		nextFrame[*http2.DataFrame](c)
		e := &proto.Event{TTL: int64(time.Hour), Content: make([]byte, size)}
		x.broker.streams.mu.Lock()
		all := slices.Collect(maps.Values(x.broker.streams.all))
		x.broker.streams.mu.Unlock()
		x.must(all[0].put(outgoing{msg: proto.AppendMatched(nil, e, 0, nil, proto.D4), at: time.Now()}))
		nextFrame[*http2.DataFrame](c)
		return x, c
	}
	lingers := func(x *testBroker) {
		x.until("the event is counted by its exact size", func() bool { return x.broker.memory.Used() > size })
	}
	t.Run("the peer reads late", func(t *testing.T) {
		x, c := stall(t, time.Minute)
		x.must(c.WriteData(1, true, nil))
		lingers(x)
		x.must(c.WriteWindowUpdate(0, 2*size))
		x.must(c.WriteWindowUpdate(1, 2*size))
		nextFrame[*http2.HeadersFrame](c)
		x.until("nothing is counted", func() bool { return x.broker.memory.Used() == 0 })
	})
	t.Run("the connection is closed after its last stream", func(t *testing.T) {
		x, c := stall(t, ttl)
		c.stream = 3
		c.subscribe()
		c.register(false) // this stream replaces the first
		lingers(x)
		time.Sleep(3 * ttl)
		x.must(c.WritePing(false, [8]byte{}))
		nextFrame[*http2.PingFrame](c)
		x.must(c.WriteData(3, true, nil))
		var err error
		for err == nil {
			_, err = c.ReadFrame()
		}
		if err != io.EOF {
			t.Errorf("the connection is not closed: %v", err)
		}
		x.until("nothing is counted", func() bool { return x.broker.memory.Used() == 0 })
	})
}
