package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

func surveyCommand(r *run) *cobra.Command {
	var withBacklog bool
	var forgotten string
	c := &cobra.Command{
		Use: "survey [PATTERN]", Short: "list the addresses that passed links have used, and how", Args: arguments(cobra.MaximumNArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			forgets := c.Flags().Changed("forget")
			if forgets && (forgotten == "" || len(argv) > 0 || withBacklog) {
				return usage("survey: --forget takes one pattern, and no --backlog; '*' selects all addresses")
			}
			m, err := r.caller(c.Context())
			if err != nil {
				return err
			}
			defer m.close()
			if forgets {
				return r.forgetSurvey(c.Context(), &remote{caller: m}, forgotten)
			}
			asked := map[string]any{}
			if len(argv) > 0 {
				asked["pattern"] = text(argv[0])
			}
			if withBacklog {
				asked["backlog"] = true
			}
			report, err := (&remote{caller: m}).survey(c.Context(), asked)
			if err != nil {
				return err
			}
			return r.print(report, func(p *printer) { drawSurvey(p, report, withBacklog) })
		},
	}
	c.Flags().BoolVar(&withBacklog, "backlog", false, "also ask the brokers how many messages wait")
	c.Flags().StringVar(&forgotten, "forget", "", "drop what was seen of the addresses of this `PATTERN`, at all members")
	return c
}

// survey reads the pages of SURVEY.
func (t *remote) survey(ctx context.Context, asked map[string]any) (*survey.Report, error) {
	var all *survey.Report
	for {
		a, err := t.ask(ctx, "SURVEY", asked)
		if err != nil {
			return nil, err
		}
		page := &survey.Report{}
		if err := json.Unmarshal([]byte(stringOf(a.body, "report")), page); err != nil {
			return nil, unreachable("malformed response to SURVEY: %v", err)
		}
		all = joinSurveyPages(all, page)
		next := stringOf(a.body, "next")
		if next == "" {
			return all, nil
		}
		asked["after"] = next
	}
}

// joinSurveyPages adds a page to the earlier pages. A member counts as having answered only if it
// has for every page.
func joinSurveyPages(all, page *survey.Report) *survey.Report {
	if all == nil {
		return page
	}
	all.Addresses = append(all.Addresses, page.Addresses...)
	for i, m := range all.Members {
		hasAnswered := func(x survey.Member) bool { return x.Name == m.Name && x.Answered }
		all.Members[i].Answered = m.Answered && slices.ContainsFunc(page.Members, hasAnswered)
	}
	return all
}

func drawSurvey(p *printer, report *survey.Report, withBacklog bool) {
	heads := []string{"ADDRESS", "KIND", "USES", "HOP", "SENDERS", "SENT", "RECEIVERS", "RECEIVED", "UNSETTLED", "TRANSACTIONS"}
	if withBacklog {
		heads = append(heads, "BACKLOG", "SCHEDULED")
	}
	if len(report.Addresses) == 0 {
		p.line("none")
	} else {
		p.columns(heads...)
	}
	for _, a := range report.Addresses {
		drawSurveyedHops(p, a, withBacklog)
	}
	drawn := map[string]bool{} // A transaction is listed at each of its addresses.
	for _, a := range report.Addresses {
		for _, note := range surveyNotes(a) {
			if !drawn[note] {
				drawn[note] = true
				p.line(note)
			}
		}
	}
	p.line("surveyed since " + admin.TimeText(report.Since))
	if report.Dropped > 0 {
		p.line(fmt.Sprintf("warning: the survey is full; addresses dropped: %d", report.Dropped))
	}
	for _, m := range report.Members {
		if m.ShutDown {
			p.line("warning: the member " + cell(m.Name) + " was shut down, so its clients are missing")
		} else if !m.Answered {
			p.line("warning: the member " + cell(m.Name) + " has not answered, so its clients are missing")
		}
	}
}

// drawSurveyedHops prints a row for each hop at which an address was used.
func drawSurveyedHops(p *printer, a *survey.Address, withBacklog bool) {
	var hops []string
	for _, e := range slices.Concat(a.Senders, a.Receivers) {
		hops = append(hops, e.Hop)
	}
	slices.Sort(hops)
	for _, hop := range slices.Compact(hops) {
		s := survey.EndAt(a.Senders, hop)
		r := survey.EndAt(a.Receivers, hop)
		cells := []string{a.Address, string(a.Kind), strings.Join(a.Uses.Names(), ","), hop,
			fmt.Sprint(s.Links), fmt.Sprint(s.Messages), fmt.Sprint(r.Links), fmt.Sprint(r.Messages),
			fmt.Sprint(s.Unsettled + r.Unsettled), fmt.Sprint(s.OpenTransactions + r.OpenTransactions)}
		if withBacklog {
			cells = append(cells, backlogCells(a, hop)...)
		}
		p.columns(cells...)
	}
}

// backlogCells returns the backlog and the scheduled messages of an address at a hop.
func backlogCells(a *survey.Address, hop string) []string {
	for _, b := range a.Backlogs {
		if b.Hop == hop {
			return []string{countCell(b.Backlog), countCell(b.Scheduled)}
		}
	}
	return []string{"-", "-"}
}

// surveyNotes describes an address's subscriptions, the transactions that join it to others, and why
// a hop has given no backlog.
func surveyNotes(a *survey.Address) (notes []string) {
	for _, b := range a.Backlogs {
		if b.Backlog == nil {
			notes = append(notes, fmt.Sprintf("no backlog from %s: %s", cell(b.Hop), cell(b.Reason)))
		}
	}
	for _, e := range slices.Concat(a.Senders, a.Receivers) {
		if e.VirtualHost != "" {
			notes = append(notes, fmt.Sprintf("clients use the virtual host %q at %s", e.VirtualHost, cell(e.Hop)))
		}
	}
	for _, x := range a.Subscriptions {
		state := "not attached"
		if x.Attached {
			state = "attached"
		}
		notes = append(notes, fmt.Sprintf("durable subscription %q of client %q to %q at %s: %s",
			x.Name, x.Client, a.Address, cell(x.Hop), state))
	}
	for _, x := range a.Transactions {
		if len(x.Receives)+len(x.Sends) > 1 {
			notes = append(notes, "seen: "+x.String())
		}
	}
	return notes
}
