//go:build heavy

package routetable

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestPackedLoadsDoWhatOthersDo(t *testing.T) {
	t.Parallel()
	const n = bulk + 100
	rng, dir := rand.New(rand.NewPCG(1, 2)), t.TempDir()
	plain, packed := New(), openTable(t, dir)
	var told Change
	packed.OnChange(func(c Change) { told = c })
	first, second := generatedRoutes(rng, 0, n), generatedRoutes(rng, n, n)
	noted := slices.Clone(first)
	for i := range noted {
		noted[i].Note = "changed"
	}
	reordered, halved := slices.Clone(first), slices.Clone(first)
	for i := range first {
		if reordered[i].Order = i % 3; i%2 == 0 {
			halved[i] = second[i]
		}
	}
	for _, step := range []struct {
		name   string
		routes []Route
		mode   LoadMode
		origin string
	}{
		{"into an empty table, with a route twice", append(slices.Clone(first), first[5]), LoadReplace, ""},
		{"the same again", first, LoadReplace, ""},
		{"new routes between the old ones", slices.Concat(first[:500], second, first[510:]), LoadReplace, ""},
		{"merge other columns", noted, LoadMerge, ""},
		{"another order", slices.Concat(first[9:], first[:9]), LoadReplace, ""},
		{"half of them replaced", halved, LoadReplace, ""},
		{"merge another order column", reordered, LoadMerge, ""},
		{"other columns and places", noted, LoadReplace, ""},
		{"another origin", slices.Concat(second, first[:3]), LoadReplace, "file:x"},
		{"all replaced", generatedRoutes(rng, 2*n, n), LoadReplace, ""},
	} {
		files := parseBoth(t, textOfRoutes(step.routes, false))
		if !slices.Equal(files[0].Warnings, files[1].Warnings) {
			t.Fatalf("%s: got the warnings %v, want %v", step.name, files[1].Warnings, files[0].Warnings)
		}
		var diffs [2]bytes.Buffer
		for i, f := range files {
			d, err := plain.Snapshot().DiffFile(f)
			if err != nil {
				t.Fatal(err)
			}
			d.WriteText(&diffs[i], false)
		}
		if diffs[0].String() != diffs[1].String() {
			t.Errorf("%s: the differences differ", step.name)
		}
		op := files[1].Op(step.mode)
		op.Origin = step.origin
		rehearsal := op
		if len(step.routes) < 2*bulk { // In one step the rehearsal adopts the memory, and the load has to copy.
			rehearsal.chunks = nil
		}
		rehearsed, err := packed.Snapshot().dryRun(rehearsal)
		if err != nil || !slices.Equal(describeRoutes(packed.Snapshot().Routes()), describeRoutes(plain.Snapshot().Routes())) {
			t.Fatalf("%s: the rehearsal failed or changed the table: %v", step.name, err)
		}
		told = Change{}
		got, err := packed.Apply(op)
		want, wantErr := plain.LoadFile(files[0], step.mode, WithOrigin(step.origin))
		if err != nil || wantErr != nil {
			t.Fatal(step.name, err, wantErr)
		}
		if l := got.Lists(); (l.Len() > bulk) != (got.packed != nil) || l.Len() != rehearsed.Lists().Len() || got.Revision != want.Revision {
			t.Errorf("%s: got %d routes at revision %d, and rehearsed %d", step.name, l.Len(), got.Revision, rehearsed.Lists().Len())
		}
		if !slices.Equal(describeRoutes(got.Lists().All()), describeRoutes(want.Lists().All())) {
			t.Errorf("%s: the changes differ", step.name)
		}
		if len(told.Added) != len(want.Added) || len(told.Removed) != len(want.Removed) || len(told.Before) != len(want.Before) {
			t.Errorf("%s: a watcher did not get the routes", step.name)
		}
		checkAccounts(t, step.name, packed)
		for _, address := range []string{"a/8", "b/1101/x", "c/2202/y", "shared"} {
			if a, b := len(packed.Snapshot().RoutesFor(address)), len(plain.Snapshot().RoutesFor(address)); a != b {
				t.Errorf("%s: %s finds %d routes, want %d", step.name, address, a, b)
			}
		}
	}
	packed.Close()
	packed = openTable(t, dir)
	defer packed.Close()
	for _, to := range []uint64{plain.Revision(), 3, 1} {
		for _, table := range []*Table{plain, packed} {
			if _, err := table.Apply(Op{Verb: VerbRollback, To: to, Packed: table == packed}); err != nil {
				t.Fatal(err)
			}
			checkAccounts(t, "a rollback", table)
		}
		if writtenText(t, packed.Snapshot().PackedFile(false), false) != writtenText(t, plain.Snapshot().File(false), false) {
			t.Errorf("after a restart, revision %d differs", to)
		}
	}
}

func TestNestedYAMLIsRefusedBeforeItIsParsed(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"short lists":      strings.Repeat("- ["+strings.Repeat("a,", 99)+"a]\n", maxYAMLItems/100+100),
		"lists in lists":   strings.Repeat(strings.Repeat("- ", 100)+"a\n", maxYAMLItems/100+100),
		"one deep list":    strings.Repeat("[", maxYAMLItems+1),
		"one deep mapping": strings.Repeat("{", maxYAMLItems+1),
	} {
		if _, err := prepareYAML(text); err == nil || !strings.Contains(err.Error(), "too many nested") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestPackedFilesAreRefusedAsOthersAre(t *testing.T) {
	t.Parallel()
	routes := generatedRoutes(rand.New(rand.NewPCG(3, 4)), 0, pieceRoutes+20)
	arrows, yaml := textOfRoutes(routes, false), textOfRoutes(routes, true)
	inFirstPiece := func(route string) string { return strings.Replace(yaml, "  # about 700\n", route, 1) }
	for name, text := range map[string]string{
		"a bad address":         arrows + "x --> amqp://h:port\n",
		"a bad pattern":         arrows + "glob:[ --> null\n",
		"no arrow":              arrows + "x y\n",
		"twice, with a note":    arrows + arrowText(&routes[0], 0) + " ; note=x\n",
		"a cycle":               arrows + "x --> route:y\ny --> route:x\n",
		"a key in the piece":    inFirstPiece("  - {pattern: x, address: null, colour: red}\n"),
		"syntax in the piece":   inFirstPiece("  - {pattern: \"x\" y}\n"),
		"a key behind a piece":  yaml + "  - {pattern: x}\n",
		"syntax behind a piece": yaml + "  - {\n",
	} {
		_, want := parseFile("t", text, false)
		if _, got := parseFile("t", text, true); want == nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestAnExcerptOfSeveralPiecesKeepsItsComments(t *testing.T) {
	t.Parallel()
	const simple = "  # about %d\n  - {pattern: p%[1]d, address: \"route:%s\"}  # behind\n"
	const block = "  # about %d\n  - pattern: p%[1]d\n    address: route:%s  # behind\n"
	for _, format := range []string{simple, block} {
		for _, step := range []int{1, 2} {
			var before, after strings.Builder
			for i := range 2*pieceRoutes + 500 {
				fmt.Fprintf(&before, format, i, "old")
				fmt.Fprintf(&after, format, i, []string{"new", "old"}[i%step])
			}
			want := "routes:\n" + after.String()
			table := New()
			if _, err := table.LoadFile(parseBoth(t, want)[1], LoadReplace); err != nil {
				t.Fatal(err)
			}
			f := table.Snapshot().PackedFile(false)
			f.Keep(parseBoth(t, "routes:\n"+before.String())[1])
			if parts, ok := f.editedExcerpt(true); !ok || strings.Join(parts, "") != want {
				t.Errorf("with 1 in %d of the routes %q changed, the edit fails or gives another text", step, format)
			}
		}
	}
}
