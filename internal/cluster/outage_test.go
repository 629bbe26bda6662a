//go:build heavy

package cluster

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// These tests wait for a member's timeouts.

func TestWithoutNATSAMemberHasItsTableAndItsPeers(t *testing.T) {
	t.Parallel()
	a := startMembers(t, newNATS(t), "a", "b")[0]
	a.add("kept")
	a.expectPeers("a", "b")
	a.stop()
	key, peers := a.key, a.peers
	a.key, a.peers, a.conn = nil, nil, openNATS(t, nats.Options{URL: "nats://" + ports.Reserve(t)})
	if a.start(); a.patterns() != "kept" || !slices.Equal(a.peers, peers) || !key.Equal(a.key) {
		t.Fatalf("%q, %v", a.patterns(), a.peers)
	}
	a.await(StateNoQuorum).expectRefusal("NATS cannot be reached")
}

func TestAnEditInDoubtIsUnknownAndAppliedOnce(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	b := startMembers(t, conn, "b")[0]
	proxy := newProxy(t, strings.TrimPrefix(conn.URL(), "nats://"))
	a := startMembers(t, openNATS(t, nats.Options{URL: "nats://" + proxy.address}), "a")[0]
	a.add("x", "y")
	proxy.cutAnswersAfter("rollback")
	if _, err := a.edit(admin.Rollback{To: 1}); statusOf(err) != admin.StatusUnknown {
		t.Fatalf("a rollback whose answer is cut: got %v, want an unknown result", err)
	}
	if a.Status().Unknown != 1 {
		t.Fatalf("the status counts %d unknown results, want 1", a.Status().Unknown)
	}
	b.expect("x")
	b.add("z") // A second rollback would remove it.
	proxy.resume()
	a.await(StateOK).add("last")
	b.expect("x z last")
	awaitAgreement(t, a, b)
}

// When a partition heals, the old leader of the log may refuse an entry that the new one appends.
func TestAnEditThatIsAppendedDespiteAConflictIsAcknowledged(t *testing.T) {
	t.Parallel()
	proxy := newProxy(t, strings.TrimPrefix(newNATS(t).URL(), "nats://"))
	a := startMembers(t, openNATS(t, nats.Options{URL: "nats://" + proxy.address}), "a")[0]
	repeated := proxy.repeatRequestWith("contested")
	c, err := a.edit(admin.Apply{Commands: []admin.Command{adding("contested")}, IfRevision: new(uint64(0))})
	if <-repeated; err != nil || c.Revision != 1 || len(c.Added) != 1 {
		t.Errorf("%+v, %v; the table has %q", c, err, a.patterns())
	}
}

func TestASilentMembersRevisionIsShownAndNotUsedAgain(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	all := startMembers(t, conn, "a", "b")
	a, b := all[0], all[1]
	b.expectPeers("a", "b")
	a.add("x", "y")
	eventually(t, "b has heard a's revision", func() bool { revision, _ := b.lastKnownRevision(a.self); return revision == 2 })
	b.expect("x y")
	a.stop()
	b.add("z")
	if r := b.Reports()[0]; r.State != StateUnreachable || r.Revision != 2 {
		t.Errorf("%+v", r)
	}
	b.noteRevision(a.options.NodeID, 5) // As if the log had lost a's last edits.
	check(t, b.Reseed(operator, false))
	b.expectNoRevisionUpTo(5)
}

func TestALostLogStopsEditsUntilItIsReseeded(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	all := startMembers(t, conn, "a", "b")
	a, b := all[0], all[1]
	a.add("x")
	b.expect("x")
	b.stop()
	a.add("y")
	check(t, conn.Log("test").Delete(context.Background()))
	a.await(StateDiverged).expectRefusal("missing from NATS")
	joining := newRouter(t, conn, "c").start().await(StateDiverged)
	if err := b.start().await(StateDiverged).Reseed(operator, false); statusOf(err) != admin.StatusConflict {
		t.Fatalf("a reseed from the member that lacks an edit: %v", err)
	}
	check(t, a.Reseed(operator, false))
	b.await(StateOK).add("z")
	joining.expect("x y z")
	awaitAgreement(t, a, b, joining)
}

func TestMembersAreRemovedAndReplaced(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	all := startMembers(t, conn, "a", "b", "c")
	a, b, c := all[0], all[1], all[2]
	a.add("x")
	_, err := a.Remove("c")
	check(t, err)
	b.expectPeers("a", "b")
	c.await(StateRemoved).expectRefusal("removed")
	c.expectPeers()
	if _, err := a.Remove("c"); statusOf(err) != admin.StatusNotFound {
		t.Errorf("a second removal: %v", err)
	}
	a.add("y")
	check(t, c.Join(false))
	c.expect("x y")

	replacement := newRouter(t, conn, "b").start().await(StateRefused)
	b.stop()
	replacement.await(StateOK).expectPeers("a", "b", "c")
	b.start().await(StateRemoved)
}
