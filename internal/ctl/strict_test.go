package ctl

import (
	"os"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestALoadRunsTheExpectTestsOfItsFile(t *testing.T) {
	t.Parallel()
	const failing = "match: all\nroutes:\n  - {pattern: orders, address: null}\nexpect:\n  - {address: other, hops: []}\n\n  - {address: orders, hops: ['amqp://b']}\n"
	const failure = "line 7: expect test failed: orders: got null, want amqp://b"
	router := newCoreCaller(t, access.RoleOperator)
	file := writeTemp(t, "t.routes", "kept --> null\n")
	for name, load := range map[string]func(flags ...string) string{
		"a router": func(flags ...string) string { return runOn(router, failing, append(flags, "load", "-")...) },
		"a file": func(flags ...string) string {
			return runOn(nil, failing, append(flags, "--file", file, "load", "-")...)
		},
	} {
		wantParts(t, name, load("--strict=true"), "the file is refused | "+failure)
		wantParts(t, name, load("--strict=true", "--dry-run=true"), "the file is refused")
		wantParts(t, name, load("--dry-run=true"), "warning: "+failure+" | dry run: 1 added")
		wantParts(t, name, load(), "warning: "+failure+" | 1 added")
	}
	if _, err := router.core.Do(admin.Caller{}, admin.Subscribe{Origin: "link:1", Pattern: "orders", Address: "link:1", Pick: routetable.PickAny}); err != nil {
		t.Fatal(err)
	}
	wantParts(t, "a merge sees the table, but no receiver", runOn(router, "x --> route:orders\nexpect: x --> null", "load", "-", "--merge", "--strict"), "1 added")
	wantParts(t, "a merge can fail by it", runOn(router, "* --> amqp://b\nexpect: x --> amqp://b\nexpect: orders -->", "load", "-", "--merge", "--strict"), "refused | line 3: ")
	wantParts(t, "a large file", runOn(router, largeTable()+"expect: nobody --> null\n", "load", "-", "--strict"), "refused | line 602: expect test failed")
}

func TestAnEditLeavesASpreadsheetAsItIs(t *testing.T) {
	t.Parallel()
	const text = "Routes\npattern;address\na;null\n"
	file := writeTemp(t, "t.csv", text)
	wantParts(t, "add", runOn(nil, "", "--file", file, "add", "b", "null"), "does not write CSV")
	if got, err := os.ReadFile(file); err != nil || string(got) != text {
		t.Errorf("the file is %q, %v", got, err)
	}
	wantParts(t, "store", runOn(nil, "", "--file", file, "store", "-"), "pattern: a")
}

func TestADryRunOfADrainChangesNothing(t *testing.T) {
	t.Parallel()
	core, host := startRouter(t)
	run := func(args ...string) string {
		stdout, stderr, _ := routectl(t, append(args, "--url", "amqp://operator:secret@"+host)...)
		return stdout + stderr
	}
	run("split", "p", "amqp://127.0.0.1:1=9", "null=1")
	managed := admin.NodeOf(core)
	managed.Recent = func() []admin.SeenAddress { return []admin.SeenAddress{{Address: "p"}} }
	managed.PreviewLinks = func(admin.LinkEdit) (int, []string) { return 3, nil }
	admin.SetNode(core, managed)
	wantParts(t, "drain", run("drain", "amqp://127.0.0.1:1", "--dry-run"), "3 links would move | amqp://127.0.0.1:1 (drained), null | dry run: | would be drained")
	wantParts(t, "undrain", run("undrain", "amqp://127.0.0.1:1", "--dry-run"), "dry run: nothing changed")
	wantParts(t, "rollback", run("rollback", "0", "--dry-run"), "3 links would move | dry run: 2 removed")
	if got := core.Table().Revision(); got != 1 {
		t.Errorf("the table is at revision %d", got)
	}
}

func TestAFailedExpectationShowsNoPassword(t *testing.T) {
	const file = "pay --> amqp://ann:secret@a/q\nexpect: pay --> amqp://ann:secret@b/q\n"
	for _, output := range []string{"table", "json"} {
		got := runOn(nil, file, "test", "-", "-o", output)
		if strings.Contains(got, "secret") || !strings.Contains(got, "amqp://***@b/q") {
			t.Errorf("-o %s: got %s", output, got)
		}
	}
}
