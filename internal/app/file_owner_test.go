package app

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// restart replaces what the tableDir knows of its files by what a start finds in the table.
func (d *tableDir) restart(names ...string) error {
	d.table.SetWatchedFiles(nil)
	d.files = newTableFiles(admin.New(d.table, admin.Options{}), slog.New(slog.DiscardHandler))
	var paths []string
	for _, name := range names {
		paths = append(paths, d.path(name))
	}
	return d.files.start(paths)
}

func (d *tableDir) mustRestart(names ...string) {
	d.Helper()
	if err := d.restart(names...); err != nil {
		d.Fatal(err)
	}
}

// change writes a.routes, and lets the router see it.
func (d *tableDir) change(text string) {
	d.write("a.routes", text)
	d.files.poll(func(*tableFile) bool { return true })
}

func (d *tableDir) do(cmd admin.Command) routetable.Change {
	d.Helper()
	change, err := d.files.core.Do(admin.Caller{Role: access.RoleOperator}, cmd)
	if err != nil {
		d.Fatal(err)
	}
	return change
}

func (d *tableDir) drift() string { return d.files.describeDrift(&d.files.list()[0]).String() }

func add(pattern, address string) admin.Command {
	return admin.Add{Route: routetable.NewRoute(pattern, address)}
}

func loadOf(t *testing.T, text string) admin.Command {
	f, err := routetable.ParseFile("other.routes", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return admin.Load{File: f}
}

func TestAnEditOfAFilesRouteLastsUntilTheFileChanges(t *testing.T) {
	deletion := admin.Delete{Pattern: "pay", Address: "a"}
	for _, c := range []struct {
		name  string
		edit  admin.Command
		drift string
	}{
		{"split", admin.Split{Pattern: "pay", Shares: []admin.Share{{Address: "a", Weight: 95}, {Address: "b", Weight: 5}}}, "pay --> a is changed"},
		{"replace", admin.Replace{Route: routetable.NewRoute("pay", "b")}, "pay --> a is missing"},
		{"replace-all", admin.ReplaceAll{Pattern: "pay", Addresses: []string{"b", "c"}}, "pay --> a is missing"},
		{"delete, then add", admin.Apply{Commands: []admin.Command{deletion, add("pay", "b")}}, "pay --> a is missing"},
		{"add, then delete", admin.Apply{Commands: []admin.Command{add("pay", "b"), deletion}}, "pay --> a is missing"},
		{"load", loadOf(t, "pay --> b\nx --> one\n"), "pay --> a is missing"},
		{"rollback", admin.Rollback{To: 1}, "pay --> a is missing"},
		{"delete", deletion, "pay --> a is missing"},
	} {
		for _, restarts := range []bool{false, true} {
			t.Run(c.name, func(t *testing.T) {
				d := newTableDir(t)
				d.do(add("pay", "b"))
				d.do(admin.Clear{})
				d.write("a.routes", "pay --> a\nx --> one\n")
				d.mustRestart("a.routes")
				warnings := d.do(c.edit).Warnings
				if len(warnings) == 0 || !strings.Contains(warnings[0].What, "a.routes, so this edit lasts only until that file changes") {
					t.Errorf("warnings: %v", warnings)
				}
				if restarts {
					d.mustRestart("a.routes")
				}
				if !strings.Contains(d.drift(), c.drift) {
					t.Errorf("drift: %s", d.drift())
				}
				d.change("pay --> a\nx --> two\n")
				if d.rows() != "pay>a x>two" || d.drift() != "" {
					t.Errorf("got %s, drift %q", d.rows(), d.drift())
				}
			})
		}
	}
}

func TestAnEditThatRestoresAFilesRouteIsNotWarnedOf(t *testing.T) {
	for name, restore := range map[string]admin.Command{
		"rollback": admin.Rollback{To: 1},
		"replace":  admin.Replace{Route: routetable.NewRoute("pay", "a")},
		"load":     loadOf(t, "pay --> a\n"),
	} {
		d := newTableDir(t)
		d.write("a.routes", "pay --> a\n")
		d.mustRestart("a.routes")
		d.do(admin.Replace{Route: routetable.NewRoute("pay", "b")})
		if warnings := d.do(restore).Warnings; len(warnings) > 0 || d.drift() != "" {
			t.Errorf("%s: warnings %v, drift %q", name, warnings, d.drift())
		}
	}
}

func TestARouteBesideAFilesStaysTheOperators(t *testing.T) {
	for _, edit := range []admin.Command{add("pay", "b"), admin.ReplaceAll{Pattern: "pay", Addresses: []string{"a", "b"}}} {
		d := newTableDir(t)
		d.write("a.routes", "pay --> a\n")
		d.mustRestart("a.routes")
		if warnings := d.do(edit).Warnings; len(warnings) > 0 || d.drift() != "" {
			t.Errorf("warnings %v, drift %q", warnings, d.drift())
		}
		d.change("pay --> c\n")
		if d.rows() != "pay>c pay>b" {
			t.Errorf("got %s, want %q", d.rows(), "pay>c pay>b")
		}
	}
}

func TestARouteThatAFileNamesIsTheFiles(t *testing.T) {
	for name, steps := range map[string]func(d *tableDir){
		"it is copied into the file": func(d *tableDir) {
			d.do(add("ship", "amqp://A"))
			d.change("ship --> a ; note=copied\n")
		},
		"it is deleted and added again": func(d *tableDir) {
			d.change("ship --> a\n")
			d.do(admin.Delete{Pattern: "ship", Address: "a"})
			d.do(add("ship", "a"))
		},
		"the table is cleared and loaded": func(d *tableDir) {
			d.change("ship --> a\n")
			d.do(admin.Clear{})
			d.mustRestart("a.routes")
			d.do(loadOf(d.T, "ship --> a\n"))
		},
		"a rollback returns to when it was the operator's": func(d *tableDir) {
			revision := d.do(add("ship", "a")).Revision
			d.change("ship --> a\n")
			d.do(admin.Rollback{To: revision})
		},
		"an earlier release has left it to the operator": func(d *tableDir) {
			d.change("ship --> a\n")
			d.table.SetWatchedFiles(nil)
			d.do(admin.Clear{})
			d.do(add("ship", "a"))
			d.mustRestart("a.routes")
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newTableDir(t)
			d.write("a.routes", "routes: []\n")
			d.mustRestart("a.routes")
			steps(d)
			if d.drift() != "" {
				t.Errorf("drift: %s", d.drift())
			}
			d.change("ship --> b\n")
			if d.rows() != "ship>b" {
				t.Errorf("got %s, want %q", d.rows(), "ship>b")
			}
		})
	}
}

func TestDriftShowsNoPassword(t *testing.T) {
	d := newTableDir(t)
	d.write("a.routes", "pay --> amqp://me:secret@a\n")
	d.mustRestart("a.routes")
	d.do(admin.Clear{})
	if got := d.drift(); !strings.Contains(got, "a.routes; pay --> amqp://") || strings.Contains(got, "secret") {
		t.Errorf("got %s", got)
	}
}

func TestARouterStartsWithTheEarlierRoutesOfARefusedFile(t *testing.T) {
	d := newTableDir(t)
	d.write("a.routes", "match: first\nA --> one\n")
	d.write("b.routes", "X --> one\n")
	d.mustRestart("a.routes", "b.routes")
	d.do(add("B", "route:A"))
	d.write("a.routes", "A --> route:B\n")
	d.write("b.routes", "X --> two\n")
	d.mustRestart("a.routes", "b.routes")
	if err := d.files.list()[0].err; err == nil || d.rows() != "A>one X>two B>route:A" || d.table.Snapshot().Match() != routetable.MatchFirst {
		t.Fatalf("got %s, %v", d.rows(), err)
	}

	d.do(admin.DeletePattern{Pattern: "B"})
	d.files.poll(func(*tableFile) bool { return false })
	if err := d.files.list()[0].err; err != nil || d.rows() != "A>route:B X>two" {
		t.Errorf("after the edit: %s, %v", d.rows(), err)
	}

	d.write("c.routes", "B --> route:A\n")
	if err := d.restart("a.routes", "b.routes", "c.routes"); err == nil {
		t.Error("it starts with a refused file that it has never loaded")
	}
	d.write("a.routes", "A -->\n")
	if err := d.restart("a.routes", "b.routes"); err == nil {
		t.Error("it starts with a file that cannot be parsed")
	}
}

func TestTheMatchModeFollowsTheFilesAcrossARestart(t *testing.T) {
	for name, steps := range map[string]func(d *tableDir){
		"the line is removed after the restart": func(d *tableDir) {
			d.mustRestart("a.routes")
			d.change("A --> one\n")
		},
		"the line is removed while the router is down": func(d *tableDir) {
			d.write("a.routes", "A --> one\n")
			d.mustRestart("a.routes")
		},
		"the file is no longer named": func(d *tableDir) { d.mustRestart() },
	} {
		t.Run(name, func(t *testing.T) {
			d := newTableDir(t)
			d.write("a.routes", "match: first\nA --> one\n")
			d.mustRestart("a.routes")
			d.mustRestart("a.routes")
			if got := d.table.Snapshot().Match(); got != routetable.MatchFirst {
				t.Fatalf("before: %s", got)
			}
			steps(d)
			if got := d.table.Snapshot().Match(); got != routetable.MatchAll {
				t.Errorf("after: %s", got)
			}
		})
	}
}
