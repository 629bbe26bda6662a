package routetable

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// editedTable returns a table at revision 8. It also has a learned route, which has no revision.
func editedTable(t *testing.T) *Table {
	table := New()
	ok := must(t)
	ok(table.Add("A", "h1", WithNote("one"))) // 1
	ok(table.Add("A", "H2:5672"))             // 2
	ok(table.Add("B", "h3"))                  // 3
	ok(table.Add("L", "link:1", WithOrigin("link:1")))
	ok(table.InsertBefore("A", "B", "h4", WithPick(PickFirst))) // 4
	ok(table.Set("A", "h1", WithWeight(3)))                     // 5
	ok(table.Replace("B", "h5"))                                // 6
	ok(table.DeletePattern("A"))                                // 7
	ok(table.SetMatch(MatchFirst))                              // 8
	return table
}

func TestARollbackRestoresTheRoutesInTheirOrder(t *testing.T) {
	table := editedTable(t)
	must(t)(table.Rollback(Author{}, 5))
	wantRoutes(t, table, "B --> h4 ; pick=first", "A --> h1 ; weight=3 ; note=one", "A --> H2:5672", "B --> h3", "L --> link:1 of link:1")
}

func TestARollbackRestoresTheMatchMode(t *testing.T) {
	table := editedTable(t)
	c := must(t)(table.Rollback(Author{}, 5))
	if got := table.Snapshot().Match(); got != MatchAll || !c.MatchSet {
		t.Errorf("the match mode is %v and MatchSet is %v, want %v and true", got, c.MatchSet, MatchAll)
	}
}

func TestARollbackIsANewRevisionWithOnlyTheDifference(t *testing.T) {
	c := must(t)(editedTable(t).Rollback(Author{}, 5))
	if c.Revision != 9 {
		t.Errorf("the rollback has revision %d, want 9", c.Revision)
	}
	if len(c.Added) != 3 || len(c.Removed) != 1 || len(c.Updated) != 0 {
		t.Errorf("the rollback adds %d routes, removes %d and updates %d, want 3, 1 and 0", len(c.Added), len(c.Removed), len(c.Updated))
	}
}

func TestARestoredRouteDoesNotTakeTheIDOfAnother(t *testing.T) {
	table := editedTable(t)
	isTaken := map[uint64]bool{}
	for r := range table.Snapshot().Routes() {
		isTaken[r.ID] = true
	}
	for _, r := range must(t)(table.Rollback(Author{}, 5)).Added {
		if isTaken[r.ID] {
			t.Errorf("%s came back with the id %d, want one that no other route has", r.Pattern, r.ID)
		}
	}
}

func TestARollbackIsInTheHistory(t *testing.T) {
	table := editedTable(t)
	must(t)(table.Rollback(Author{User: "alice"}, 5))
	r := table.History(0, 1)[0]
	if r.Command != "rollback 5" || r.User != "alice" {
		t.Errorf(`the history has %q by %q, want "rollback 5" by alice`, r.Command, r.User)
	}
	if r.Added != 3 || r.Removed != 1 {
		t.Errorf("the history has %d added and %d removed, want 3 and 1", r.Added, r.Removed)
	}
}

func TestARollbackCanBeRolledBack(t *testing.T) {
	table := editedTable(t)
	must(t)(table.Rollback(Author{}, 5))
	must(t)(table.Rollback(Author{}, 8))
	wantRoutes(t, table, "B --> h5", "B --> h3", "L --> link:1 of link:1")
	if got := table.Snapshot().Match(); got != MatchFirst {
		t.Errorf("the match mode is %v, want %v", got, MatchFirst)
	}
}

func TestARollbackThatChangesNothingSaysWhy(t *testing.T) {
	table := editedTable(t)
	must(t)(table.Rollback(Author{}, 5))
	must(t)(table.Rollback(Author{}, 8))
	for revision, note := range map[uint64]string{
		10: "the table is at revision 10 already",
		8:  "the table is as it was at revision 8 already",
	} {
		c := must(t)(table.Rollback(Author{}, revision))
		if c.Changed() || c.Revision != 10 || c.Note != note {
			t.Errorf("a rollback to %d: got %+v, want no change, revision 10 and the note %q", revision, c, note)
		}
	}
}

func TestARollbackToZeroLeavesOnlyLearnedRoutes(t *testing.T) {
	table := editedTable(t)
	must(t)(table.Rollback(Author{}, 5))
	must(t)(table.Rollback(Author{}, 8))
	must(t)(table.Rollback(Author{}, 0))
	wantRoutes(t, table, "L --> link:1 of link:1")
}

func TestAFutureRevisionIsRefused(t *testing.T) {
	table := editedTable(t)
	_, err := table.Rollback(Author{}, 9)
	wantRefused(t, err, "there is no revision 9 yet, the table is at 8")
	_, err = table.Diff(9, 0)
	wantRefused(t, err, "there is no revision 9 yet")
}

func TestARollbackInABatchIsRefused(t *testing.T) {
	_, err := editedTable(t).Apply(Op{Verb: VerbRollback, To: 1}, Op{Verb: VerbClear})
	wantRefused(t, err, "a rollback cannot be part of a batch")
}

func TestARollbackThatExpectsAnEarlierRevisionIsAConflict(t *testing.T) {
	_, err := editedTable(t).Apply(Op{Verb: VerbRollback, To: 1, IfRevision: new(uint64(1))})
	if _, isConflict := errors.AsType[*ConflictError](err); !isConflict {
		t.Errorf("got %v, want a conflict", err)
	}
}

func TestARollbackThatWouldCompleteALoopIsRefused(t *testing.T) {
	table := New()
	must(t)(table.Add("N", "route:M"))
	must(t)(table.Delete("N", "route:M"))
	must(t)(table.Add("M", "route:N", WithOrigin("peer:B/1/s")))
	before := table.Snapshot()
	if _, err := table.Rollback(Author{}, 1); err == nil || table.Snapshot() != before {
		t.Errorf("got %v, want a refusal that changes nothing", err)
	}
}

// tableWithATakenPlace returns a table in which a learned route stands where B stood at revision 3.
func tableWithATakenPlace(t *testing.T) *Table {
	table := New()
	ok := must(t)
	ok(table.Add("A", "h"))
	ok(table.Add("C", "h"))
	ok(table.InsertAfter("A", "B", "h"))
	ok(table.Delete("B", "h"))
	ok(table.InsertAfter("A", "L", "link:1", WithOrigin("link:1")))
	return table
}

func TestARestoredRouteGoesBehindOneThatHasTakenItsPlace(t *testing.T) {
	table := tableWithATakenPlace(t)
	must(t)(table.Rollback(Author{}, 3))
	wantRoutes(t, table, "A --> h", "L --> link:1 of link:1", "B --> h", "C --> h")
}

// renumberedTable returns a table at revision 6. After revision 5, so many learned routes were
// inserted at one place that the table had to renumber its routes.
func renumberedTable(t *testing.T) *Table {
	table := tableWithATakenPlace(t)
	ok := must(t)
	ok(table.Rollback(Author{}, 3))
	for i := range 40 {
		ok(table.InsertAfter("A", "M", fmt.Sprint("link:", i), WithOrigin("link:2")))
	}
	ok(table.Withdraw("link:2"))
	ok(table.ReplaceAll("C", []string{"h2", "h"}))
	return table
}

func TestARenumberingIsNoRevision(t *testing.T) {
	table := renumberedTable(t)
	if listed, entries := len(table.History(0, 0)), len(table.history.entries); listed != 6 || entries <= 6 {
		t.Errorf("the history lists %d of %d entries, want 6 of more than 6", listed, entries)
	}
}

func TestADiffReachesPastARenumbering(t *testing.T) {
	d, err := renumberedTable(t).Diff(2, 6)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := diffText(t, d), "+ B --> h\n+ C --> h2\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestARollbackReachesPastARenumbering(t *testing.T) {
	table := renumberedTable(t)
	before := table.Generation()
	must(t)(table.Rollback(Author{}, 2))
	wantRoutes(t, table, "A --> h", "L --> link:1 of link:1", "C --> h")
	must(t)(table.Rollback(Author{}, 6))
	wantRoutes(t, table, "A --> h", "L --> link:1 of link:1", "B --> h", "C --> h2", "C --> h")
	if got := table.Generation(); got <= before {
		t.Errorf("the generation is %d, want more than %d", got, before)
	}
}

// If a table without configured routes is renumbered, its positions begin again. The positions of
// restored routes must then not be given to new ones.
func TestRollbackPastANewBeginning(t *testing.T) {
	table := New()
	ok := must(t)
	for i := range 60 {
		ok(table.Add("A", fmt.Sprint("h", i)))
	}
	ok(table.Clear())
	ok(table.Add("L", "link:0", WithOrigin("link:1")))
	for i := range 33 {
		ok(table.InsertAfter("L", "L", fmt.Sprint("link:", i), WithOrigin("link:1")))
	}
	ok(table.Withdraw("link:1"))
	ok(table.Rollback(Author{}, 60))
	ok(table.Add("B", "h"))
	if routes := routeTexts(table.Snapshot()); routes[60] != "B --> h" || routes[59] != "A --> h59" {
		t.Errorf("got\n%s\nwant the new route B last", strings.Join(routes, "\n"))
	}
	checkTable(t, table.Snapshot())
}

func TestDiffText(t *testing.T) {
	const base = "match: all\nA --> h1\nB --> h2\nC --> amqp://u:p@h3 ; weight=2\nD --> h4\n"
	tests := []struct{ name, file, want string }{
		{"the same", base, ""},
		{"a row less", "A --> h1\nC --> amqp://u:p@h3 ; weight=2\nD --> h4\n", "- B --> h2\n"},
		{"a row more", strings.Replace(base, "C", "X --> y ; fallback\nC", 1), "+ X --> y ; fallback\n"},
		{"another address", strings.Replace(base, "h2", "h9", 1), "- B --> h2\n+ B --> h9\n"},
		{"an address of other text", strings.Replace(base, "h2", "H2:5672", 1), "- B --> h2\n+ B --> H2:5672\n"},
		{"columns", strings.Replace(base, "weight=2", "retry=0", 1), "- C --> amqp://***@h3 ; weight=2\n+ C --> amqp://***@h3 ; retry=0\n"},
		{"one row moved down", "B --> h2\nC --> amqp://u:p@h3 ; weight=2\nA --> h1\nD --> h4\n", "> A --> h1\n"},
		{"one row moved up", "D --> h4\nA --> h1\nB --> h2\nC --> amqp://u:p@h3 ; weight=2\n", "> D --> h4\n"},
		{"the match mode", strings.Replace(base, "all", "first", 1), "match: all -> first\n"},
		{"nothing left", "match: first\n", "match: all -> first\n- A --> h1\n- B --> h2\n- C --> amqp://***@h3 ; weight=2\n- D --> h4\n"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			table := tableOf(t, base)
			f, err := ParseFile("", []byte(test.file))
			if test.name == "nothing left" {
				f, err = &File{Match: MatchFirst}, nil
			}
			if err != nil {
				t.Fatal(err)
			}
			d, err := table.Snapshot().DiffFile(f)
			if err != nil {
				t.Fatal(err)
			}
			if got := diffText(t, d); got != test.want {
				t.Errorf("of the file, got\n%swant\n%s", got, test.want)
			}
			if _, err := table.LoadFile(f, LoadReplace); err != nil {
				t.Fatal(err)
			}
			if d, err = table.Diff(1, table.Revision()); err != nil {
				t.Fatal(err)
			}
			if got := diffText(t, d); got != test.want {
				t.Errorf("of the revisions, got\n%swant\n%s", got, test.want)
			}
		})
	}
}

func TestADiffOfAFileIgnoresOrigins(t *testing.T) {
	table := New()
	must(t)(table.Add("A", "h", WithOrigin("file:x")))
	must(t)(table.Add("B", "h", WithOrigin(OriginCluster)))
	must(t)(table.Add("C", "h", WithOrigin(OriginCluster)))
	must(t)(table.Add("L", "link:1", WithOrigin("link:1")))
	d, err := table.Snapshot().DiffFile(&File{Routes: []Route{NewRoute("C", "h"), NewRoute("A", "h")}})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := diffText(t, d), ""; got != want { // an edit keeps a route's origin
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestADiffRefusesABadAddress(t *testing.T) {
	_, err := New().Snapshot().DiffFile(&File{Routes: []Route{NewRoute("C", "h:x")}})
	if err == nil {
		t.Error("got no error for the address h:x, want a refusal")
	}
}
