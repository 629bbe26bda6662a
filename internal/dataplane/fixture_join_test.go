package dataplane_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/memnet"
)

// join makes the router a site of a hub, and waits until the hub has taken it.
func (r *router) join(hub *router, names ...string) {
	r.t.Helper()
	r.beginJoin(hub.url, names...)
	r.awaitJoined()
}

func (r *router) beginJoin(url string, names ...string) {
	r.t.Helper()
	if err := r.node.Join(url, names...); err != nil {
		r.t.Fatal(err)
	}
}

func (r *router) hubState() dataplane.HubState {
	state, _ := r.node.Hub()
	return state
}

func (r *router) awaitJoined() {
	r.t.Helper()
	r.until("the site has joined", func() bool { return r.hubState().IsJoined })
}

// joinedSite is a site with a line of its own, in a simulated test.
type joinedSite struct {
	*router
	line    *distantNetwork
	hubPort string // the listener of the hub that only this site dials
}

// addSite starts a site that shares every plain name and every topic, unless other names are given.
func (r *router) addSite(name string, delay time.Duration, names ...string) *joinedSite {
	r.t.Helper()
	at, err := r.node.Listen("127.0.0.1:0")
	if err != nil {
		r.t.Fatal(err)
	}
	s := &joinedSite{line: &distantNetwork{Network: networkOf(r.t), delay: delay, conns: map[net.Conn]string{}}, hubPort: at.String()}
	s.router = start(r.t, dataplane.Options{Name: name, Network: s.line})
	if len(names) == 0 {
		names = []string{"*", "topic:**"}
	}
	s.beginJoin("amqp://"+s.hubPort, names...)
	s.awaitJoined()
	pass(3 * delay)
	return s
}

// cutLine lets no byte pass between the site and its hub, until the result is called.
func (s *joinedSite) cutLine() (restore func()) {
	return networkOf(s.t).(*memnet.Network).Cut(s.hubPort)
}

// breakLine is cutLine for a break that both ends notice at once.
func (s *joinedSite) breakLine() (restore func()) {
	s.line.reset(s.hubPort)
	pass(time.Millisecond)
	return s.cutLine()
}

// wayOf returns the pick of the site's learned route for a name, or "none".
func (r *router) wayOf(name string) string {
	for _, route := range r.routesOf("join") {
		if fields := strings.Split(route, "|"); fields[0] == name && r.table.Snapshot().Find(name, r.hubState().Hop, "join") != nil {
			return fields[2]
		}
	}
	return "none"
}

func (r *router) wantWay(name, want string) {
	r.t.Helper()
	if got := r.wayOf(name); got != want {
		r.t.Errorf("the learned route of %s is %s, want %s", name, got, want)
	}
}

// wantTexts checks what a receiver has got so far, and that it is still attached.
func (h *manualClient) wantTexts(want ...string) {
	h.t.Helper()
	if got := h.texts(); !slices.Equal(got, want) || h.ending() != "" {
		h.t.Errorf("the receiver got %v, want %v; its end: %q", got, want, h.ending())
	}
}

// counting returns the numbers from 0 to n-1 as texts.
func counting(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprint(i))
	}
	return all
}

// withHub runs a simulated test with a hub.
func withHub(t *testing.T, test func(t *testing.T, hub *router)) {
	simulated(t, func(t *testing.T) { test(t, start(t, dataplane.Options{Name: "hub"})) })
}
