package mesh

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

func (r *router) addRoute(pattern, address string, columns ...routetable.Column) {
	r.t.Helper()
	if _, err := r.table.Add(pattern, address, columns...); err != nil {
		r.t.Fatal(err)
	}
}

func TestARequestTakesARouteWithAPredicate(t *testing.T) {
	t.Parallel()
	r := startRouter(t, Options{})
	alice, bob := r.component("alice"), r.component("bob")
	alice.barrier()
	r.addRoute("rpc:*", "peer:alice", routetable.WithWhen("Property(`to`, `rpc:add`)"))
	bob.send(&wire.Frame{Type: wire.Request, ID: number(100), Name: []byte("add"), Data: []byte{0x80}})
	if f := alice.next(); f.Type != wire.Request || string(f.Name) != "add" {
		t.Errorf("got %+v", f)
	}
	bob.send(&wire.Frame{Type: wire.Request, ID: number(101), Name: []byte("sub"), Data: []byte{0x80}})
	f := bob.next()
	for f.ID != number(101) {
		f = bob.next()
	}
	if f.Status != wire.StatusNoMethod {
		t.Errorf("got %+v, want Status %v", f, wire.StatusNoMethod)
	}
}

func TestASessionThatCatchesUpGetsWhatItsRoutesSay(t *testing.T) {
	t.Parallel()
	r := startRouter(t, retentionOptions(t.TempDir()))
	alice, bob, carol := r.component("alice", "plain"), r.component("bob"), r.component("carol")
	alice.barrier()
	carol.barrier()
	r.addRoute("topic:yes", "peer:alice", routetable.WithWhen("Property(`to`, `topic:yes`)"), routetable.WithSelector("JMSPriority = 4"))
	r.addRoute("topic:no", "peer:alice", routetable.WithWhen("Property(`to`, `topic:yes`)"))
	r.addRoute("topic:first", "peer:carol", routetable.WithPick(routetable.PickFirst))
	r.addRoute("topic:first", "peer:alice", routetable.WithPick(routetable.PickFirst))

	s := r.mesh.findSession("alice")
	s.mu.Lock()
	if !s.switchToReplay() {
		t.Error("the session cannot catch up")
	}
	held := s.replay
	held.state = replayHeld
	s.mu.Unlock()
	for n, topic := range []string{"yes", "no", "first", "plain"} {
		bob.send(publishOf(topic, n))
	}
	bob.barrier()
	if f := carol.awaitPublish(); string(f.Name) != "first" {
		t.Errorf("carol got %s", f.Name)
	}
	s.mu.Lock()
	held.state = replayIdle
	s.mu.Unlock()
	s.catchUp()
	for _, want := range []string{"yes", "plain"} {
		if f := alice.awaitPublish(); string(f.Name) != want {
			t.Fatalf("alice got %s, want %s", f.Name, want)
		}
	}
	alice.wantNoPublish()
}
