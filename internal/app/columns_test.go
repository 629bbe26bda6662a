package app_test

import (
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// columnDecisions has a sample of each column, and the places that leave the column out on purpose.
// Every other place of TestEveryColumnReachesEveryPlace must inherit or show it.
var columnDecisions = map[string]struct {
	value     string
	needs     string // other columns, without which the sample has no effect
	omittedBy string
}{
	// Split and move choose a route's group and rank themselves.
	"pick":     {value: "first", omittedBy: "split move"},
	"balance":  {value: "round-robin", needs: "; pick=any", omittedBy: "split move explain list topology"},
	"weight":   {value: "7319", needs: "; pick=any ; balance=weighted", omittedBy: "split move explain list topology"},
	"hash-key": {value: "sample", needs: "; pick=any ; balance=hash", omittedBy: "move explain list topology"},
	"order":    {value: "7319", omittedBy: "move explain list topology"},
	"fallback": {value: "true", omittedBy: "split move"},
	"optional": {value: "true", omittedBy: "split move"},

	// A link route cannot have a predicate.
	"when":     {value: "All()", omittedBy: "move list topology"},
	"selector": {value: "sample", omittedBy: "move"},

	"timeout":     {value: "731ms", omittedBy: "explain list topology"},
	"retry":       {value: "7319", omittedBy: "explain list topology"},
	"dead-letter": {value: "sample", omittedBy: "topology"},
	"durability":  {value: "configuration"},

	// These belong to the old route's address, or a move sets them itself.
	"dynamic-host": {value: "true", omittedBy: "split move explain list topology"},
	"encode":       {value: "percent", omittedBy: "move list topology"},
	"capabilities": {value: "sample", omittedBy: "move"},
	"mode":         {value: "link", omittedBy: "move"},
	"note":         {value: "sample", omittedBy: "split move explain topology"},
}

func TestEveryColumnReachesEveryPlace(t *testing.T) {
	t.Parallel()
	s := newStoreSite(t).open("listeners: [{url: 'amqp://127.0.0.1:0'}]\nhttp: {listen: '127.0.0.1:0'}\n")
	old := "amqp://" + ports.Reserve(t)
	fresh := "amqp://" + ports.Reserve(t)
	viewsOf := map[string]map[string]string{} // Most columns share their plain route.
	for _, name := range routetable.ColumnNames() {
		decision, isDecided := columnDecisions[name]
		if !isDecided {
			t.Errorf("add %s to columnDecisions", name)
			continue
		}
		plain := "p --> " + old + " " + decision.needs
		sample := plain + " ; " + name + "=" + decision.value
		column := routetable.KV{Key: name, Value: decision.value}

		reaches := map[string]bool{}
		if viewsOf[plain] == nil {
			viewsOf[plain] = s.views(plain)
		}
		without := viewsOf[plain]
		for place, with := range s.views(sample) {
			reaches[place] = mentions(with, column) > mentions(without[place], column)
		}
		reaches["split"] = slices.Contains(s.columnsAfterSplit(old, fresh), column)
		reaches["move"] = slices.Contains(columnsAfterMove(t, sample, old, fresh), column)

		for place, isReached := range reaches {
			isOmitted := slices.Contains(strings.Fields(decision.omittedBy), strings.TrimSuffix(place, " --file"))
			switch {
			case !isReached && !isOmitted:
				t.Errorf("%s drops the column %s: mend it, or add it to omittedBy", place, name)
			case isReached && isOmitted:
				t.Errorf("%s has the column %s: remove it from omittedBy", place, name)
			}
		}
	}
}

// views makes a route the whole table, and returns what each place shows of it.
func (s *storeSite) views(route string) map[string]string {
	s.Helper()
	s.routectl(0, "load", s.write("empty.yaml", "routes: []\n"))
	file := s.write("sample.routes", route+"\n")
	s.routectl(0, "load", file)
	_, explained := s.run("explain", "p", "-o", "json")
	_, explainedOfFile := s.run("--file", file, "explain", "p", "-o", "json")
	return map[string]string{
		"list":           s.routectl(0, "list"),
		"wide":           s.routectl(0, "list", "-o", "wide"),
		"explain":        explained,
		"explain --file": explainedOfFile,
		"history":        s.routectl(1, "diff", "0"),
		"topology":       s.routesOfTopology(),
	}
}

func (s *storeSite) routesOfTopology() string {
	s.Helper()
	response, err := http.Get("http://" + s.at["http"] + "/topology")
	if err != nil {
		s.Fatal(err)
	}
	defer response.Body.Close()
	var topology struct{ Routes json.RawMessage }
	if err := json.NewDecoder(response.Body).Decode(&topology); err != nil {
		s.Fatal(err)
	}
	return string(topology.Routes)
}

// mentions counts how often a text has a column's value, or the name of a flag that is set.
func mentions(text string, column routetable.KV) int {
	word := regexp.QuoteMeta(column.Value)
	if column.Value == "true" {
		word = "(?i)" + strings.ReplaceAll(column.Key, "-", "-?")
		text = regexp.MustCompile(`"\w+": *false`).ReplaceAllString(text, "")
	}
	return len(regexp.MustCompile(`\b`+word).FindAllString(text, -1))
}

// columnsAfterSplit splits the table's route, and returns the columns of the new route.
func (s *storeSite) columnsAfterSplit(old, fresh string) []routetable.KV {
	s.Helper()
	s.routectl(0, "split", "p", old+"=1", fresh+"=1")
	text, _ := s.storeAndRead("split.routes")
	file, err := routetable.ParseFile("split.routes", []byte(text))
	if err != nil {
		s.Fatal(err)
	}
	i := slices.IndexFunc(file.Routes, func(r routetable.Route) bool { return r.Address == fresh })
	return routetable.FormatColumns(&file.Routes[i])
}

// columnsAfterMove makes a route a link route, moves its queue, and returns the columns of the
// first new route. It returns nil if a link route cannot have the route's columns.
func columnsAfterMove(t *testing.T, route, old, fresh string) []routetable.KV {
	t.Helper()
	if !strings.Contains(route, "mode=") {
		route += " ; mode=link"
	}
	table := routetable.New()
	file, err := routetable.ParseFile("move.routes", []byte(route))
	if err == nil {
		_, err = table.LoadFile(file, routetable.LoadReplace)
	}
	if err != nil {
		return nil
	}
	now := time.Now()
	ends := []survey.End{{Hop: old, Links: 1, Way: survey.Way{Address: "p", Name: "p"}}}
	facts := move.Facts{
		Table:    table.Snapshot(),
		Backlogs: map[string]survey.HopBacklog{"p": {Backlog: new(uint64(0))}},
		Survey: &survey.Report{
			Since: now.Add(-time.Hour), At: now,
			Members:   []survey.Member{{Name: "a", Answered: true, Revision: table.Snapshot().Revision()}},
			Addresses: []*survey.Address{{Address: "p", Kind: survey.Queue, Senders: ends, Receivers: ends}},
		},
	}
	plan, err := move.NewPlan(move.Request{Patterns: []string{"p"}, URL: fresh}, facts)
	if err != nil {
		t.Fatal(err)
	}
	look := move.Look{Table: facts.Table, Revision: facts.Table.Revision(), Survey: facts.Survey, Backlogs: facts.Backlogs, At: now}
	change, err := plan.Start().Advance(look)
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(change.Ops, func(op routetable.Op) bool { return op.Verb == routetable.VerbAdd })
	if i < 0 {
		t.Fatalf("the move of %q adds no route", route)
	}
	return routetable.FormatColumns(&change.Ops[i].Route)
}
