package websocket

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"

	"github.com/fingerpost/fingerpost/internal/base/memory"
)

func TestALongMessageWaitsForItsTurnInAFullBudget(t *testing.T) {
	payload := bytes.Repeat([]byte("0123456789"), 30_000)
	compile := func(frames ...ws.Frame) (b []byte) {
		for _, f := range frames {
			b = append(b, ws.MustCompileFrame(ws.MaskFrame(f))...)
		}
		return b
	}
	whole := compile(ws.NewBinaryFrame(payload))
	fragments := compile(ws.NewFrame(ws.OpBinary, false, payload[:20_000]), ws.NewFrame(ws.OpContinuation, true, payload[20_000:]))
	errAborted := errors.New("aborted")
	for name, x := range map[string]struct {
		wire    []byte
		want    error
		aborted bool
	}{
		"in one frame":         {wire: whole},
		"in fragments":         {wire: fragments},
		"aborted in the wait":  {wire: whole, want: errAborted, aborted: true},
		"cut off in its midst": {wire: whole[:200_000], want: io.ErrUnexpectedEOF},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := memory.New(16 << 20)
				other, account := &memory.Intake{Account: b.Account("other")}, b.Account("ours")
				other.Set(15 << 20)
				other.Admit(1 << 20)
				ours, theirs := net.Pipe()
				c := New(ours, nil, false, Options{Memory: account})
				go func() { theirs.Write(x.wire); theirs.Close() }()
				began := time.Now()
				time.AfterFunc(time.Minute, func() {
					if x.aborted {
						c.Abort(errAborted)
					} else {
						other.Finish(15 << 20)
					}
				})
				m, _, err := c.Next()
				if !errors.Is(err, x.want) || time.Since(began) < time.Minute {
					t.Errorf("after %v: %v", time.Since(began), err)
				}
				if err == nil && (!bytes.Equal(m.Data, payload) || account.Used() < int64(len(payload))) {
					t.Errorf("%d bytes came, and %d are counted", len(m.Data), account.Used())
				}
				if c.End(0, ""); account.Used() != 0 {
					t.Errorf("%d bytes are still counted", account.Used())
				}
			})
		})
	}
}
