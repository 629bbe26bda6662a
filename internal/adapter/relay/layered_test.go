package relay

import (
	"bufio"
	"bytes"
	"fmt"
	"math"
	"net"
	"strings"
	"testing"
)

// What TLS was given cannot be taken back. Of the ops that are answered busy, at most the one that is being written arrives.
func TestBusyOpsDoNotArriveUnderTLS(t *testing.T) {
	h := newHarness(t, Options{})
	near, far := net.Pipe() // as TLS on a full socket: a write waits, and does not tell how far it is
	defer far.Close()
	h.broker.start(near, nil, h.broker.keys.Load().find("server"), true)
	served := h.broker.numbered(h.broker.serial.Load())
	s, c := &testPeer{harness: h, nc: far, in: bufio.NewReader(far)}, h.dial("client")
	s.send(serveOf("t"))
	s.expect(servedAs("t", "active"))
	queueIs := func(what string, holds func(*sendQueue) bool) {
		h.eventually(what, func() bool {
			served.mu.Lock()
			defer served.mu.Unlock()
			return holds(&served.sendQueue)
		})
	}
	queueIs("the writer has ended", (*sendQueue).empty)

	ops := make([]string, 100)
	for i := range ops {
		ops[i] = fmt.Sprintf(`{"op":"head","topic":"t","id":"%d","data":"%s"}`, i, strings.Repeat("x", 1000))
	}
	c.send("[" + strings.Join(ops, ",") + "]")
	queueIs("the writer has begun", func(q *sendQueue) bool { return q.back != nil })
	served.expire(math.MaxInt64)
	taken, late := 0, 0
	for taken+late < len(ops) {
		answers := c.next()
		taken += bytes.Count(answers, []byte(`"head:ok"`))
		late += bytes.Count(answers, []byte(`"busy"`))
	}
	c.wantSilence()

	c.send(`[{"op":"head","topic":"t","id":"last"}]`)
	arrived := 0
	for !bytes.Contains(s.next(), []byte(`"last"`)) {
		arrived++
	}
	if late == 0 || arrived < taken || arrived > taken+1 {
		t.Errorf("%d ops were answered ok and %d busy, and %d arrived", taken, late, arrived)
	}
	c.expect(`[{"op":"head:ok","topic":"t","id":"last"}]`)
}
