package ctl

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// wantParts checks that an output has each of the parts, which " | " separates. Blanks do not count.
func wantParts(t *testing.T, what, output, parts string) {
	t.Helper()
	got := strings.Join(strings.Fields(output), " ")
	for part := range strings.SplitSeq(parts, " | ") {
		if !strings.Contains(got, part) {
			t.Errorf("%s: %q is not in %q", what, part, got)
		}
	}
}

func tableText(core *admin.Core) string {
	var b strings.Builder
	f := core.Table().Snapshot().File(false)
	f.HasMatch = false
	f.WriteRows(&b)
	return strings.ReplaceAll(strings.TrimSpace(b.String()), "pick=any ; balance=weighted ; weight=", "share ")
}

func TestSplit(t *testing.T) {
	t.Parallel()
	const canary = "p --> a ; pick=any ; balance=weighted ; weight=95\np --> b ; pick=any ; balance=weighted ; weight=5"
	for _, c := range []struct{ name, before, script, output, after string }{
		{"a new pattern", "routes: []", "split p a=95 b=5", "2 added (revision 1)", "p --> a ; share 95\np --> b ; share 5"},
		{"a canary is like the original, and stays in its place", "p --> a ; order=2 ; timeout=5s ; note=n\nq --> a ; order=2", "split p b=5% a=95%", "1 added, 1 changed",
			"p --> a ; share 95 ; order=2 ; timeout=5s ; note=n\np --> b ; share 5 ; order=2 ; timeout=5s\nq --> a ; order=2"},
		{"a mirror and a fallback stay", "p --> m ; optional\np --> old\np --> f ; fallback", "split p a=99.5 b=0.5", "2 added, 1 removed",
			"p --> m ; optional\np --> a ; share 995\np --> b ; share 5\np --> f ; fallback"},
		{"a mirror is promoted", "p --> a\np --> b ; optional", "split p a=1 b=1", "2 changed", "p --> a ; share 1\np --> b ; share 1"},
		{"another balance and tiers give way", "p --> b ; pick=any ; balance=round-robin ; order=1\np --> a ; pick=any ; balance=round-robin", "split p a=2 b=1", "2 changed",
			"p --> b ; share 1\np --> a ; share 2"},
		{"a hash stays, also after a split to one address", "p --> a ; pick=any ; balance=hash ; hash-key=k", "split p b=100\nsplit p b=9 c=1", "2 added",
			"p --> b ; pick=any ; balance=hash ; weight=9 ; hash-key=k\np --> c ; pick=any ; balance=hash ; weight=1 ; hash-key=k"},
		{"the only route of a hash has no weight", "p --> a ; pick=any ; balance=hash\np --> b ; pick=any ; balance=hash ; weight=3", "split p b=100", "1 removed",
			"p --> b ; pick=any ; balance=hash"},
		{"a hash of links gives way", "p --> amqp://a ; mode=link ; pick=any ; balance=hash", "split p amqp://a=9 amqp://b=1", "1 added",
			"p --> amqp://a ; share 9 ; mode=link\np --> amqp://b ; share 1 ; mode=link"},
		{"links stay links", "p --> amqp://a ; mode=link", "split p amqp://a=1 amqp://b/x=y=1", "1 added", "p --> amqp://a ; share 1 ; mode=link\np --> amqp://b/x=y ; share 1 ; mode=link"},
		{"0 takes a canary back", canary, "split p a=100 b=0", "1 changed, 1 removed", "p --> a"},
		{"the same again changes nothing", canary, "split p amqp://a=95 b=5", "nothing changed", "p --> a ; share 95\np --> b ; share 5"},
		{"it sees the lines before it", "routes: []", "add p old\nadd p a --retry 1\nsplit p a=1 b=1", "2 added", "p --> a ; share 1 ; retry=1\np --> b ; share 1 ; retry=1"},
		{"an error after it has its own line", "p --> a", "split p a=1 b=1\nset q a --retry 1", "line 2: set q", "p --> a"},
		{"one small share is a mistake", "p --> a", "split p b=5", "one address would get every message", "p --> a"},
		{"percentages add up", "p --> a", "split p a=90% b=5%", "do not add up to 100", "p --> a"},
		{"an address needs a share", "p --> a", "split p a b=5", `"a" is not ADDRESS=SHARE`, "p --> a"},
		{"an address has one share", "p --> a", "split p a=1 amqp://a=2", "given twice", "p --> a"},
		{"somebody gets the messages", "p --> a", "split p a=0", "every share is 0", "p --> a"},
		{"a bad address changes nothing", "p --> a", "split p a=1 amqp://=1", "line 1: ", "p --> a"},
	} {
		router := newCoreCaller(t, access.RoleOperator)
		runOn(router, c.before, "load", "-")
		wantParts(t, c.name, runOn(router, c.script, "apply", "-"), c.output)
		if got := tableText(router.core); got != c.after {
			t.Errorf("%s: the table is\n%s\nwant\n%s", c.name, got, c.after)
		}
	}
}

func TestSplitBesideAReceiver(t *testing.T) {
	t.Parallel()
	router := newCoreCaller(t, access.RoleOperator)
	runOn(router, "", "add", "p", "a")
	if _, err := router.core.Do(admin.Caller{}, admin.Subscribe{Origin: "link:1", Pattern: "p", Address: "link:1", Pick: routetable.PickAny}); err != nil {
		t.Fatal(err)
	}
	wantParts(t, "the dry run", runOn(router, "", "split", "p", "a=94", "b=5", "--dry-run"), "p a 100% 94% | p link:1 100% 1% | p b 0% 5%")
	wantParts(t, "the split", runOn(router, "", "split", "p", "a=94", "amqp://u:secret@b=5"), "receivers that are attached | revision 2")
	wantParts(t, "the history", runOn(router, "", "history"), "split p a=94 amqp://***@b=5")
}

func TestADryRunShowsShares(t *testing.T) {
	t.Parallel()
	router := newCoreCaller(t, access.RoleOperator)
	runOn(router, "split p a=95 b=5\nsplit outer route:p=1 c=1", "apply", "-")
	wantParts(t, "without traffic", runOn(router, "", "split", "p", "a=1", "b=99", "--dry-run"), "p a 95% 1% p b 5% 99% dry run: 2 changed")
	managed := admin.NodeOf(router.core)
	managed.Recent = func() []admin.SeenAddress { return []admin.SeenAddress{{Address: "outer", At: time.Unix(1e9, 0)}} }
	admin.SetNode(router.core, managed)
	wantParts(t, "behind a name", runOn(router, "", "set", "p", "a", "--weight", "5", "--dry-run"),
		"outer amqp://a (47.5%), amqp://b (2.5%), amqp://c (50%) amqp://a (25%), amqp://b (25%), amqp://c (50%)")
	wantParts(t, "the same shares", runOn(router, "", "split", "p", "a=19", "b=1", "--dry-run"), "no recently seen address would go elsewhere")
	runOn(router, "", "split", "p", "b=100")
	wantParts(t, "a rollback", runOn(router, "", "rollback", "1", "--dry-run"), "p b 100% 5% p a 0% 95% | dry run: 1 added, 1 changed")
	if got := router.core.Table().Revision(); got != 2 {
		t.Errorf("the table is at revision %d", got)
	}
}
