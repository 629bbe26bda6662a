package mesh

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// leave closes the router's only client, and waits until it is gone.
func (r *router) leave(c *client) {
	r.t.Helper()
	c.close()
	r.awaitConnectionsAtMost(0)
}

func (r *router) keeps(name string) bool {
	return r.mesh.findSession(name) != nil || len(r.table.Snapshot().OfOrigin(originOf(name))) > 0
}

func wantRefusal(t *testing.T, f wire.Frame, reason string) {
	t.Helper()
	if text, _, _ := wire.ReadText(f.Data); f.Status == wire.StatusOK || string(text) != reason {
		t.Fatalf("got %d %q, want %q", f.Status, text, reason)
	}
}

// Who is owed nothing is evicted, the longest away first; others keep their place through a restart, until an operator clears their routes.
func TestNamesAreBounded(t *testing.T) {
	table, o := routetable.New(), Options{Names: 4, Acks: t.TempDir()}
	r := startRouterOn(t, table, o)
	r.leave(r.component("subscriber", "t"))
	c := r.component("publisher")
	c.send(&wire.Frame{Type: wire.Publish, Flags: wire.FlagQoS2, ID: number(1), Name: []byte("x")})
	c.barrier()
	r.leave(c)
	for _, name := range []string{"a", "b", "a", "c"} {
		r.leave(r.component(name))
	}
	if r.keeps("b") || !r.keeps("a") {
		t.Fatal("it is not b that has made room")
	}
	r.stopOnce()

	r = startRouterOn(t, table, o)
	r.component("d")
	r.component("e")
	expired := r.dial("late", "ws")
	wantRefusal(t, expired.identify("late"), tooManyNames)
	r.component("subscriber")
	if _, err := table.Withdraw(originOf("publisher")); err != nil {
		t.Fatal(err)
	}
	r.until("it is forgotten", func() bool { return !r.keeps("publisher") })
	if f := expired.identify("late"); f.Status != wire.StatusOK {
		t.Errorf("status %d", f.Status)
	}
	if _, err := os.Stat(r.mesh.ackFile("publisher")); err == nil {
		t.Error("its file is left")
	}
	r.component("boss")
}

// An operator's route keeps no name, and leads to who comes by it, before and after it was forgotten.
func TestARouteToANameThatIsNotKept(t *testing.T) {
	r := startRouter(t, Options{Names: 1})
	if _, err := r.table.Add("topic:t", "peer:a"); err != nil {
		t.Fatal(err)
	}
	pub, f := r.dial("pub", "ws"), &wire.Frame{Type: wire.Publish, Name: []byte("t")}
	for range 2 {
		pub.send(f)
		if pub.barrier(); r.keeps("a") {
			t.Fatal("it is kept")
		}
		a := r.component("a")
		pub.send(f)
		a.awaitPublish()
		a.close()
		r.awaitConnectionsAtMost(1)
		r.component("b").close()
		r.awaitConnectionsAtMost(1)
	}
}

func TestKeysAreBounded(t *testing.T) {
	r := startRouter(t, Options{Names: 1, Keys: t.TempDir(), Tenants: map[string]string{".": "1"}})
	c, f := r.dial("c", "ws"), &wire.Frame{Type: wire.Register, Name: []byte("a"), Pin: []byte("1")}
	f.Key, f.KeyType = provers(t)["ecdsa"].public(t)
	c.ask(f)
	f.Name = []byte("b")
	wantRefusal(t, c.ask(f), tooManyNames)
}

func TestANameLongerThanThatOfAFile(t *testing.T) {
	startRouter(t, Options{Keys: t.TempDir()}).component(strings.Repeat("é", 50))
}

func TestTopicsAreBounded(t *testing.T) {
	r := startRouter(t, Options{Topics: 2})
	c := r.component("c", "a", "b", "a")
	wantRefusal(t, c.admin("m", "expose"), tooManyTopics)
	wantRefusal(t, c.admin("__config__", "setup", "subscribers", `["a","b","c"]`), tooManyTopics)
	c.admin("a", "unsubscribe")
	wantRefusal(t, c.admin(strings.Repeat("x", 64), "subscribe"), tooManyTopics)
	for i := range fullQuotas - 1 {
		r.component(fmt.Sprint("c", i), "a", "b")
	}
	wantRefusal(t, r.component("last", "a").admin("b", "subscribe"), tooManyTopics)
}

// Who asks more than a component answers is refused, until it does.
func TestRequestsAreBounded(t *testing.T) {
	r := startRouter(t, Options{HardQueue: 1 << 10})
	slow, c := r.component("slow"), r.dial("c", "ws")
	slow.admin("m", "expose")
	f := &wire.Frame{Type: wire.Request, Name: []byte("m"), Data: wire.AppendBytes(nil, make([]byte, 1<<10))}
	var last wire.ID
	for range 4 {
		f.ID = c.id()
		c.send(f)
		last = slow.next().ID
	}
	wantRefusal(t, c.ask(f), "m: method unavailable")
	slow.send(&wire.Frame{Type: wire.Response, ID: last})
	c.next()
	c.send(f)
	slow.next()
}

func TestAFloorRemovesRoutes(t *testing.T) {
	r := startRouter(t, Options{})
	east := r.neighbour("east")
	tell := func(list ...linkstate.Advertisement) {
		east.ask(&wire.Frame{Type: wire.Admin, Name: []byte("__config__"), Data: appendAdvertisements(nil, 7, list)})
	}
	tell(linkstate.Advertisement{Origin: 7, Kind: linkstate.Topic, Name: "t", Seq: 1, Alive: true}, linkstate.Advertisement{Origin: 7, Kind: linkstate.Link, Name: linkstate.FormatID(r.mesh.routerID), Seq: 3, Alive: true})
	r.awaitRoutes("topic:t", 1)
	tell(linkstate.Advertisement{Origin: 7, Kind: linkstate.Floor, Name: "floor", Seq: 2, Alive: true})
	r.awaitRoutes("topic:t", 0)
}
