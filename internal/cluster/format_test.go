package cluster

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func addingEncoded(pattern string) admin.Add {
	add := adding(pattern)
	add.Route.Encode = routetable.EncodePercent
	return add
}

// downgrade stops the router, and answers for it as the release did that reports no format version.
func (r *router) downgrade() (stop func()) { return r.downgradeTo(0) }

// downgradeTo is downgrade to a release that reports a version.
func (r *router) downgradeTo(version uint32) (stop func()) {
	report := r.report(question{})
	report.FormatVersion = version
	r.stop()
	s, err := r.conn.Log(r.options.Cluster).Listen(topicReport, func([]byte) []byte { return marshal(report) })
	check(r.t, err)
	return s.Stop
}

func TestANewColumnWaitsUntilEveryMemberKnowsIt(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	a, b := all[0], all[1]
	a.expectPeers("a", "b")
	// A loaded machine can make a member seem silent, so each answer is awaited.
	expect := func(pattern string, status int, text string) {
		t.Helper()
		eventually(t, "the answer says "+text, func() bool {
			a.verdict.Store(nil)
			_, err := a.edit(addingEncoded(pattern))
			if err == nil && status != 0 {
				t.Fatalf("the edit was made; want %q", text)
			}
			return err == nil || statusOf(err) == status && strings.Contains(err.Error(), text)
		})
	}
	stop := b.downgrade()
	expect("first", admin.StatusConflict, "member b runs an older release, which does not know the column encode")
	a.add("plain")
	stop()
	expect("first", admin.StatusUnavailable, "b does not answer")
	a.expect("plain")

	b.start().await(StateOK)
	expect("first", 0, "yes")
	b.expect("plain first")
	b.stop()
	expect("second", 0, "yes, although b is down")
	awaitAgreement(t, a, b.start().await(StateOK))
	if got := b.table.Format(); got.Column != "encode" {
		t.Errorf("b has the format %v", got)
	}
}

func TestALinkRouteWaitsUntilEveryMemberKnowsMode(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	a, b := all[0], all[1]
	a.expectPeers("a", "b")
	add := admin.Add{Route: routetable.NewRoute("q", "amqp://old/q")}
	add.Route.Mode = routetable.ModeLink
	try := func() error {
		a.verdict.Store(nil)
		_, err := a.edit(add)
		return err
	}
	stop := b.downgradeTo(4)
	eventually(t, "the edit is refused", func() bool {
		err := try()
		if err == nil {
			t.Fatal("the edit was made")
		}
		return strings.Contains(err.Error(), "member b runs an older release, which does not know the column mode")
	})
	stop()
	b.start().await(StateOK)
	eventually(t, "the edit is made", func() bool { return try() == nil })
	b.expect("q")
	if _, claim := b.table.Snapshot().LookupLink("q", false); claim != routetable.ClaimLink {
		t.Errorf("at b the claim is %v", claim)
	}
	add.Route.Address = "amqp://new/q"
	if err := try(); err == nil || !strings.Contains(err.Error(), "a link would take both") {
		t.Errorf("a second link route: %v", err)
	}
}

func TestATableWithANewColumnDoesNotReplaceThatOfOlderMembers(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	defer startMembers(t, conn, "old")[0].downgrade()()
	r := newRouter(t, conn, "new")
	table, err := routetable.Open(r.options.State, nil)
	check(t, err)
	_, err = table.Add("*", "amqp://h/$1", routetable.WithEncode(routetable.EncodePercent))
	check(t, err)
	check(t, table.Close())

	const want = "member old runs an older release"
	if reason := r.start().await(StateRefused).Status().Reason; !strings.Contains(reason, want) {
		t.Errorf("it joins with the reason %q", reason)
	}
	if err := r.Reseed(operator, true); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("a reseed: %v", err)
	}
}

func TestTheModesOfAMoveWaitUntilEveryMemberKnowsThem(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	a, b := all[0], all[1]
	a.expectPeers("a", "b")
	add := func(address string, mode routetable.Mode) error {
		a.verdict.Store(nil)
		route := routetable.NewRoute("q", address)
		route.Mode = mode
		_, err := a.edit(admin.Add{Route: route})
		return err
	}
	stop := b.downgradeTo(5)
	eventually(t, "a link route is added", func() bool { return add("old", routetable.ModeLink) == nil })
	modes := []routetable.Mode{routetable.ModeLinkStandby, routetable.ModeLinkSenders}
	for _, mode := range modes {
		eventually(t, "the mode is refused", func() bool {
			err := add("new", mode)
			if err == nil {
				t.Fatalf("a route with %s was added", mode)
			}
			return statusOf(err) == admin.StatusConflict && strings.Contains(err.Error(), "mode="+mode.String())
		})
	}
	stop()
	b.start().await(StateOK)
	for _, mode := range modes {
		eventually(t, "the mode is taken", func() bool { return add("new", mode) == nil })
	}
	b.expect("q q q")
	awaitAgreement(t, a, b)
}
