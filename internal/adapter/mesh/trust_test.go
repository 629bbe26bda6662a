package mesh

import (
	"net/http"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

func TestOnlyLocalPeersAreServedBeforeTheyLogIn(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name             string
		header           http.Header
		distrust, served bool
	}{
		{name: "a local program", served: true},
		{name: "the client of a proxy", header: http.Header{"Forwarded": {"for=192.0.2.1"}}},
		{name: "loopback is not trusted", distrust: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := startRouter(t, Options{Authenticated: true, ChallengeTimeout: 20 * time.Second})
			r.node.SetAccess(dataplane.Access{DistrustLoopback: c.distrust})
			ws, err := websocket.Dial(t.Context(), "ws://"+r.ws+"/", websocket.DialOptions{Header: c.header})
			if err != nil {
				t.Fatal(err)
			}
			defer ws.End(0, "")
			ws.Lock()
			ws.Append(false, wire.AppendFrame(nil, &wire.Frame{Type: wire.Request, ID: wire.NewID(), HasID: true, Name: []byte("version"), Data: wire.NoArguments}))
			ws.Flush()
			ws.Unlock()
			served := false
			for {
				m, _, err := ws.Next()
				var f wire.Frame
				if err != nil || wire.ParseFrame(m.Data, &f) != nil {
					break
				}
				if f.Status != wire.StatusChallenge {
					served = f.Status == wire.StatusOK
					break
				}
			}
			if served != c.served {
				t.Errorf("served: %v", served)
			}
		})
	}
}
