package relay

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/base/memory"
)

func TestAtTheBoundLargeOpsAreBusyAndSmallOnesPass(t *testing.T) {
	t.Parallel()
	b := memory.New(16 << 20)
	h := newHarness(t, Options{Memory: b.Account("relay")})
	s, c := h.dial("server"), h.dial("client")
	s.send(serveOf("t"))
	s.expect(servedAs("t", "active"))
	large := fmt.Sprintf(`[{"op":"body","topic":"t","id":"large","data":"%s"}]`, strings.Repeat("x", 200<<10))

	b.Account("amqp").Add(14 << 20)
	c.send(large)
	c.expect(`[{"op":"body:error","topic":"t","id":"large","code":"busy"}]`)
	c.send(`[{"op":"body","topic":"t","id":"small"}]`)
	s.expect(`[{"op":"body","topic":"t","id":"small","from":"$"}]`)
	c.expect(`[{"op":"body:ok","topic":"t","id":"small"}]`)

	b.Account("amqp").Add(-4 << 20)
	c.send(large)
	if got := s.next(); len(got) < 200<<10 {
		t.Errorf("below the bound the server got %.100s", got)
	}
	c.expect(`[{"op":"body:ok","topic":"t","id":"large"}]`)
	h.eventually("idle connections hold nothing", func() bool { return b.Account("relay").Used() == 0 })
}
