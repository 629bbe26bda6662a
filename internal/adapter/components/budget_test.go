package components

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/components/proto"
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
	x.until("nothing is counted", func() bool { return x.b.memory.Used() == 0 })
}

func TestExpiredEventsLeaveAQueueThatIsNotRead(t *testing.T) {
	t.Parallel()
	x := startBroker(t, Options{})
	s, now := newStream(x.b), time.Now()
	defer s.closeMeter()
	for _, ttl := range []time.Duration{time.Second, time.Hour, time.Second} {
		e := &proto.Event{TTL: int64(ttl), Content: make([]byte, 1<<20)}
		x.must(s.put(outgoing{msg: proto.AppendMatched(nil, e, 0, nil, proto.D4), at: now}))
	}
	if s.expire(now.Add(time.Minute)); s.Busy() != 1 || x.b.memory.Used() != 1<<20 {
		t.Errorf("%d events wait, and %d bytes are counted", s.Busy(), x.b.memory.Used())
	}
}
