package cluster

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestConcurrentEditsAtAllMembersHaveOneOrder(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b", "c")
	const writers, each = 6, 10
	var revisions sync.Map
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			r := all[w%len(all)]
			for i := range each {
				c, err := r.edit(adding(fmt.Sprint("p", w, "-", i)))
				if _, twice := revisions.LoadOrStore(c.Revision, true); err != nil || twice || r.table.Snapshot().Row(c.Added[0].ID) == nil {
					t.Errorf("revision %d: %v; given twice: %v", c.Revision, err, twice)
				}
			}
		})
	}
	wg.Wait()
	awaitAgreement(t, all...)
	for _, r := range all[0].Reports() {
		if r.State != StateUnreachable && (r.Revision != writers*each || r.Checksum != all[1].table.Snapshot().Checksum()) {
			t.Errorf("%+v", r)
		}
	}
}

func TestOneOfSeveralConditionalEditsWins(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b", "c")
	var byRevision, byCheck atomic.Int32
	var wg sync.WaitGroup
	for _, r := range all {
		wg.Go(func() {
			_, err := r.edit(admin.Apply{Commands: []admin.Command{adding(r.options.Name)}, IfRevision: new(uint64(0))})
			if _, conflict := errors.AsType[*routetable.ConflictError](err); err == nil {
				byRevision.Add(1)
			} else if !conflict {
				t.Errorf("an edit at revision 0: got %v, want success or a conflict", err)
			}
			_, err = r.edit(admin.SetObject{Name: "o", Text: r.options.Name, Check: func(s *routetable.Snapshot) error {
				if s.Objects()["o"] != "" {
					return os.ErrExist
				}
				return nil
			}})
			if err == nil {
				byCheck.Add(1)
			}
		})
	}
	wg.Wait()
	if awaitAgreement(t, all...); byRevision.Load() != 1 || byCheck.Load() != 1 || all[0].table.Revision() != 2 {
		t.Errorf("%d and %d edits won, and the revision is %d", byRevision.Load(), byCheck.Load(), all[0].table.Revision())
	}
}

func TestTableFilesAndReceiversStayLocal(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	a, b := all[0], all[1]
	file := routetable.Op{Verb: routetable.VerbLoad, Origin: "file:f", Routes: []routetable.Route{routetable.NewRoute("both", "null")}}
	for _, cmd := range []admin.Command{admin.LoadFiles{Ops: []routetable.Op{file}}, admin.Subscribe{Origin: "link:1", Pattern: "receiver", Address: "link:1"}} {
		_, err := a.edit(cmd)
		check(t, err)
	}
	b.add("both", "shared")
	a.expect("both receiver both shared")
	_, err := a.edit(admin.Rollback{To: 0})
	check(t, err)
	a.expect("both receiver")
	b.expect("")
	if c, _ := a.edit(admin.Delete{Pattern: "both", Address: "null"}); c.Revision != 3 || !strings.Contains(c.Note, "file:f") {
		t.Errorf("%+v", c)
	}
	if _, err := a.edit(admin.Apply{Commands: []admin.Command{adding("x"), admin.Clear{Origin: "link:1"}}}); statusOf(err) != admin.StatusBadRequest {
		t.Errorf("an edit of both kinds: %v", err)
	}
	awaitAgreement(t, a, b)
}

func TestSnapshotsBoundTheLogAndBringOthersUpToDate(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	a := newRouter(t, conn, "a")
	a.options.SnapshotEvery = 10
	a.start().await(StateOK)
	behind := startMembers(t, conn, "behind")[0]
	a.add("first")
	behind.expect("first")
	behind.stop()
	load := &routetable.File{}
	for i := range 30 { // Together they need more than one chunk.
		r := routetable.NewRoute(fmt.Sprint("big", i), "null")
		r.Note = strings.Repeat("n", chunkBytes/20)
		load.Routes = append(load.Routes, r)
	}
	if c, err := a.edit(admin.Load{File: load}); err != nil || c.Revision != 2 || len(c.Added) != len(load.Routes) {
		t.Fatalf("revision %d: %v", c.Revision, err)
	}
	eventually(t, "the log is trimmed past the stopped member", func() bool {
		a.add(fmt.Sprint("p", a.table.Revision()))
		state, _ := conn.Log("test").State(context.Background())
		return state.First > 6
	})
	joining := startMembers(t, conn, "joining")[0]
	awaitAgreement(t, a, behind.start().await(StateOK), joining)
	_, err := joining.edit(admin.Rollback{To: 1})
	check(t, err)
	behind.expect("first")
}

func TestAShorterOrDifferentLogIsNoticed(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	all := startMembers(t, conn, "a", "b")
	a, b := all[0], all[1]
	a.add("x")
	b.expect("x")
	b.stop()
	a.add("lost")
	a.stop()
	loseTail(t, conn, 1)
	a.start().await(StateDiverged).expectRefusal("shorter")
	a.stop()
	b.start().await(StateOK).add("fork", "more")
	a.start().await(StateDiverged).expectRefusal("different")
	a.expect("x lost")
	a.expectNoReseed("b would lose edits up to its revision 3", "each have changes of their own")
	b.expectNoReseed("a would lose edits up to its revision 2", "each have changes of their own")
	check(t, b.Reseed(operator, true))
	a.await(StateOK).expect("x fork more")
	expectSaved(t, a, "lost")
}

func expectSaved(t *testing.T, r *router, pattern string) {
	t.Helper()
	names, _ := filepath.Glob(filepath.Join(r.options.State, "replaced-*.routes"))
	if len(names) != 1 {
		t.Fatalf("saved tables: %q", names)
	}
	f, err := routetable.ReadFile(names[0])
	if err != nil || !slices.ContainsFunc(f.Routes, func(r routetable.Route) bool { return r.Pattern == pattern }) {
		t.Fatalf("the saved table lacks %s: %v", pattern, err)
	}
}

func TestASingleRouterGivesAnUnusedClusterItsTableAndHistory(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	empty := startMembers(t, conn, "empty")[0]
	first := newRouter(t, conn, "first").editAlone("x", "y").start().await(StateOK)
	empty.expect("x y")
	_, err := empty.edit(admin.Rollback{To: 1})
	check(t, err)
	first.expect("x")
	same := newRouter(t, conn, "same").editAlone("x").start().await(StateOK)
	awaitAgreement(t, first, empty, same)
}

func TestAMemberWithADifferentTableIsRefused(t *testing.T) {
	t.Parallel()
	conn := newNATS(t)
	a := newRouter(t, conn, "a").editAlone("theirs").start().await(StateOK)
	b := newRouter(t, conn, "b").editAlone("own").start().await(StateRefused)
	b.expectRefusal("--discard-table")
	switch err := b.Join(false); {
	case err == nil:
		t.Fatal("a join with a different table succeeds, want it refused")
	case b.patterns() != "own" || a.patterns() != "theirs":
		t.Fatalf("after the refused join, b has %q and a has %q, want own and theirs", b.patterns(), a.patterns())
	case len(a.members()) != 1:
		t.Fatalf("after the refused join, a has the members %v, want one", a.members())
	}
	check(t, b.Join(true))
	b.expect("theirs")
	expectSaved(t, b, "own")

	// So is a member that was edited outside the cluster.
	b.stop()
	check(t, Leave(b.options.State, slog.New(slog.DiscardHandler)))
	b.editAlone("alone").start().await(StateRefused).expect("theirs alone")
}

func TestAMemberThatHasLostItsKeyEnrolsWithANewOne(t *testing.T) {
	t.Parallel()
	all := startMembers(t, newNATS(t), "a", "b")
	a, b := all[0], all[1]
	old := a.self
	a.stop()
	names, _ := filepath.Glob(filepath.Join(Directory(a.options.State), "*"+keyValue))
	if len(names) != 1 {
		t.Fatalf("files of the key: %q", names)
	}
	if info, err := os.Stat(names[0]); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file of the key: %v, %v", info, err)
	}
	check(t, os.Truncate(names[0], 5))
	if a.start().await(StateOK).self == old {
		t.Error("the key is the same")
	}
	eventually(t, "b has the new key", func() bool { return slices.Equal(b.members(), []Peer{a.self, b.self}) })
}

func TestFormatVersion1IsStillRead(t *testing.T) {
	t.Parallel()
	const fixture, checksum = "testdata/version1", "909247bc5cb7265567620b95adb24faf"
	conn, ctx := newNATS(t), context.Background()
	a := newRouter(t, conn, "a")
	a.options.NodeID, a.conn = "a", newNATS(t)
	check(t, os.CopyFS(a.options.State, os.DirFS(fixture+"/state")))
	if a.start().expectPeers("a"); a.table.Snapshot().Checksum() != checksum {
		t.Fatalf("the stored table has %q, with the checksum %s", a.patterns(), a.table.Snapshot().Checksum())
	}
	stopped := a.Member
	a.stop()

	log, id := conn.Log("test"), stopped.replica.roster.Log
	check(t, log.Create(ctx, id))
	for _, kind := range []string{"chunks", "entries"} {
		names, _ := filepath.Glob(fixture + "/" + kind + "/*")
		for _, name := range names {
			data, err := os.ReadFile(name)
			check(t, err)
			if e, _ := decodeEntry(data); kind == "entries" {
				err = log.Append(ctx, id, e.kind(), e.Seq, data)
			} else {
				_, err = log.PutChunk(ctx, filepath.Base(name), data)
			}
			check(t, err)
		}
	}
	a.conn = conn
	awaitAgreement(t, a.start().await(StateOK), startMembers(t, conn, "joining")[0])
}

func FuzzDecodeEntry(f *testing.F) {
	f.Add(marshal(&entry{Seq: 1, Edits: []edit{{User: "u", Blob: &blob{}}}, Join: &Peer{}, Snapshot: &snapshot{}}))
	f.Fuzz(func(t *testing.T, body []byte) {
		data := append([]byte{formatVersion}, body...)
		sum := sha256.Sum256(data)
		if _, err := decodeEntry(append(data, sum[:]...)); err != nil && !errors.Is(err, errNewerFormat) {
			t.Fatal(err)
		}
		sum[0]++
		if _, err := decodeEntry(append(data, sum[:]...)); stateOf(err) != StateDiverged {
			t.Fatalf("a damaged entry: %v", err)
		}
	})
}

func TestAnEntryThatACrashInterruptedGoesOnWhereItStopped(t *testing.T) {
	t.Parallel()
	e := &entry{Seq: 1}
	for _, op := range []routetable.Op{{Route: routetable.NewRoute("x", "null")}, {Verb: routetable.VerbRollback}, {Route: routetable.NewRoute("y", "null")}} {
		ops, err := routetable.AppendOps(nil, []routetable.Op{op})
		check(t, err)
		e.Edits = append(e.Edits, edit{Ops: ops})
	}
	e.encode()
	r := &replica{table: routetable.New()}
	var before requestBatch
	for i := range 2 {
		check(t, before.addEdit(&e.Edits[i], position{Done: i + 1, Next: &e.checksum}))
	}
	r.table.PlanAll(before.requests)
	check(t, r.readMarks())
	if other := (&entry{Seq: 1}); r.position.precedes(other) || !r.position.precedes(e) {
		t.Error("the position does not name the interrupted entry")
	}
	if _, err := r.apply([]*entry{e}); err != nil || r.table.Revision() != 3 || r.position.Seq != 1 {
		t.Errorf("revision %d at %+v: %v", r.table.Revision(), r.position, err)
	}
}

func TestAFailedDiskDoesNotSayThatNothingWasChanged(t *testing.T) {
	err := fmt.Errorf("apply: %w", &routetable.StateError{Err: errors.New("no space left")})
	if got := findingOf(err).String(); strings.Contains(got, "nothing was changed") || !strings.Contains(got, "no space left") {
		t.Error(got)
	}
}
