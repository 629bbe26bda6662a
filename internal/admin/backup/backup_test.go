package backup

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

var rewrite = flag.Bool("rewrite", false, "write the fixture of the current format version")

const originalID = "00112233aabbccdd"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func add(pattern, origin string) routetable.Op {
	return routetable.Op{Verb: routetable.VerbAdd, Route: routetable.Route{Pattern: pattern, Address: "null", Origin: origin}}
}

// newMember returns a member whose own routes lie before, between and behind the cluster's.
func newMember(t testing.TB) *Router {
	shared, own := routetable.New(), routetable.New()
	own.Follow(shared)
	for _, name := range []string{"file1", "shared1", "file2", "shared2", "file3"} {
		if strings.HasPrefix(name, "file") {
			must(own.Apply(add(name, "file:site.routes")))
		} else {
			must(own.Apply(must(shared.Apply(add(name, ""))).Mirror()))
		}
	}
	grants, keys := routetable.New(), t.TempDir()
	must(grants.Apply(add("private", "")))
	if err := os.WriteFile(filepath.Join(keys, "c1.key"), []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	return &Router{
		Manifest: Manifest{Router: "a", NodeID: originalID, Cluster: "east"},
		Table:    own, Grants: grants, Keys: keys, Shared: func() *routetable.Table { return shared },
	}
}

func take(t testing.TB, r *Router) []byte {
	var file bytes.Buffer
	if err := must(r.capture(time.Unix(1e9, 0)))(&file); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func patternsOf(table *routetable.Table) string {
	var patterns []string
	for r := range table.Snapshot().Routes() {
		patterns = append(patterns, r.Pattern)
	}
	return strings.Join(patterns, " ")
}

func TestTheCopyOfAMemberIsASingleRouter(t *testing.T) {
	t.Parallel()
	const fixture = "testdata/version1.backup"
	fresh := take(t, newMember(t))
	if *rewrite {
		must(0, os.WriteFile(fixture, fresh, 0o644))
	}
	for name, file := range map[string][]byte{"fresh": fresh, "of version 1": must(os.ReadFile(fixture))} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "state")
			x := must(Restore(iotest.OneByteReader(bytes.NewReader(file)), dir, false))
			table, grants := must(routetable.Open(dir, nil)), must(routetable.Open(filepath.Join(dir, "mesh", "grants"), nil))
			defer table.Close()
			defer grants.Close()
			if id := must(admin.ParseNodeID(must(table.ReadValue(admin.NodeValue)))); id == originalID || id != x.NodeID {
				t.Errorf("node id %s, reported as %s", id, x.NodeID)
			}
			if got := patternsOf(table); got != "file1 shared1 file2 shared2 file3" || table.Revision() != 2 || table.Snapshot().IsMirror() {
				t.Errorf("routes %s at revision %d", got, table.Revision())
			}
			if key := must(os.ReadFile(filepath.Join(dir, "mesh", "keys", "c1.key"))); string(key) != "secret" || patternsOf(grants) != "private" {
				t.Errorf("key %q, grants %s", key, patternsOf(grants))
			}
			must(table.Apply(routetable.Op{Verb: routetable.VerbRollback, To: 1}))
			if got := patternsOf(table); got != "file1 shared1 file2 file3" {
				t.Errorf("after a rollback: %s", got)
			}
		})
	}
}

func TestEveryChangedOrMissingByteIsNoticed(t *testing.T) {
	t.Parallel()
	file := take(t, newMember(t))
	for i := 0; i < len(file); i += 1 + min(i, len(file)-i)/64 {
		changed := slices.Clone(file)
		changed[i] ^= 1
		for _, bad := range [][]byte{changed, file[:i], append(slices.Clone(file), file[i])} {
			if _, err := Copy(io.Discard, bytes.NewReader(bad)); err == nil {
				t.Fatalf("damage at byte %d of %d is accepted", i, len(bad))
			}
		}
	}
}

func TestARefusedBackupLeavesNothing(t *testing.T) {
	t.Parallel()
	made := func(parts ...part) []byte {
		var file bytes.Buffer
		must(0, writeFile(&file, append(parts, fixedPart(manifestPart, []byte(`{"nodeId":"`+originalID+`"}`)))))
		return file.Bytes()
	}
	good := take(t, newMember(t))
	for want, file := range map[string][]byte{
		"it is empty":          nil,
		"routectl load":        []byte("orders --> null\n"),
		"damaged or truncated": good[:len(good)-1],
		`format version "2"`:   bytes.Replace(good, []byte("backup 1"), []byte("backup 2"), 1),
		"lacks its table":      made(),
		"does not know":        made(fixedPart(keysPrefix+"../key", nil)),
		"restore the table":    made(fixedPart(keysPrefix+"key", nil), fixedPart(tablePart, []byte{1, 2, 3})),
	} {
		parent := t.TempDir()
		for _, dir := range []string{parent, filepath.Join(parent, "new", "state")} {
			_, err := Restore(bytes.NewReader(file), dir, false)
			if left := must(namesIn(parent)); err == nil || !strings.Contains(err.Error(), want) || len(left) > 0 {
				t.Errorf("error %v, want %q; left %q", err, want, left)
			}
		}
	}
}

func statusOf(_ map[string]any, err error) int {
	if refused, ok := errors.AsType[*admin.Error](err); ok {
		return refused.Status
	}
	return admin.StatusOK
}

var boss = admin.Caller{Role: access.RoleAdmin}

func TestABackupHasNoEditThatFollowsItsBeginning(t *testing.T) {
	t.Parallel()
	r := Router{Manifest: Manifest{NodeID: originalID}, Table: routetable.New(), Grants: routetable.New()}
	var ops []routetable.Op
	for i := range 3000 {
		ops = append(ops, add(fmt.Sprintf("%0200d", i), ""))
	}
	must(r.Table.Apply(ops...))
	want := patternsOf(r.Table)
	s := NewService(r, slog.New(slog.DiscardHandler))
	defer s.Close()
	session := admin.Arguments(must(s.Operate(boss, OpBegin, nil)))
	var file bytes.Buffer
	for more := true; more; {
		must(r.Table.Apply(add(fmt.Sprint("later", file.Len()), "")))
		chunk := must(s.Operate(boss, OpNext, session))
		file.Write(chunk["data"].([]byte))
		more = chunk["more"].(bool)
	}
	if file.Len() < 2*chunkBytes {
		t.Fatalf("%d bytes are too few chunks", file.Len())
	}
	dir := t.TempDir()
	x := must(Restore(&file, dir, true))
	table := must(routetable.Open(dir, nil))
	defer table.Close()
	if patternsOf(table) != want || x.NodeID != originalID {
		t.Errorf("restored %+v", x)
	}
}

func TestSessionsAreForAdminsAndFewAndEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := NewService(*newMember(t), slog.New(slog.DiscardHandler))
		defer s.Close()
		want := func(status int, caller admin.Caller, operation string, arguments map[string]any) {
			t.Helper()
			if got := statusOf(s.Operate(caller, operation, arguments)); got != status {
				t.Errorf("%s: status %d, want %d", operation, got, status)
			}
		}
		var session map[string]any
		for range maxSessions {
			session = must(s.Operate(boss, OpBegin, nil))
		}
		for _, operation := range s.Operations() {
			want(admin.StatusForbidden, admin.Caller{User: "o", Role: access.RoleOperator}, operation, session)
		}
		want(admin.StatusUnavailable, boss, OpBegin, nil)
		want(admin.StatusOK, boss, OpAbort, session)
		session = must(s.Operate(boss, OpBegin, nil))
		time.Sleep(idleTimeout)
		synctest.Wait()
		want(admin.StatusNotFound, boss, OpNext, session)
		want(admin.StatusOK, boss, OpBegin, nil)
	})
}

func FuzzParseArchive(f *testing.F) {
	f.Add(take(f, newMember(f))[len(magic)+2:])
	f.Fuzz(func(t *testing.T, archive []byte) {
		c, err := parseArchive(bytes.NewBuffer(archive))
		if err != nil {
			return
		}
		for name := range c.keys {
			if filepath.Dir(filepath.Join("keys", name)) != "keys" {
				t.Errorf("the key %q would be written elsewhere", name)
			}
		}
		routetable.New().Restore(c.table, c.cluster)
	})
}
