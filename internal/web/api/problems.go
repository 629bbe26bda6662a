package api

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// problem is something that is wrong now.
type problem struct {
	Severity string `json:"severity"` // severityError or severityWarning
	Type     string `json:"type"`     // of the entity
	Name     string `json:"name"`
	State    string `json:"state"`
	Reason   string `json:"reason"`
}

const (
	severityError   = "error"   // messages or changes do not get through
	severityWarning = "warning" // they are held up, or a few are lost
)

const (
	maxProblemsOfType = 20
	stalledAfter      = 5 * time.Second
	unroutedFor       = time.Minute // how long after its last message an address is a problem
)

func (c *call) listProblems() error {
	all := []problem{}
	if budget := c.node.Budget(); budget.Tight() {
		reason := fmt.Sprintf("messages occupy %d of %d MiB, so senders get less credit", budget.Used()>>20, budget.Limit()>>20)
		all = append(all, problem{severityWarning, "memory", "limits.memory", "tight", reason})
	}
	for _, x := range []struct {
		kind  string
		judge func(admin.Entity) problem // returns no severity for an entity that is well
	}{{"member", judgeMember}, {"file", judgeFile}, {"hop", judgeHop}, {"source", judgeSource}, {"unrouted", c.unroutedJudge()}} {
		entities, err := c.entities(x.kind)
		if err != nil {
			return err
		}
		end := len(all) + maxProblemsOfType
		for _, e := range entities {
			if p := x.judge(e); p.Severity != "" && len(all) < end {
				p.Type, p.Name = x.kind, attribute(e, "name")
				all = append(all, p)
			}
		}
	}
	all = append(all, c.failingRoutes()...)
	all = append(all, c.stalled()...)
	for i, p := range all {
		all[i].Name, all[i].Reason = c.caller.ShownText(p.Name), c.caller.ShownText(p.Reason)
	}
	slices.SortStableFunc(all, func(a, b problem) int { return cmp.Compare(a.Severity, b.Severity) })
	return c.reply(http.StatusOK, all)
}

func (c *call) failingRoutes() (all []problem) {
	for _, r := range c.node.FailingRoutes() {
		p := problem{severityError, "route", r.Name, "failing", r.Reason}
		if r.Optional {
			p.Severity = severityWarning
		}
		all = append(all, p)
	}
	return all
}

// stalled returns the receivers that take nothing, although copies wait for them, or that settle nothing.
func (c *call) stalled() (all []problem) {
	for _, l := range c.node.Links() {
		p := problem{Type: "receiver", State: "stalled"}
		switch {
		case len(all) == maxProblemsOfType:
			return all
		case l.Stalled >= stalledAfter:
			p.Severity, p.Reason = severityError, fmt.Sprintf("it has taken nothing for %v; copies waiting: %d", l.Stalled.Round(time.Second), l.Depth)
		case l.Unanswered > 0: // It may be a worker with a long job.
			p.Severity, p.Reason = severityWarning, fmt.Sprintf("it has taken copies, and settled none for %v", l.Unanswered.Round(time.Second))
		default:
			continue
		}
		p.Name = fmt.Sprintf("%s, on connection %d", l.Address, l.Connection)
		all = append(all, p)
	}
	return all
}

func attribute(e admin.Entity, name string) string {
	text, _ := e[name].(string)
	return text
}

func judgeMember(e admin.Entity) problem {
	if state := attribute(e, "state"); state != "ok" {
		return problem{Severity: severityError, State: state, Reason: attribute(e, "reason")}
	}
	if warning := attribute(e, "warning"); warning != "" {
		return problem{Severity: severityWarning, State: "warning", Reason: warning}
	}
	return problem{}
}

func judgeHop(e admin.Entity) problem {
	p := problem{State: attribute(e, "state"), Reason: attribute(e, "reason")}
	switch p.State {
	case "away", "refused", "failed":
		p.Severity, p.Reason = severityError, cmp.Or(p.Reason, "the router is connecting")
	case "draining", "drained":
		p.Severity, p.Reason = severityWarning, "an operator has drained it, so it gets no new messages"
	default:
		if blocked, _ := e["blocked"].(bool); blocked {
			p.Severity, p.State = severityError, "blocked"
		} else if failing, _ := e["failing"].(bool); failing && (p.State == "connected" || p.State == "idle") {
			p.Severity, p.State = severityError, "failing"
		} else if p.Reason != "" {
			p.Severity = severityWarning
		}
	}
	return p
}

func judgeSource(e admin.Entity) problem {
	switch state := attribute(e, "state"); state {
	case "running", "connecting":
		if warning := attribute(e, "warning"); warning != "" {
			return problem{Severity: severityWarning, State: state, Reason: warning}
		}
		return problem{}
	case "waiting":
		return problem{Severity: severityWarning, State: state, Reason: attribute(e, "waitingFor")}
	default:
		return problem{Severity: severityError, State: state, Reason: attribute(e, "lastError")}
	}
}

func judgeFile(e admin.Entity) problem {
	if reason := attribute(e, "error"); reason != "" {
		return problem{Severity: severityError, State: "refused", Reason: reason}
	}
	if reason := attribute(e, "warning"); reason != "" {
		return problem{Severity: severityWarning, State: "failing", Reason: reason}
	}
	return problem{}
}

// unroutedJudge leaves out the addresses whose messages are accepted: a topic may have no subscribers.
func (c *call) unroutedJudge() func(admin.Entity) problem {
	accepted := map[string]bool{}
	for _, x := range c.node.Unrouted() {
		accepted[c.caller.ShownText(x.Address)] = x.Accepted
	}
	return func(e admin.Entity) problem {
		if accepted[attribute(e, "address")] {
			return problem{}
		}
		return judgeUnrouted(e)
	}
}

func judgeUnrouted(e admin.Entity) problem {
	if last, _ := time.Parse(time.RFC3339, attribute(e, "last")); time.Since(last) > unroutedFor {
		return problem{}
	}
	return problem{Severity: severityWarning, State: "unrouted", Reason: fmt.Sprintf("%s (%d so far)", attribute(e, "reason"), e["count"])}
}
