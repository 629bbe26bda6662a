package mesh

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// neighbour connects as a router.
func (r *router) neighbour(name string) *client {
	c := r.dial(name, "ws")
	c.ask(&wire.Frame{Type: wire.Identity, Name: []byte(name), Data: []byte{0xa1, 0x62, 'w', 's', 1}})
	return c
}

// A router of another kind knows of a topic as long as others have it, however they come by it, and though it has it itself.
func TestAForeignRouterIsToldOfEveryChange(t *testing.T) {
	routers := meshOf(t, 2, [2]int{0, 1})
	foreign := routers[0].neighbour("foreign")
	told := func(want string) {
		t.Helper()
		f := foreign.next()
		if cmd, err := parseCommand(f.Data); err != nil || *cmd.Cmd+" "+string(f.Name) != want {
			t.Fatalf("got %s, want %s", show(wire.AppendFrame(nil, &f)), want)
		}
	}
	foreign.admin("t", "subscribe")
	far := routers[1].component("far", "t")
	told("subscribe t")
	far.admin("t", "unsubscribe")
	told("unsubscribe t")
	nameless := routers[0].dial("nameless", "ws")
	nameless.admin("__config__", "setup", "exposers", `["m"]`)
	told("expose m")
	nameless.close()
	told("unexpose m")
}

// A router that has started anew, and whose old connection is overwritten, is one neighbour.
func TestARouterThatIsOverwritten(t *testing.T) {
	r := startRouter(t, Options{Overwrite: true})
	for _, mark := range []string{"7", "8"} {
		r.neighbour("east").admin("__config__", "setup", "fingerpost", mark)
	}
	if n := r.mesh.native.count.Load(); n != 1 {
		t.Errorf("%d neighbours", n)
	}
}
