package routetable

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The tests of packed files compare with the same work on files that are not packed.

// generatedRoutes returns n routes of several kinds, numbered from first.
func generatedRoutes(rng *rand.Rand, first, n int) (routes []Route) {
	for i := first; i < first+n; i++ {
		r := NewRoute(fmt.Sprintf([]string{"a/%d", "b/%d/*", "glob:c/%d/{x,y}"}[i%4%3], i), fmt.Sprintf("amqp://h/%d", i))
		if i%4 == 3 {
			r.Pattern = "shared"
		}
		switch rng.IntN(40) {
		case 0:
			r.Order = 1
		case 1:
			r.When = fmt.Sprintf("Property(`k`, `%d`)", i)
		case 2:
			r.Address = fmt.Sprintf("route:a/%d", 4*(i/4+1))
		case 3:
			r.Weight = 2 // It causes a warning.
		}
		routes = append(routes, r)
	}
	return routes
}

func textOfRoutes(routes []Route, yaml bool) string {
	var b strings.Builder
	b.WriteString("# head\n\n")
	if yaml {
		b.WriteString("routes:\n")
	}
	for i := range routes {
		r := &routes[i]
		switch {
		case i%7 == 0 && yaml:
			fmt.Fprintf(&b, "  # about %d\n  - %s  # behind\n", i, yamlText(r))
		case i%7 == 0:
			fmt.Fprintf(&b, "# about %d\n%s  # behind\n", i, arrowText(r, 0))
		case yaml && len(FormatColumns(r)) == 0 && i%3 == 0:
			fmt.Fprintf(&b, "  - pattern: %q\n    address: %q\n", r.Pattern, r.Address)
		case yaml:
			fmt.Fprintf(&b, "  - %s\n", yamlText(r))
		default:
			fmt.Fprintln(&b, arrowText(r, 0))
		}
	}
	return b.String()
}

// parseBoth returns a text as a plain file and as a packed one.
func parseBoth(t *testing.T, text string) (files [2]*File) {
	t.Helper()
	for i := range files {
		var err error
		if files[i], err = parseFile("t", text, i == 1); err != nil {
			t.Fatal(err)
		}
	}
	if files[1].Routes != nil || files[1].Len() != len(files[0].Routes) {
		t.Fatalf("the packed file has %d routes, %d of them unpacked; want %d", files[1].Len(), len(files[1].Routes), len(files[0].Routes))
	}
	return files
}

func describeRoutes(routes func(func(*Route) bool)) (lines []string) {
	for r := range routes {
		lines = append(lines, fmt.Sprint(arrowText(r, 0), r.ID, r.pos, r.line, r.Origin))
	}
	return lines
}

func writtenText(t *testing.T, f *File, yaml bool) string {
	t.Helper()
	var b bytes.Buffer
	write := f.WriteArrow
	if yaml {
		write = f.WriteYAML
	}
	if err := write(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// checkAccounts compares what a table counts and indexes with its records.
func checkAccounts(t *testing.T, step string, table *Table) {
	t.Helper()
	s, live, whens, f := table.Snapshot(), 0, 0, newFinder(table.Snapshot())
	for rec := range s.records {
		live, whens = live+len(rec), whens+rec.predicates()
		if found := f.findRecord(rec.pattern(), rec.address(), rec.keyHash(), rec.origin()); found == nil || found.id() != rec.id() {
			t.Fatalf("%s: the index lacks %s", step, rec.pattern())
		}
	}
	if table.arena.live != live || s.whens != whens {
		t.Errorf("%s: the table counts %d bytes and %d predicates, and has %d and %d", step, table.arena.live, s.whens, live, whens)
	}
}

func TestAPackedClearAndItsRollbackDecodeNoRoutes(t *testing.T) {
	t.Parallel()
	const n = 2 * bulk
	dir := t.TempDir()
	table := openTable(t, dir)
	text := textOfRoutes(generatedRoutes(rand.New(rand.NewPCG(5, 6)), 0, n), false)
	if _, err := table.LoadFile(parseBoth(t, text)[1], LoadReplace); err != nil {
		t.Fatal(err)
	}
	if _, err := table.Add("learned/*", "null", WithOrigin("component:c")); err != nil {
		t.Fatal(err)
	}
	want := writtenText(t, table.Snapshot().File(false), false)
	for _, op := range []Op{{Verb: VerbClear, Packed: true}, {Verb: VerbRollback, To: 1, Packed: true}} {
		c, err := table.Apply(op)
		if err != nil || c.Lists().Len() != n || len(c.Added)+len(c.Removed) > 0 {
			t.Fatalf("%v: got %d routes, %d of them decoded: %v", op.Verb, c.Lists().Len(), len(c.Added)+len(c.Removed), err)
		}
		if checkAccounts(t, op.Verb.String(), table); len(table.Lookup("learned/x")) != 1 {
			t.Errorf("%v: the learned route is lost", op.Verb)
		}
	}
	table.Close()
	table = openTable(t, dir)
	defer table.Close()
	if writtenText(t, table.Snapshot().File(false), false) != want {
		t.Error("after a restart the table is not as it was before the clear")
	}
}

func TestALoadThatReplacesHalfOfTheRoutesReleasesTheOldMemory(t *testing.T) {
	t.Parallel()
	table := New()
	for round := range 3 {
		var b strings.Builder
		for i := range 4 * bulk {
			fmt.Fprintf(&b, "p/%d/%d --> null ; note=%0200d\n", i, i%2*round, i)
		}
		f, err := parseFile("t", b.String(), true)
		if err == nil {
			_, err = table.LoadFile(f, LoadReplace)
		}
		if err != nil {
			t.Fatal(err)
		}
		if checkAccounts(t, fmt.Sprint("round ", round), table); table.arena.dead > chunkBytes {
			t.Errorf("round %d: the table holds %d dead bytes", round, table.arena.dead)
		}
	}
}

func TestAPieceOfYAMLDoesNotEndInsideAQuotedText(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	for i := range pieceRoutes - 1 {
		fmt.Fprintf(&b, "- {pattern: p%d, address: null}\n", i)
	}
	files := parseBoth(t, "routes:\n"+b.String()+"- {pattern: x, address: null, note: \"a\n- b\"}\nmatch: first\n")
	if got, want := describeRoutes(files[1].All()), describeRoutes(files[0].All()); len(got) != pieceRoutes || files[1].Match != MatchFirst || !strings.Contains(got[len(got)-1], `"a - b"`) {
		t.Errorf("got %q, want %q", got[len(got)-1], want[len(want)-1])
	}
}

func TestAnEditOfAnExcerptWritesWhatAnEditOfTheWholeDoes(t *testing.T) {
	t.Parallel()
	for seed := range uint64(excerptSeeds) {
		rng, yaml := rand.New(rand.NewPCG(seed, 5)), seed%2 == 1
		routes := generatedRoutes(rng, 0, 150)
		text := textOfRoutes(append(routes, routes[40]), yaml)
		if seed%3 == 0 {
			text = strings.ReplaceAll(text, "\n", "\r\n")
		}
		files, table := parseBoth(t, text), New()
		if _, err := table.LoadFile(files[1], LoadReplace); err != nil {
			t.Fatal(err)
		}
		for i := range 1 + rng.IntN(8) {
			switch r, name := routes[rng.IntN(len(routes))], fmt.Sprint("new", i); rng.IntN(7) {
			case 0:
				table.Add(name, "null", WithOrder(rng.IntN(3)))
			case 1:
				table.InsertBefore(r.Pattern, name, "null")
			case 2:
				table.Delete(r.Pattern, r.Address)
			case 3:
				table.Set(r.Pattern, r.Address, WithNote("x"))
			case 4:
				table.Set(r.Pattern, r.Address, WithOrder(1-r.Order))
			case 5:
				table.Replace(r.Pattern, "amqp://other")
			case 6:
				table.SetMatch(MatchFirst)
			}
		}
		whole, packed := table.Snapshot().File(false), table.Snapshot().PackedFile(false)
		whole.Keep(files[0])
		packed.Keep(files[1])
		parts, ok := packed.editedExcerpt(yaml)
		if got, want := strings.Join(parts, ""), writtenText(t, whole, yaml); !ok || len(parts) < 3 || got != want {
			t.Errorf("seed %d: got %d parts, %v:\n%s\nwant:\n%s", seed, len(parts), ok, got, want)
		}
	}
}

func TestAnExcerptHasLittleButTheChangedRoutes(t *testing.T) {
	t.Parallel()
	const n = 3000
	for yaml, format := range map[bool]string{false: "# about %d\np%[1]d --> route:%s\n", true: "  # about %d\n  - {pattern: p%[1]d, address: \"route:%s\"}\n"} {
		var before, after strings.Builder
		if yaml {
			before.WriteString("routes:\n")
			after.WriteString("routes:\n")
		}
		for i := range n {
			fmt.Fprintf(&before, format, i, "old")
			switch i % 20 {
			case 5:
				fmt.Fprintf(&after, format, i, "new")
			case 15: // This one is deleted, with its comment.
			default:
				fmt.Fprintf(&after, format, i, "old")
			}
		}
		table := New()
		if _, err := table.LoadFile(parseBoth(t, after.String())[1], LoadReplace); err != nil {
			t.Fatal(err)
		}
		f := table.Snapshot().PackedFile(false)
		f.Keep(parseBoth(t, before.String())[1])
		parts, ok := f.editedExcerpt(yaml)
		if !ok || strings.Join(parts, "") != after.String() {
			t.Fatalf("YAML %v: the edit of an excerpt fails, or gives another text", yaml)
		}
		edited := 0
		for i := 0; i < len(parts); i += 2 { // The other parts are the hidden runs.
			edited += strings.Count(parts[i], "route:")
		}
		if edited > n/20+3*contextRoutes {
			t.Errorf("YAML %v: %d routes were written for %d changes", yaml, edited, n/20)
		}
	}
}

func TestAPackedFileWithRoutesSideBySideKeepsItsText(t *testing.T) {
	t.Parallel()
	var items []string
	for i := range 40 {
		items = append(items, fmt.Sprintf("{pattern: p%d, address: null}", i))
	}
	files, table := parseBoth(t, "routes: ["+strings.Join(items, ", ")+"]\n"), New()
	table.LoadFile(files[1], LoadReplace)
	table.Delete("p20", "null")
	f := table.Snapshot().PackedFile(false)
	f.Keep(files[1])
	if got, want := writtenText(t, f, true), "routes: ["+strings.Join(slices.Delete(items, 20, 21), ", ")+"]\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReplacingALargeTableReleasesItsRecords(t *testing.T) {
	t.Parallel()
	table := New()
	for round := range 3 {
		op := Op{Verb: VerbLoad, Routes: make([]Route, 200)}
		for i := range op.Routes {
			op.Routes[i] = NewRoute(fmt.Sprint(round, "/", i), "null")
			op.Routes[i].Note = strings.Repeat("x", 40_000)
		}
		if _, err := table.Apply(op); err != nil {
			t.Fatal(err)
		}
	}
	if a := &table.arena; a.dead > max(slack, a.live/2) {
		t.Errorf("the table holds %d dead bytes beside %d live ones", a.dead, a.live)
	}
}
