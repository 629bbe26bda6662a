package move

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

const oldHop, newHop = "amqp://old", "amqp://new"

var noon = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

// world is a router whose home is the old broker, and whose links follow the table between two looks.
type world struct {
	t     *testing.T
	table *routetable.Table
	Facts
	*survey.Report
	Request

	stuck map[string]bool // "senders of NAME" or "receivers of NAME" do not follow
	run   *Run
}

// newWorld returns a world with some queues, each with a sender and a receiver. The request moves "app.*".
func newWorld(t *testing.T, queues ...string) *world {
	w := &world{
		t: t, table: routetable.New(), stuck: map[string]bool{},
		Facts:   Facts{Backlogs: map[string]survey.HopBacklog{}, Features: map[string]survey.Features{}, Listings: map[string]survey.Listing{}},
		Report:  &survey.Report{Since: noon.Add(-time.Hour), At: noon, Homes: []string{"MAIN"}, Members: []survey.Member{{Name: "a", Answered: true}}},
		Request: Request{Patterns: []string{"app.*"}, URL: newHop, Observed: time.Minute, Quiet: 5 * time.Second},
	}
	w.load("MAIN --> amqp://old ; mode=link")
	for _, name := range queues {
		w.use(name, survey.Queue)
	}
	return w
}

func (w *world) load(routes string) {
	w.t.Helper()
	f, err := routetable.ParseFile("t.routes", []byte(routes))
	if err == nil {
		_, err = w.table.LoadFile(f, routetable.LoadReplace)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) use(name string, kind survey.Kind) *survey.Address {
	e := survey.End{Hop: oldHop, Links: 1, Way: survey.Way{Home: "MAIN", Address: name, Name: name}}
	a := &survey.Address{Address: name, Kind: kind, Senders: []survey.End{e}, Receivers: []survey.End{e}}
	if kind == survey.Exchange {
		a.Receivers, a.Senders[0].Way = nil, survey.Way{Home: "MAIN", Address: name + "/key", Name: name + "/key"}
	}
	w.Addresses = append(w.Addresses, a)
	w.count(name, 0)
	return a
}

func (w *world) of(name string) *survey.Address {
	return observe(w.Report, w.table.Snapshot()).of(name)
}

func (w *world) count(name string, n uint64) {
	w.Facts.Backlogs[name] = survey.HopBacklog{Backlog: &n}
}

// join notes a transaction that receives from one address and sends to another.
func (w *world) join(in, out string) {
	for _, name := range []string{in, out} {
		a := w.of(name)
		a.Transactions = append(a.Transactions, survey.Transaction{Receives: []string{in}, Sends: []string{out}})
	}
}

func (w *world) plan() *Plan {
	w.t.Helper()
	w.Table, w.Survey = w.table.Snapshot(), w.Report
	p, err := NewPlan(w.Request, w.Facts)
	if err != nil {
		w.t.Fatal(err)
	}
	return p
}

// start begins a run, as a fresh routectl does.
func (w *world) start() {
	w.t.Helper()
	p := w.plan()
	for _, o := range p.Obstacles() {
		if o.AcceptedBy == "" {
			w.t.Fatalf("obstacle: %+v", o)
		}
	}
	w.run = p.Start()
}

func (w *world) follow() {
	table := w.table.Snapshot()
	w.Members[0].Revision = table.Revision()
	for _, a := range w.Addresses {
		for who, ends := range map[string][]survey.End{"senders": a.Senders, "receivers": a.Receivers} {
			if len(ends) == 0 || w.stuck[who+" of "+a.Address] {
				continue
			}
			g, claim := table.LookupLink(ends[0].Way.Name, who == "senders")
			if claim != routetable.ClaimLink {
				g, _ = table.LookupLink("MAIN", false)
			}
			ends[0].Hop = survey.WithoutPath(routetable.MaskUserinfo(g.Matches[0].Result))
		}
	}
}

// step lets a second pass, takes one look, and makes its edit.
func (w *world) step() *Change {
	w.t.Helper()
	w.follow()
	w.At = w.At.Add(time.Second)
	table := w.table.Snapshot()
	c, err := w.run.Advance(Look{Table: table, Revision: table.Revision(), Survey: w.Report, Backlogs: w.Facts.Backlogs, At: w.At})
	if err == nil && len(c.Ops) > 0 {
		_, err = w.table.Apply(c.Ops...)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.run.Commit(c, w.table.Snapshot())
	w.Sources = w.run.Sources
	return c
}

// settle takes steps until the run is over or has long been waiting. It returns the edits that have
// moved ends, one in a line.
func (w *world) settle() (edits string) {
	w.t.Helper()
	for range 30 {
		if w.run.IsOver() {
			break
		}
		var parts []string
		for a, to := range w.step().stages {
			switch to {
			case sendersMoved:
				parts = append(parts, "senders of "+a.Name)
			case receiversMoved:
				parts = append(parts, "receivers of "+a.Name)
			}
		}
		slices.Sort(parts)
		if len(parts) > 0 {
			edits += strings.Join(parts, ", ") + "\n"
		}
	}
	return edits
}

func (w *world) wantStatus(name string, step Step, waitsFor string) {
	w.t.Helper()
	all := w.run.Statuses()
	s := all[slices.IndexFunc(all, func(s Status) bool { return s.Address == name })]
	if s.Step != step || !strings.Contains(s.WaitsFor.String(), waitsFor) {
		w.t.Errorf("%s is in the step %s and waits for %q, want %s and %q", name, s.Step, s.WaitsFor, step, waitsFor)
	}
}

func (w *world) wantRoutes(want string) {
	w.t.Helper()
	var got string
	for r := range w.table.Snapshot().Routes() {
		got += strings.TrimSpace(fmt.Sprint(r.Pattern, " ", r.Address, " ", r.Mode, " ", r.Capabilities)) + "\n"
	}
	if got != want {
		w.t.Errorf("the routes are\n%swant\n%s", got, want)
	}
}
