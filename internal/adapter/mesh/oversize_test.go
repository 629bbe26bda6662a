package mesh

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

func TestACallOverTheSizeLimitFailsAndTheConnectionsStay(t *testing.T) {
	r := startRouter(t, Options{MaxMessage: 10_000})
	for _, kind := range []string{"ws", "tcp", "json"} {
		for _, size := range []int{10_000, 200_000} {
			large := wire.AppendText([]byte{0x81}, strings.Repeat("x", size))
			caller, service := r.dial("caller", kind), r.dial("service", kind)
			service.admin("m", "expose")
			wantError := func(f wire.Frame, text string) {
				t.Helper()
				if f.Status != wire.StatusError || !strings.Contains(string(f.Data), text) {
					t.Errorf("%s: got status %d and %.100q, want %q", kind, f.Status, f.Data, text)
				}
			}
			wantError(caller.ask(&wire.Frame{Type: wire.Request, Name: []byte("m"), Data: large}), "the request is too large")
			caller.send(&wire.Frame{Type: wire.Request, ID: caller.id(), HasID: true, Name: []byte("m"), Data: []byte{0x80}})
			service.send(&wire.Frame{Type: wire.Response, ID: service.next().ID, HasID: true, Data: large})
			wantError(caller.next(), "the response is too large")
			service.admin("m", "unexpose")
			caller.send(&wire.Frame{Type: wire.Publish, Name: []byte("news"), Data: large})
			if _, isOver := caller.barrier(); !isOver {
				t.Errorf("%s: a publish over the limit is dropped in silence", kind)
			}
		}
	}
}
