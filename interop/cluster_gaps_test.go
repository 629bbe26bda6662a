//go:build heavy

package interop

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

// A member with a full disk accepts a message without a paused member's receiver, and crashes before the two meet.
func TestClusterReportsAGapThatAFullDiskCouldNotRecord(t *testing.T) {
	t.Parallel()
	all := embeddedMembers(t, "a", "b", "c")
	all[2].mounts = mountSmall(t, 32<<10)
	for _, m := range all {
		m.forgetAfter = forgetSoon
		m.run()
	}
	a, c := all[0], all[2]
	a.awaitMembers("a=ok b=ok c=ok")
	subscriber := subscribeAt(t, a, "topic:news")
	c.awaitRoutesTo(a, 1)

	filler := c.mounts.outside("filler")
	fillDisk(t, filler)
	a.freeze()
	defer a.thaw()
	c.awaitRoutesTo(a, 0)
	fillDisk(t, filler+"2") // NATS may have freed some space.
	if got := outcomeAt(t, c, "topic:news"); got != "accepted" {
		t.Fatalf("a full disk has stopped a message: %s", got)
	}
	eventually(t, "c logs the full disk", func() bool { return strings.Contains(c.log.String(), "a restart now may report gaps") })
	c.kill()
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	a.thaw()
	c.run()
	if _, err := subscriber.Receive(within(t), nil); !isGap(err) || !strings.Contains(err.Error(), "the member c ") {
		t.Errorf("the receiver got %v", err)
	}
}

func TestClusterMemberThatIsRemovedWhileItRunsAcceptsNothing(t *testing.T) {
	t.Parallel()
	all := startThreeMembers(t, "a", "b", "c")
	a, c := all[0], all[2]
	stays, leaves := subscribeAt(t, a, "topic:news"), subscribeAt(t, c, "topic:news")
	c.awaitRoutesTo(a, 1)
	a.awaitRoutesTo(c, 1)

	a.ctl(t, "cluster", "remove", "c")
	if _, err := stays.Receive(within(t), nil); !isGap(err) {
		t.Errorf("the receiver at a got %v", err)
	}
	if _, err := leaves.Receive(within(t), nil); !isGap(err) || !strings.Contains(err.Error(), "not on its cluster's list") {
		t.Errorf("the receiver at c got %v", err)
	}
	if c.isReady() || !a.isReady() {
		t.Errorf("c is ready: %t, a is ready: %t", c.isReady(), a.isReady())
	}
	c.awaitText("so it accepts no messages")
	eventually(t, "c logs its removal", func() bool { return strings.Contains(c.log.String(), "not on its cluster's list of members") })
	expectNotAccepted(t, c, "topic:news")

	c.stop()
	c.run()
	if expectNotAccepted(t, c, "topic:news"); c.isReady() {
		t.Error("c is ready after a restart")
	}

	eventually(t, "c joins again", func() bool { _, _, status := c.tryCtl(t, "cluster", "join"); return status == 0 })
	eventually(t, "c is ready", c.isReady)
	a.awaitMetric(`member_connected{member="c"} 1`)
	subscriber := subscribeAt(t, a, "orders")
	c.awaitRoutesTo(a, 1)
	go func() {
		if m, err := subscriber.Receive(t.Context(), nil); err == nil {
			subscriber.AcceptMessage(t.Context(), m)
		}
	}()
	if got := outcomeAt(t, c, "orders"); got != "accepted" {
		t.Errorf("a message from c to a has ended %s", got)
	}
}

func subscribeAt(t *testing.T, m *clusterMember, address string) *amqp.Receiver {
	t.Helper()
	r, err := dialGo(t, m.url()).NewReceiver(within(t), address, nil)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// outcomeAt sends a message, and returns its outcome or the error that came in its place.
func outcomeAt(t *testing.T, m *clusterMember, address string) string {
	t.Helper()
	ctx := within(t)
	sender, err := dialGo(t, m.url()).NewSender(ctx, address, nil)
	if err != nil {
		return err.Error()
	}
	receipt, err := sender.SendWithReceipt(ctx, amqp.NewMessage([]byte("text")), nil)
	if err != nil {
		return err.Error()
	}
	outcome, err := receipt.Wait(ctx)
	if err != nil {
		return err.Error()
	}
	return stateInWords(outcome)
}

// expectNotAccepted checks that a router which is not a member gives a message back, or sends its sender away first.
func expectNotAccepted(t *testing.T, m *clusterMember, address string) {
	t.Helper()
	if got := outcomeAt(t, m, address); got != "released" && !strings.Contains(got, "connect to another member") {
		t.Errorf("a message at %s has ended %s", m.name, got)
	}
}

func (m *clusterMember) awaitRoutesTo(other *clusterMember, n int) {
	m.t.Helper()
	eventually(m.t, m.name+" has the routes to the receivers at "+other.name, func() bool {
		return strings.Count(m.ctl(m.t, "list", "--origin", "member"), "link:"+other.name+"/") == n
	})
}

func (m *clusterMember) isReady() bool {
	return (&site{http: m.http}).probe("/readyz") == http.StatusOK
}
