package relay

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestRequestsShowInTheNodesCounters(t *testing.T) {
	h := newHarness(t, Options{})
	node := dataplane.New(h.broker.core, dataplane.Options{})
	defer node.Stop(t.Context())
	h.broker.Bridge(node)
	server := h.dial("server")
	server.send(serveOf("t"))
	server.expect(servedAs("t", "active"))
	client := h.dial("client")
	client.send(`[{"op":"head","topic":"nobody","id":"0"},{"op":"head","topic":"t","id":"1"},` +
		`{"op":"body","topic":"t","id":"1"},{"op":"head","topic":"t","id":"2"}]`)
	h.eventually("the route has counted two requests", func() bool {
		for r := range h.broker.table.Snapshot().Routes() {
			if c := node.RowCounters(r); c.Matched == 2 && c.Delivered == 2 && !c.LastUsed.IsZero() {
				return true
			}
		}
		return false
	})
	s := node.Sample()
	if s.Copies != 2 || s.Accepted != 2 {
		t.Errorf("the node counts %d copies and %d accepted, want 2 and 2", s.Copies, s.Accepted)
	}
	if s.Unrouted != 1 || len(node.Unrouted()) != 1 {
		t.Errorf("the node counts %d unrouted and lists %+v, want 1 and one address", s.Unrouted, node.Unrouted())
	}
}
