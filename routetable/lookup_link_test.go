package routetable

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func describeLink(g Group, claim Claim) string {
	text := claim.String()
	for _, m := range g.Matches {
		text += " " + m.Hop.Text
	}
	return text
}

func TestWhatClaimsALink(t *testing.T) {
	const link, senders, standby = " ; mode=link\n", " ; mode=link-senders\n", " ; mode=link-standby\n"
	for _, c := range []struct{ name, table, address, sender, receiver, messages string }{
		{"a link route takes both", "* --> b/$1" + link, "q", "link amqp://b/q", "link amqp://b/q", "amqp://b/q"},
		{"link-senders leaves receivers to the next pattern", "* --> old/$1" + link + "q --> new/q" + senders, "q", "link amqp://new/q", "link amqp://old/q", "amqp://new/q"},
		{"of two wildcards the first wins", "q* --> a" + link + "* --> b" + link, "q", "link amqp://a", "link amqp://a", "amqp://a"},
		{"in match mode first a literal has no privilege", "match: first\n* --> a" + link + "q --> b" + link, "q", "link amqp://a", "link amqp://a", "amqp://a"},
		{"a link route outranks earlier message routes", "match: first\nq --> m\n* --> a" + link, "q", "link amqp://a", "link amqp://a", "amqp://a"},
		{"optional routes stay", "q --> m\nq --> tap ; optional\nq --> a" + link, "q", "link amqp://a", "link amqp://a", "amqp://tap amqp://a"},
		{"under one pattern link-senders wins", "q --> a" + link + "q --> b" + senders + "q --> b" + standby, "q", "link amqp://b", "link amqp://a", "amqp://b"},
		{"it wins at the place of the pattern", "q* --> a" + link + "* --> c" + link + "q* --> b" + senders, "q", "link amqp://b", "link amqp://a", "amqp://b"},
		{"it wins over a group", "q --> a ; pick=any" + link + "q --> c ; pick=any" + link + "q --> b" + senders, "q", "link amqp://b", "link amqp://a amqp://c", "amqp://b"},
		{"a standby claims nothing", "q --> a" + standby, "q", "none", "none", ""},
		{"a standby hides nothing", "match: first\nq --> a" + standby + "* --> m ; fallback", "q", "none", "none", "amqp://m"},
		{"a group keeps its order", "q --> a ; pick=first" + senders + "q --> b ; pick=first" + link, "q", "link amqp://a amqp://b", "link amqp://b", "amqp://a amqp://b"},
		{"a message route claims senders whatever its selector", "q --> m ; selector=x\n* --> a ; fallback" + link, "q", "messages", "fallback amqp://a", "amqp://a"},
		{"fallback and optional routes claim nothing", "q --> m ; fallback\nq --> tap ; optional", "q", "none", "none", "amqp://tap amqp://m"},
		{"a fallback link route outranks other fallbacks", "q --> m ; fallback\n* --> a ; fallback" + link, "q", "fallback amqp://a", "fallback amqp://a", "amqp://a"},
		{"an unusable expansion does not match", "match: first\n% --> b-$1.example" + link + "* --> m", "x@y", "messages", "none", "amqp://m"},
		{"a broker's topic is passed although the router has one of that name", "topic://news --> m\n* --> a" + link, "topic://news", "link amqp://a", "link amqp://a", "amqp://a"},
		{"a fallback does not hide the plain reading of a topic", "* --> m\n* --> a ; fallback" + link, "topic://news", "messages", "fallback amqp://a", "amqp://m"},
		{"a name leads to the link route alone", "p --> route:q\nq --> m\nq --> a" + link, "p", "messages", "none", "amqp://a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := tableOf(t, c.table).Snapshot()
			got := []string{describeLink(s.LookupLink(c.address, true)), describeLink(s.LookupLink(c.address, false)), strings.Join(s.Explain(c.address, "", nil).Hops, " ")}
			if want := []string{c.sender, c.receiver, c.messages}; !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

// naiveLink is LookupLink by a scan of all routes, whose addresses are literal.
func naiveLink(s *Snapshot, addr string, isSender bool) ([]uint64, Claim) {
	fitting := slices.DeleteFunc(slices.Collect(s.Routes()), func(r *Route) bool { return !r.compiled.pattern.Fits(addr) })
	winners := func(fallback bool) (ids []uint64) {
		links := slices.DeleteFunc(slices.Clone(fitting), func(r *Route) bool {
			return r.Fallback != fallback || !r.Mode.Passes(isSender)
		})
		first := 0
		if s.Match() == MatchAll {
			first = max(0, slices.IndexFunc(links, func(r *Route) bool { return r.Pattern == addr }))
		}
		for _, r := range links {
			outranks := func(o *Route) bool {
				return o.Pattern == r.Pattern && o.Mode > r.Mode && (o.Pick != r.Pick || o.Pick == PickAll)
			}
			if r.Pattern == links[first].Pattern && !slices.ContainsFunc(links, outranks) {
				ids = append(ids, r.ID)
			}
		}
		return ids
	}
	if ids := winners(false); ids != nil {
		return ids, ClaimLink
	}
	for _, r := range fitting {
		if isSender && r.Mode == ModeMessage && !r.Fallback && !r.Optional && r.Origin == OriginOperator {
			return nil, ClaimMessages
		}
	}
	if ids := winners(true); ids != nil {
		return ids, ClaimFallback
	}
	return nil, ClaimNone
}

func requiredIDs(groups ...Group) (ids []uint64) {
	for _, g := range groups {
		for _, m := range g.Matches {
			if !m.Route.Optional {
				ids = append(ids, m.Route.ID)
			}
		}
	}
	return ids
}

func randomLinkEdit(rnd *rand.Rand) Op {
	patterns := []string{"a", "b", "ab", "a*", "*b", "*", "%"}
	r := NewRoute(patterns[rnd.IntN(len(patterns))], fmt.Sprint("amqp://h", rnd.IntN(12)))
	r.Mode, r.Pick, r.Order, r.Fallback = Mode(max(0, rnd.IntN(7)-3)), Pick(rnd.IntN(3)), rnd.IntN(2), rnd.IntN(4) == 0
	switch rnd.IntN(16) {
	case 0:
		return Op{Verb: VerbMatch, Match: MatchMode(rnd.IntN(2))}
	case 1, 2:
		return Op{Verb: VerbDeletePattern, Route: Route{Pattern: r.Pattern}}
	case 3, 4:
		return Op{Verb: VerbSet, Route: r, Columns: ColMode}
	case 5:
		return Op{Verb: VerbReplace, Route: r}
	case 6:
		r.Optional = true
	case 7, 8:
		r.Selector = "x"
	case 9:
		r.Mode, r.Origin = ModeMessage, "link:1"
	}
	return Op{Verb: VerbAdd, Route: r}
}

func TestLinkLookupsAgreeWithAScan(t *testing.T) {
	for seed := range uint64(linkLookupSeeds) {
		rnd, table := rand.New(rand.NewPCG(seed, 0)), New()
		for i := range int(seed%2) * 80 { // A larger table uses the index, and has a crowd.
			must(t)(table.Add([]string{"a", fmt.Sprint("other", i)}[min(i%4, 1)], fmt.Sprint("amqp://x", i), WithOrigin("link:2")))
		}
		for step := range 60 {
			op := randomLinkEdit(rnd)
			if rnd.IntN(20) == 0 {
				op = Op{Verb: VerbRollback, To: rnd.Uint64N(table.Revision() + 1)}
			}
			_, _ = table.Apply(op) // A refused edit must leave the table sound too.
			s := table.Snapshot()
			checkTable(t, s)
			for _, addr := range []string{"a", "b", "ab", "c/d"} {
				for _, isSender := range []bool{true, false} {
					g, claim := s.LookupLink(addr, isSender)
					want, wantClaim := naiveLink(s, addr, isSender)
					if claim != wantClaim || !slices.Equal(requiredIDs(g), want) {
						t.Fatalf("seed %d, step %d, %s, sender %v: got %s, want %v %x in %q", seed, step, addr, isSender, describeLink(g, claim), wantClaim, want, routeTexts(s))
					}
					if got := requiredIDs(s.LookupInto(nil, addr, nil)...); isSender && claim == ClaimLink && !slices.Equal(got, want) {
						t.Fatalf("seed %d, step %d: messages to %s take %x, want %x in %q", seed, step, addr, got, want, routeTexts(s))
					}
				}
			}
		}
	}
}

func TestLookupLinkOfALiteralRouteDoesNotAllocate(t *testing.T) {
	s := tableOf(t, "q --> b/q ; mode=link\nm --> b/m").Snapshot()
	// The race detector makes a pool drop a quarter of what it is given, which the average rounds away.
	if n := testing.AllocsPerRun(200, func() { s.LookupLink("q", true) }); n > 0 {
		t.Errorf("got %v allocations", n)
	}
}

func TestEditsThatALinkCannotFollowAreRefused(t *testing.T) {
	link := WithMode(ModeLink)
	load := func(text string) func(*Table) (Change, error) {
		return func(table *Table) (Change, error) {
			f, err := ParseFile("t.routes", []byte(text))
			if err != nil {
				return Change{}, err
			}
			return table.LoadFile(f, LoadMerge)
		}
	}
	add := func(pattern, address string, columns ...Column) func(*Table) (Change, error) {
		return func(table *Table) (Change, error) { return table.Add(pattern, address, columns...) }
	}
	for _, c := range []struct {
		name, want string
		edit       func(*Table) (Change, error)
	}{
		{"a second route with pick all", "a link would take both q --> a (pick all) and q --> b (pick all)", add("q", "b", link)},
		{"a second group", "give both routes pick first", add("q", "b", link, WithPick(PickFirst))},
		{"a set", "would take both", func(table *Table) (Change, error) { return table.Set("q", "m", link) }},
		{"a replace-all", "would take both", func(table *Table) (Change, error) { return table.ReplaceAll("q", []string{"b", "c"}, link) }},
		{"a merged file", "line 2, column 1: ", load("x --> y\nq --> b ; mode=link")},
		{"a file by itself", "would take both", load("r --> a ; mode=link\nr --> b ; mode=link")},
		{"a when", "cannot have a when", add("r", "b", link, WithWhen("All()"))},
		{"a selector", "cannot have a selector", func(table *Table) (Change, error) { return table.Set("q", "a", WithSelector("x")) }},
		{"optional", "cannot be optional", load("r --> b ; mode=link ; optional")},
		{"null", "cannot lead to null", add("r", "null", link)},
		{"a name", "cannot lead to route:q", add("r", "route:q", link)},
		{"a captured name", "cannot lead to topic:$1", add("r*", "topic:$1", link)},
		{"another scheme", "cannot lead to http://h/$1", add("r*", "http://h/$1", link)},
		{"an unknown mode", "use message, link, link-senders", add("r", "b", WithMode(4))},
	} {
		t.Run(c.name, func(t *testing.T) {
			table := tableOf(t, "q --> a ; mode=link\nq --> m\nq --> spare ; mode=link ; fallback ; timeout=1s ; retry=1 ; dead-letter=DLQ")
			before := kept(table.Snapshot())
			if _, err := c.edit(table); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if checkTable(t, table.Snapshot()); kept(table.Snapshot()) != before {
				t.Errorf("the table is now %q", routeTexts(table.Snapshot()))
			}
		})
	}
}

func TestLinkRoutesSurviveEveryWayIntoATable(t *testing.T) {
	var b strings.Builder
	for i := range 2 * bulk {
		fmt.Fprintf(&b, "q%d --> b/q ; mode=%s\n", i, Mode(i%3))
	}
	if _, err := parseFile("t.routes", b.String()+"q1 --> c ; mode=link\n", true); err == nil || !strings.Contains(err.Error(), "would take both") {
		t.Errorf("a packed file that fans a link out: %v", err)
	}
	f, err := parseFile("t.routes", b.String(), true)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	table := openTable(t, dir)
	expect := func(table *Table, want bool) {
		t.Helper()
		if checkTable(t, table.Snapshot()); table.Snapshot().HasLinkRoutes() != want {
			t.Errorf("HasLinkRoutes is %v", !want)
		}
	}
	must(t)(table.LoadFile(f, LoadReplace))
	expect(table, true)
	must(t)(table.Apply(Op{Verb: VerbClear, Packed: true}))
	expect(table, false)
	must(t)(table.Apply(Op{Verb: VerbRollback, To: 1, Packed: true}))
	table.Close()
	table = openTable(t, dir)
	defer table.Close()
	expect(table, true)

	var backup bytes.Buffer
	if err := table.Backup()(&backup); err != nil || backup.Bytes()[0] != 5 || slices.Max(fileVersions(t, dir)) != 5 {
		t.Fatalf("the backup has version %d, and the state %v: %v", backup.Bytes()[0], fileVersions(t, dir), err)
	}
	restored := New()
	if err := restored.Restore(backup.Bytes(), nil); err != nil {
		t.Fatal(err)
	}
	expect(restored, true)
}

func TestOverlapsOfLinkRoutesCauseWarnings(t *testing.T) {
	for _, c := range []struct {
		table, pattern string
		mode           Mode
		want           string
	}{
		{"* --> m", "q", ModeLink, "it hides the message route * --> m, which gets no messages for q"},
		{"q --> m", "*", ModeLinkSenders, "it hides the message route q --> m"},
		{"q --> a ; mode=link", "*", ModeMessage, "it gets no messages for q: the link route q --> a hides it"},
		{"* --> a ; mode=link", "q", ModeLink, "it overlaps the link route * --> a: for q the pattern q wins"},
		{"eu.* --> a ; mode=link", "*.orders", ModeLink, "the pattern eu.* wins"},
		{"eu.* --> a ; mode=link\nq --> m", "us.*", ModeLink, ""},
		{"* --> a ; mode=link ; fallback\n* --> tap ; optional", "q", ModeLink, ""},
	} {
		table := tableOf(t, c.table)
		added := must(t)(table.Add(c.pattern, "b", WithMode(c.mode))).Warnings
		lint := table.Snapshot().Lint()
		if (len(added)+len(lint) == 0) != (c.want == "") {
			t.Errorf("%s added to %q: got %v, and from lint %v; want %q", c.pattern, c.table, added, lint, c.want)
		}
		if c.want != "" && (len(lint) == 0 || !strings.Contains(fmt.Sprint(added), c.want)) {
			t.Errorf("%s added to %q: got %v, and from lint %v; want %q, and a warning from lint too", c.pattern, c.table, added, lint, c.want)
		}
	}
}

func TestAReplacementThatDropsTheModeGetsAWarning(t *testing.T) {
	table := New()
	for _, c := range []struct {
		columns  []Column
		warnings int
	}{{nil, 1}, {[]Column{WithMode(ModeMessage)}, 0}, {[]Column{WithMode(ModeLink)}, 0}} {
		if _, err := table.Replace("MAIN", "amqp://old", WithMode(ModeLink)); err != nil {
			t.Fatal(err)
		}
		if change, err := table.Replace("MAIN", "amqp://new", c.columns...); err != nil || len(change.Warnings) != c.warnings {
			t.Errorf("with %d columns: %v, %v", len(c.columns), change.Warnings, err)
		}
	}
}
