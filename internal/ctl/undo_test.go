package ctl

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func runWords(router caller, line string) string { return runOn(router, "", strings.Fields(line)...) }

func TestUndoRestoresTheTableAfterAnyEditOfOnePattern(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	oneOf := func(list ...string) string { return list[random.IntN(len(list))] }
	router := newCoreCaller(t, access.RoleOperator)
	undone := 0
	for range 80 {
		pattern := oneOf("p", "p", "q", "r*")
		x := oneOf("a", "b", "c", "d")
		y := oneOf("a", "b", "e")
		columns := oneOf("", "--pick first", "--pick any", "--pick any --balance hash --hash-key k", "--order 1", "--retry 0 --note n", "--optional")
		line := fmt.Sprintf(oneOf(
			"add %[1]s %[2]s %[4]s", "insert %[1]s %[2]s --before q %[4]s", "set %[1]s %[2]s %[4]s", "replace %[1]s %[2]s %[4]s",
			"replace-all %[1]s %[2]s %[3]s %[4]s", "split %[1]s %[2]s=9 %[3]s=1", "delete %[1]s %[2]s", "delete-pattern %[1]s",
		), pattern, x, y, columns)
		before := tableText(router.core)
		revision := router.core.Table().Revision()
		runWords(router, line)
		after := tableText(router.core)
		if router.core.Table().Revision() == revision {
			continue
		}
		for _, want := range []string{before, after} { // The second undo takes back the first.
			said := runWords(router, "undo "+pattern)
			if got := tableText(router.core); got != want {
				t.Fatalf("%s\nled from\n%s\nto\n%s\nundo said %sand left\n%s\nwant\n%s", line, before, after, said, got, want)
			}
		}
		undone++
	}
	if undone < 25 {
		t.Errorf("only %d edits changed the table", undone)
	}
}

func TestHistoryAndUndoOfOnePattern(t *testing.T) {
	t.Parallel()
	router := newCoreCaller(t, access.RoleOperator)
	for _, step := range [][2]string{
		{"undo p", "nothing to undo"},
		{"history p", "no recent changes"},
		{"add p amqp://u:secret@a --pick first", "revision 1"},
		{"delete-pattern p", "revision 2"},
		{"add * null", "revision 3"},
		{"history p", "revision 2 2026-11-30 12:00:00Z u at 127.0.0.1:4711 delete-pattern p ***@a removed - p --> amqp://***@a ; pick=first revision 1"},
		{"history p --limit 1 -o json", `"change": "removed" | "total": 1`},
		{"undo p --dry-run", "this takes back revision 2 | --if-revision 3 | + p --> amqp://***@a | dry run: 1 added"},
		{"undo p --if-revision 2", "the table is at revision 3, not 2"},
		{"undo p --if-revision 3 -o json", `"revision": 4 | "undone": 2`},
		{"history --limit 1", "undo p"},
		{"undo p --file t", "needs a router"},
	} {
		wantParts(t, step[0], runWords(router, step[0]), step[1])
	}
	if got, want := tableText(router.core), "p --> amqp://u:secret@a ; pick=first\n* --> null"; got != want {
		t.Errorf("the table is\n%s\nwant\n%s", got, want)
	}
	router.as.Scope, _ = routetable.NewScope([]string{"own"}, nil)
	runWords(router, "add own null")
	wantParts(t, "another's name", runWords(router, "undo p"), "outside this user's edit list")
	wantParts(t, "its own name", runWords(router, "undo own"), "1 removed")
	router.as.Role = access.RoleViewer
	wantParts(t, "a viewer", runWords(router, "undo own"), "operator")
}

func TestUndoKeepsARouteWithItsFile(t *testing.T) {
	t.Parallel()
	router := newCoreCaller(t, access.RoleOperator)
	route := routetable.NewRoute("p", "a")
	route.Pick = routetable.PickFirst
	load := routetable.Op{Verb: routetable.VerbLoad, Origin: "file:t", Routes: []routetable.Route{route}}
	if _, err := router.core.Do(admin.Caller{}, admin.LoadFiles{Ops: []routetable.Op{load}}); err != nil {
		t.Fatal(err)
	}
	for _, edit := range []string{"delete p a", "set p a --pick any", "replace p b"} {
		runWords(router, edit)
		runWords(router, "undo p")
		wantParts(t, edit, runWords(router, "list"), "p a first file:t")
	}
}

func TestUndoRefusesToUndoAMove(t *testing.T) {
	inBubble(t, "a move, and an edit that gave a route its note", func(t *testing.T, m *movingRouter) {
		m.move()
		wantParts(t, "the move", runWords(m, "undo orders"), "is a step of routectl move")
		runOn(m, "", "add", "jobs", "amqp://new/jobs", "--mode", "link", "--note", "moved from amqp://old")
		said := runWords(m, "undo jobs")
		wantParts(t, "the note", said, "undo: only a move undoes a move")
		if strings.Contains(said, "--force") {
			t.Errorf("undo has no --force: %s", said)
		}
	})
}

func TestUndoingASwapAddsAndRemovesNothing(t *testing.T) {
	t.Parallel()
	router := newCoreCaller(t, access.RoleOperator)
	runOn(router, failoverTable, "load", "-")
	runWords(router, "replace-all p b a --pick first")
	wantParts(t, "a swap", runWords(router, "undo p"), "revision 2 1 changed (revision 3)")
	runWords(router, "replace p c --pick first")
	wantParts(t, "a replacement", runWords(router, "undo p"), "1 added, 1 removed")
}
