package ctl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// planView is the plan of a move as routectl prints it.
type planView struct {
	Addresses []plannedAddress `json:"addresses"`
	Edits     []move.Edit      `json:"edits"`
	Warnings  []string         `json:"warnings"`
	Obstacles []move.Obstacle  `json:"obstacles"`

	isForced bool
}

type plannedAddress struct {
	Address   string      `json:"address"`
	Kind      survey.Kind `json:"kind"`
	From      string      `json:"from"`
	To        string      `json:"to"`
	Step      move.Step   `json:"step,omitempty"` // if its move has begun
	Backlog   *uint64     `json:"backlog"`
	Scheduled *uint64     `json:"scheduled"`
}

func newPlanView(plan *move.Plan, answers move.Answers, isForced bool) *planView {
	v := &planView{Addresses: []plannedAddress{}, Edits: plan.Edits(), Warnings: plan.Warnings(answers), Obstacles: plan.Obstacles(answers), isForced: isForced}
	urlOf := func(at survey.Place, name string) string {
		if at.Address == name || at.Hop == "" {
			return at.Hop
		}
		return at.Hop + "/" + at.Address
	}
	for i, s := range plan.Start(answers).Statuses() {
		a := plan.Addresses[i]
		x := plannedAddress{
			Address: a.Name, Kind: a.Kind, From: urlOf(a.From, a.Name), To: urlOf(a.To, a.Name),
			Backlog: s.Backlog, Scheduled: answers.Backlogs[a.Name].Scheduled,
		}
		if a.HasBegun() {
			x.Step = s.Step
		}
		v.Addresses = append(v.Addresses, x)
	}
	return v
}

// countBlocking returns how many obstacles keep the move from beginning.
func (v *planView) countBlocking() (n int) {
	for _, o := range v.Obstacles {
		if !v.isAccepted(o) {
			n++
		}
	}
	return n
}

func (v *planView) isAccepted(o move.Obstacle) bool { return v.isForced && o.Forceable }

func (v *planView) draw(p *printer) {
	v.drawAddresses(p)
	if len(v.Edits) > 0 {
		v.drawSteps(p)
	}
	for _, warning := range v.Warnings {
		p.line("warning: " + cell(warning))
	}
	for _, o := range v.Obstacles {
		head, remedy := "obstacle: ", o.Remedy
		if v.isAccepted(o) {
			head = "accepted by --force: "
		} else if o.Forceable {
			remedy += " (--force accepts this obstacle)"
		}
		p.line(head + describeObstacle(o))
		p.line("  remedy: " + cell(remedy))
	}
}

// describeObstacle returns the problem, after the addresses unless it begins with the only one.
func describeObstacle(o move.Obstacle) string {
	isNamed := len(o.Addresses) == 1 && strings.HasPrefix(o.Problem, fmt.Sprintf("%q", o.Addresses[0]))
	if len(o.Addresses) == 0 || isNamed {
		return cell(o.Problem)
	}
	return listNames(o.Addresses) + ": " + cell(o.Problem)
}

func (v *planView) drawAddresses(p *printer) {
	if len(v.Addresses) == 0 {
		return
	}
	heads := []string{"ADDRESS", "KIND", "FROM", "TO", "BACKLOG", "SCHEDULED"}
	if slices.ContainsFunc(v.Addresses, func(a plannedAddress) bool { return a.Step != "" }) {
		heads = append(heads, "STEP")
	}
	p.columns(heads...)
	for _, a := range v.Addresses {
		p.columns(a.Address, string(a.Kind), a.From, a.To, countCell(a.Backlog), countCell(a.Scheduled), string(a.Step))
	}
	p.line("")
}

// drawSteps has one line for all addresses that nothing joins, and one for each edit of the others.
func (v *planView) drawSteps(p *printer) {
	isJoined := map[string]bool{}
	for _, e := range v.Edits {
		if len(e.Senders)+len(e.Receivers) > 1 {
			for _, name := range slices.Concat(e.Senders, e.Receivers) {
				isJoined[name] = true
			}
		}
	}
	p.line("The steps of each address:")
	p.columns("  check", "try its links at the new broker")
	p.columns("  senders", "move its senders")
	p.columns("  empty", "wait until the old queue is empty; until then its consumers get nothing new")
	p.columns("  receivers", "move its receivers")
	if slices.ContainsFunc(v.Addresses, func(a plannedAddress) bool { return a.Kind == survey.Exchange }) {
		p.line("The senders of exchanges move before the receivers of any queue. Bindings must exist at the new broker, and are not checked.")
	}
	if len(isJoined) > 0 {
		p.line("Transactions join some addresses, which move in this order:")
	}
	for _, e := range v.Edits {
		if !isJoined[slices.Concat(e.Senders, e.Receivers)[0]] {
			continue
		}
		var ends []string
		if len(e.Receivers) > 0 {
			ends = append(ends, "receivers of "+listNames(e.Receivers))
		}
		if len(e.Senders) > 0 {
			ends = append(ends, "senders of "+listNames(e.Senders))
		}
		p.line(fmt.Sprintf("  %d. %s", e.Turn, strings.Join(ends, ", with ")))
	}
	p.line("")
}

func countCell(n *uint64) string {
	if n == nil {
		return "-"
	}
	return fmt.Sprint(*n)
}

func countAddresses(n int) string {
	if n == 1 {
		return "1 address"
	}
	return fmt.Sprintf("%d addresses", n)
}

// listNames returns some names, and the number of the rest.
func listNames(names []string) string {
	const most = 50
	list := cell(strings.Join(names[:min(len(names), most)], ", "))
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", list, len(names)-most)
	}
	return list
}

func drawCheckFailure(p *printer, f *move.CheckFailure) {
	for _, o := range f.Refusals {
		p.line("refused: " + describeObstacle(o))
	}
	if len(f.Withdrawn) > 0 {
		p.line("The routes of the check are taken back, and no link has moved for them.")
	}
	if len(f.Created) > 0 {
		p.line("The check may have created:")
	}
	for _, what := range f.Created {
		p.line("  " + cell(what))
	}
}

// drawLeftovers returns the number of those that --force has not accepted.
func drawLeftovers(p *printer, leftovers []move.Leftover) (stranded int) {
	for _, x := range leftovers {
		head := "warning: "
		if !x.IsAccepted {
			head, stranded = "stranded: ", stranded+1
		}
		p.line(fmt.Sprintf("%s%q still has %s at %s", head, x.Name, plural(int(x.Count), "message"), cell(x.From.Hop)))
		if x.Command == "" {
			p.line("  They are in its subscriptions: read or delete those at that broker.")
		} else {
			p.line("  To fetch them: " + cell(x.Command))
		}
	}
	return stranded
}

// drawWaysOut says where an unfinished move stands.
func drawWaysOut(p *printer, run *move.Run, flags []string) {
	if !slices.ContainsFunc(run.Addresses, (*move.Address).HasBegun) {
		return
	}
	if waiting := run.Waiting(); len(waiting) > 0 {
		p.line("The consumers of these get nothing new until the move goes on: " + listNames(waiting))
	}
	p.line("To go on: " + cell(run.CommandToGoOn(flags...)))
	for _, command := range run.CommandsToGoBack(flags...) {
		p.line("To go back: " + cell(command))
	}
}
