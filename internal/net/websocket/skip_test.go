package websocket

import (
	"bytes"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/gobwas/ws"
)

func TestALongMessageInFragmentsIsSkipped(t *testing.T) {
	var input bytes.Buffer
	for _, f := range []ws.Frame{
		ws.NewFrame(ws.OpText, false, []byte("head")),
		ws.NewFrame(ws.OpContinuation, false, bytes.Repeat([]byte("x"), 100_000)),
		ws.NewPongFrame(nil),
		ws.NewFrame(ws.OpContinuation, true, []byte("tail")),
		ws.NewTextFrame([]byte("next")),
	} {
		ws.WriteFrame(&input, ws.MaskFrameInPlace(f))
	}
	ours, theirs := net.Pipe()
	theirs.Close()
	c := New(ours, input.Bytes(), false, Options{MaxMessage: 100})
	defer c.End(0, "")
	var heads []string
	c.SetSkip(func(head []byte, text bool) bool {
		heads = append(heads, string(head))
		return text
	})
	m, _, err := c.Next()
	if want := []string{"head" + strings.Repeat("x", HeadBytes-4)}; err != nil || string(m.Data) != "next" || !slices.Equal(heads, want) {
		t.Errorf("got %q and %v after %.20q", m.Data, err, heads)
	}
}
