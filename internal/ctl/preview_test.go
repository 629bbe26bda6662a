package ctl

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestADryRunPrintsTheDiffAndTheReroutedAddresses(t *testing.T) {
	t.Parallel()
	router := newCoreCaller(t, access.RoleAdmin)
	managed := admin.NodeOf(router.core)
	managed.Recent = func() (seen []admin.SeenAddress) {
		for _, address := range []string{"eu/1", "eu/2", "new", "pair", "same"} {
			seen = append(seen, admin.SeenAddress{Address: address, At: time.Unix(1e9, 0)})
		}
		return append(seen, admin.SeenAddress{Address: "own", Target: "same", At: time.Unix(1e9, 0)})
	}
	admin.SetNode(router.core, managed)
	const table = "eu/% --> route:out/$1\nout/* --> amqp://a/$1\nsame --> null\npair --> amqp://a ; pick=first\npair --> amqp://b ; pick=first\n"
	runOn(router, table, "load", "-")
	for _, c := range []struct {
		name, verb, input string
		want              []string // consecutive lines of the output
	}{
		{"a change behind a name moves one address of a wildcard", "apply", "add out/2 amqp://u:pw@b", []string{
			"+ out/2 --> amqp://***@b",
			"recently seen addresses that would go elsewhere: 1 of 6",
			"ADDRESS  NOW         AFTERWARDS",
			"eu/2     amqp://a/2  amqp://***@b, amqp://a/2",
			"dry run: 1 added",
		}},
		{"an unrouted address gets a route", "load", table + "new --> null", []string{
			"recently seen addresses that would go elsewhere: 1 of 6",
			"ADDRESS  NOW       AFTERWARDS",
			"new      unrouted  null",
			"dry run: 1 added",
		}},
		{"a message stays with its link's target", "apply", "add own amqp://c", []string{"no recently seen address would go elsewhere"}},
		{"a message stays with a target that loses its route", "apply", "add own amqp://c\ndelete-pattern same", []string{"own      null  unrouted"}},
		{"a target carries its messages along", "apply", "delete-pattern same", []string{
			"recently seen addresses that would go elsewhere: 2 of 6",
			"ADDRESS  NOW   AFTERWARDS",
			"own      null  unrouted",
			"same     null  unrouted",
			"dry run: 1 removed",
		}},
		{"the standby becomes the primary", "apply", "delete pair amqp://a\nadd pair amqp://a --pick first", []string{
			"pair     amqp://a, amqp://b (standby)  amqp://a (standby), amqp://b",
			"dry run: 1 added, 1 removed",
		}},
		{"a selector is shown, since properties are not known", "apply", "add new null --selector 'n > 1'", []string{"new      unrouted  null (if n > 1)"}},
		{"a new match mode is a difference", "load", "match: first\n" + table, []string{"match: all -> first"}},
		{"a route that only changes its place is shown once", "load", "same --> null\n" + strings.Replace(table, "same --> null\n", "", 1), []string{"> same --> null"}},
		{"a note moves nothing", "apply", "set same null --note n", []string{"no recently seen address would go elsewhere"}},
	} {
		got := runOn(router, c.input, c.verb, "-", "--dry-run")
		if want := "\n" + strings.Join(c.want, "\n") + "\n"; !strings.Contains(got, want) {
			t.Errorf("%s: the lines%sare not in\n%s", c.name, want, got)
		}
	}
	got := strings.Join(strings.Fields(runOn(router, "add new null", "apply", "-", "--dry-run", "-o", "json")), "")
	if want := `"rerouted":[{"address":"new","lastSeen":"2001-09-09T01:46:40Z","before":[],"after":["null"]}]`; !strings.Contains(got, want) {
		t.Errorf("%s is not in %s", want, got)
	}
}

func TestADryRunOfAVerbSaysHowManyLinksWouldMove(t *testing.T) {
	t.Parallel()
	router := newCoreCaller(t, access.RoleAdmin)
	managed := admin.NodeOf(router.core)
	managed.PreviewLinks = func(edit admin.LinkEdit) (int, []string) {
		if _, claim := edit.After.LookupLink("q", false); claim != routetable.ClaimLink {
			return 0, nil
		}
		return 2, []string{"a backlog stays behind"}
	}
	admin.SetNode(router.core, managed)
	got := runOn(router, "", "add", "q", "amqp://b", "--mode", "link", "--dry-run")
	if want := "warning: a backlog stays behind\nto make just this change, give --if-revision 0\n+ q --> amqp://b ; mode=link\n2 links would move\ndry run: 1 added\n"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := runOn(router, "", "add", "q", "amqp://b", "--dry-run"); strings.Contains(got, "would move") || !strings.Contains(got, "dry run: 1 added") {
		t.Errorf("a message route: %q", got)
	}
}

// unusedLog stands for the log of a cluster, to which a dry run proposes nothing.
type unusedLog struct{ admin.Log }

func (unusedLog) Sync() error { return nil }

func TestADryRunInAClusterSaysWhoseAddressesItCovers(t *testing.T) {
	t.Parallel()
	const notice = "cover only the member r,"
	router := newCoreCaller(t, access.RoleAdmin)
	if got := runOn(router, "add a null", "apply", "-", "--dry-run"); strings.Contains(got, notice) {
		t.Errorf("a single router prints %q", got)
	}
	admin.Replicate(router.core, routetable.New(), unusedLog{})
	if got := runOn(router, "add a null", "apply", "-", "--dry-run"); !strings.Contains(got, notice) {
		t.Errorf("%q is not in %q", notice, got)
	}
}
