package relay

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
	"time"
)

// newDelaying returns a server of the topic t and a client, on a relay that delays answers until
// something else is written.
func newDelaying(t *testing.T) (h *harness, s, c *testPeer) {
	t.Helper()
	h = newHarness(t, Options{delay: time.Hour})
	s, c = h.dial("full"), h.dial("full")
	s.send(serveOf("t"))
	s.expect(servedAs("t", "active"))
	return h, s, c
}

func TestAnswersToTheLastOpGoWithWhatComesNext(t *testing.T) {
	h, s, c := newDelaying(t)
	answered := func() { // an op is written before it is answered: a quick peer may come in between
		h.eventually("the answers are in their lines", func() bool {
			return !slices.ContainsFunc(h.b.all(), func(c *Conn) bool { return c.pending.Load() > 0 })
		})
	}
	for range 2 {
		c.send(`[{"op":"head","topic":"t","id":"1","ref":"h"},{"op":"body","topic":"t","id":"1","done":true,"ref":"b"}]`)
		head := s.next()
		if bytes.Contains(head, []byte(`"body:ok"`)) { // of the round before
			head = s.next()
		}
		s.expect(`[{"op":"body","topic":"t","id":"1","from":"$","done":true}]`)
		answered()
		_, from, _ := strings.Cut(string(head), `"from":"`)
		s.send(`[{"op":"body","topic":"t","id":"1","to":"` + from[:addressLength] + `","data":1,"done":true,"ref":"r"}]`)
		c.expect(`[{"op":"head:ok","topic":"t","id":"1","ref":"h"},{"op":"body:ok","topic":"t","id":"1","ref":"b"}]`,
			`[{"op":"body","topic":"t","id":"1","data":1,"done":true}]`)
		answered()
	}
	s.send(`[{"op":"unserve","topic":"t","ref":"u"}]`)
	s.expect(`[{"op":"body:ok","topic":"t","id":"1","ref":"r"}]`, `[{"op":"unserve:ok","topic":"t","ref":"u"}]`)
}

// Only the answer to a last op is delayed.
func TestAnswersThatAWindowWaitsForGoAtOnce(t *testing.T) {
	for _, what := range []string{
		`"op":"head","topic":"t","id":"1"`,
		`"op":"body","topic":"t","id":"1","data":1`,
		`"op":"body","topic":"t","id":"1","done":false`,
	} {
		_, s, c := newDelaying(t)
		c.send(`[{` + what + `}]`)
		s.next()
		if got := c.next(); !bytes.Contains(got, []byte(`:ok"`)) {
			t.Errorf("%s: got %s", what, got)
		}
	}
}

func TestAnswersThatRestComeBeforeTheEnd(t *testing.T) {
	for _, test := range []struct {
		name string
		end  func(h *harness, s, c *testPeer)
		code int
	}{
		{"an operator closes it", func(h *harness, _, _ *testPeer) {
			for _, c := range h.b.Connections() {
				h.b.CloseConnection(c.Name)
			}
		}, 1001},
		{"the router stops", func(h *harness, _, _ *testPeer) {
			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			h.b.Stop(ctx)
		}, 1001},
		{"the client closes it", func(_ *harness, _, c *testPeer) { c.nc.Write(maskedFrame(0x88, "\x03\xe8")) }, 1000},
		{"the client breaks the rules", func(_ *harness, _, c *testPeer) { c.nc.Write(maskedFrame(0x8f, "")) }, 1002},
		{"the client says no more", func(_ *harness, _, c *testPeer) { c.nc.(interface{ CloseWrite() error }).CloseWrite() }, 0},
	} {
		h, s, c := newDelaying(t)
		c.send(`[{"op":"head","topic":"t","id":"1","done":true,"ref":"h"}]`)
		s.next()
		h.eventually("the answer rests", func() bool {
			h.b.delayed.mu.Lock()
			defer h.b.delayed.mu.Unlock()
			return len(h.b.delayed.list) > 0
		})
		test.end(h, s, c)
		c.expect(`[{"op":"head:ok","topic":"t","id":"1","ref":"h"}]`)
		if test.code == 0 {
			continue
		}
		if code := c.closed(); code != test.code {
			t.Errorf("%s: closed with %d, want %d", test.name, code, test.code)
		}
	}
}

// A client that waits for each answer before it sends more has few of them delayed.
func TestAnswersThatRestForNothingAreFewerAndFewer(t *testing.T) {
	h := newHarness(t, Options{})
	s := h.dial("full")
	s.send(serveOf("t"))
	s.expect(servedAs("t", "active"))
	c := h.dial("full")
	for range 100 {
		c.send(`[{"op":"head","topic":"t","id":"1","done":true,"ref":"h"}]`)
		s.next()
		c.expect(`[{"op":"head:ok","topic":"t","id":"1","ref":"h"}]`)
	}
	conn := h.b.all()[1]
	conn.mu.Lock()
	got := conn.delay.backoff
	conn.mu.Unlock()
	if got != 63 { // The 1st, 3rd, 7th, 15th, 31st and 63rd were delayed.
		t.Errorf("an answer of %d rests next, want 63", got+1)
	}
}
