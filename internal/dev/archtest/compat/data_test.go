package compat

import (
	"archive/tar"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

func TestReleasedStateOpens(t *testing.T) {
	t.Parallel()
	dir := v0_1_0.copyStored(t)
	// The second start reads whatever the first one wrote or migrated.
	for _, start := range []string{"first start", "second start"} {
		t.Run(start, func(t *testing.T) {
			r := startRouter(t, dir)
			v0_1_0.expect(t, "node.json", r.query("status"))
			v0_1_0.expect(t, "list.json", r.query("list"))
			v0_1_0.expect(t, "history.json", r.query("history"))
			objects := r.query("component", "list")
			v0_1_0.expect(t, "objects.json", objects)
			bodies := map[string]any{}
			for _, o := range objects.([]any) {
				kind, name := field(o, "kind"), field(o, "name")
				bodies[kind+"/"+name] = r.query("component", "get", kind, name)
			}
			v0_1_0.expect(t, "object-bodies.json", bodies)
			if start == "second start" {
				r.query("rollback", "12")
				v0_1_0.expect(t, "rolled-back.json", arrows(r.query("list", "--origin", "operator")))
			}
		})
	}
}

func TestReleasedCompactedStateOpens(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	unpack(t, v0_1_0.stored("compacted.tar.gz"), dir)
	r := startConfigured(t, dir, `{state: compacted, listeners: [{url: "amqp://127.0.0.1:0"}]}`)
	v0_1_0.expect(t, "compacted-list.json", r.query("list"))
	v0_1_0.expect(t, "compacted-history.json", r.query("history"))
	r.query("rollback", "1")
	v0_1_0.expect(t, "compacted-rolled-back.json", arrows(r.query("list")))
}

func TestStateOfVersion2Opens(t *testing.T) {
	checkStates(t, []string{"state-v2/upgraded", "state-v2/compacted"}, (*routetable.Route).TargetColumns,
		[]string{"plain durability=configuration", "news capabilities=topic,shared"},
		[]string{"plain ", "orders capabilities=queue durability=unsettled-state"})
}

func TestStateOfVersion3Opens(t *testing.T) {
	describe := func(r *routetable.Route) string { return fmt.Sprint(routetable.FormatColumns(r), r.Predicate() != nil) }
	checkStates(t, []string{"state-v3/upgraded", "state-v3/compacted"}, describe,
		[]string{"plain [{selector region IN ('eu', 'it''s')}] true", "news [{when All()} {selector urgent} {capabilities topic}] true"},
		[]string{"plain [] false", "orders [{selector amount > 1000}] true"})
}

func TestStateWithDeadLettersOpens(t *testing.T) {
	checkStates(t, []string{"state-v3/dead-letter"}, func(r *routetable.Route) string { return r.DeadLetter },
		[]string{"plain topic:dead letters"}, []string{"plain ", "orders DLQ"})
}

func TestStateOfVersion4Opens(t *testing.T) {
	checkStates(t, []string{"state-v4/upgraded", "state-v4/compacted"}, func(r *routetable.Route) string { return r.Encode.String() },
		[]string{"plain/* percent"}, []string{"plain/* none", "orders/* percent"})
}

func TestStateOfVersion5Opens(t *testing.T) {
	checkStates(t, []string{"state-v5/upgraded", "state-v5/compacted"}, func(r *routetable.Route) string { return r.Mode.String() },
		[]string{"plain link"}, []string{"plain message", "orders link-senders"})
}

func TestBackupOfVersion5IsRestored(t *testing.T) {
	backup, err := os.ReadFile("../../../../testdata/compat/state-v5/table.backup")
	must(t, err)
	table := routetable.New()
	must(t, table.Restore(backup, nil))
	if _, claim := table.Snapshot().LookupLink("plain", false); claim != routetable.ClaimLink {
		t.Errorf("the claim is %v", claim)
	}
}

func TestOpsOfVersion5AreRead(t *testing.T) {
	data, err := os.ReadFile("../../../../testdata/compat/state-v5/edit.ops")
	must(t, err)
	ops, err := routetable.ReadOps(data)
	must(t, err)
	if len(ops) != 1 || ops[0].Route.Mode != routetable.ModeLink || routetable.New().Snapshot().FormatOf(ops).Version != 5 {
		t.Errorf("got %+v", ops)
	}
}

func TestStateOfVersion6Opens(t *testing.T) {
	checkStates(t, []string{"state-v6/upgraded", "state-v6/compacted"}, func(r *routetable.Route) string { return r.Mode.String() },
		[]string{"news link", "news link-standby", "news link-senders"}, []string{"news link", "orders link-standby"})
}

func TestBackupOfVersion6IsRestored(t *testing.T) {
	backup, err := os.ReadFile("../../../../testdata/compat/state-v6/table.backup")
	must(t, err)
	table := routetable.New()
	must(t, table.Restore(backup, nil))
	if g := table.Snapshot().LookupStandby("news", nil); len(g.Matches) != 1 {
		t.Errorf("the standby routes are %v", g.Matches)
	}
}

func TestOpsOfVersion6AreRead(t *testing.T) {
	data, err := os.ReadFile("../../../../testdata/compat/state-v6/edit.ops")
	must(t, err)
	ops, err := routetable.ReadOps(data)
	must(t, err)
	if len(ops) != 1 || ops[0].Route.Mode != routetable.ModeLinkStandby || routetable.New().Snapshot().FormatOf(ops).Version != 6 {
		t.Errorf("got %+v", ops)
	}
}

// checkStates opens the state directories of fixtures. It compares their routes with now, and with
// then after a rollback to revision 2.
func checkStates(t *testing.T, fixtures []string, describe func(*routetable.Route) string, now, then []string) {
	t.Parallel()
	for _, name := range fixtures {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			must(t, os.CopyFS(dir, os.DirFS(filepath.Join("../../../../testdata/compat", name))))
			table, err := routetable.Open(dir, nil)
			must(t, err)
			defer table.Close()
			check := func(want ...string) {
				t.Helper()
				var got []string
				for r := range table.Snapshot().Routes() {
					got = append(got, r.Pattern+" "+describe(r))
				}
				if !slices.Equal(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
			}
			check(now...)
			_, err = table.Apply(routetable.Op{Verb: routetable.VerbRollback, To: 2})
			must(t, err)
			check(then...)
		})
	}
}

func TestReleasedTableFilesOpen(t *testing.T) {
	t.Parallel()
	tables := filepath.Join(v0_1_0.copyStored(t), "tables")
	v0_1_0.expect(t, "stored-routes.json", query(t, "list", "--file", filepath.Join(tables, "stored.routes")))
	v0_1_0.expect(t, "stored-yaml.json", query(t, "list", "--file", filepath.Join(tables, "stored.yaml")))
	for _, name := range []string{"added", "mixed"} {
		for _, form := range []string{".routes", ".yaml"} {
			v0_1_0.expect(t, "edited-"+name+".json", query(t, "list", "--file", v0_1_0.stored("edited/"+name+form)))
		}
	}
}

func TestReleasedUsersLogIn(t *testing.T) {
	t.Parallel()
	dir := v0_1_0.copyStored(t)
	v0_1_0.expect(t, "users.json", query(t, "user", "list", "--users", filepath.Join(dir, "users.yaml")))
	r := startRouter(t, dir)
	const password = "fixture-password"
	v0_1_0.expect(t, "logins.json", map[string]int{
		"alice sends orders":  r.statusAs("alice", password, "send", "orders", "x"),
		"alice sends HAL9000": r.statusAs("alice", password, "send", "HAL9000", "x"),
		"vera lists":          r.statusAs("vera", password, "list"),
		"vera adds":           r.statusAs("vera", password, "add", "x", "null"),
		"wrong password":      r.statusAs("alice", "wrong", "list"),
	})
}

func field(object any, key string) string { return fmt.Sprint(object.(map[string]any)[key]) }

// arrows reduces a list of routes to their patterns and addresses.
func arrows(routes any) (lines []string) {
	for _, r := range routes.([]any) {
		lines = append(lines, field(r, "pattern")+" --> "+field(r, "address"))
	}
	return lines
}

func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	f, err := os.Open(archive)
	must(t, err)
	defer f.Close()
	z, err := gzip.NewReader(f)
	must(t, err)
	root, err := os.OpenRoot(dir)
	must(t, err)
	defer root.Close()
	for files := tar.NewReader(z); ; {
		h, err := files.Next()
		if err == io.EOF {
			return
		}
		must(t, err)
		if h.Typeflag == tar.TypeDir {
			must(t, root.MkdirAll(h.Name, 0o700))
			continue
		}
		data, err := io.ReadAll(files)
		must(t, err)
		must(t, root.WriteFile(h.Name, data, 0o600))
	}
}
