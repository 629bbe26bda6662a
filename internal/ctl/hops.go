package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

func hopsCommand(r *run) *cobra.Command {
	return r.viewCommand(&view{
		verb: "hops", kind: "hop", short: "list the brokers and routers that this router connects to",
		columns: []viewColumn{
			{"HOP", "name", false}, {"STATE", "state", false}, {"LINKS", "links", false},
			{"PASSED-LINKS", "passedLinks", false}, {"PASSED-CONNECTIONS", "passedConnections", false},
			{"WAITING", "waiting", false}, {"COPIES", "copies.sent", false}, {"ACCEPTED", "outcomes.accepted", false}, {"FAILED", "outcomes", false},
			{"RECEIVED", "received", false}, {"BLOCKED", "blocked", false}, {"FAILING", "failing", false}, {"REASON", "reason", false},
			{"NODE-ID", "nodeId", true}, {"LAST-ERROR", "lastError", true},
		},
		sparse: []string{"passedLinks", "passedConnections", "outcomes.accepted", "outcomes", "received", "failing"},
		below: func(p *printer, hops []entity) {
			drawHopAddresses(p, hops)
			drawAssumedQueues(p, hops)
		},
		reword: rewordHops,
	})
}

// hopWord returns the state of a hop as people read it.
func hopWord(hop entity) string {
	health := hop.text("health")
	if problem.HopState(health) == problem.HopConnected && isDegraded(hop) {
		return "degraded"
	}
	return problem.StateWord(problem.TypeHop, health)
}

// rewordHops gives each hop the word that status has for it. The hop itself does not know that it is a
// standby which is down, or that a route to it fails more than its group.
func rewordHops(ctx context.Context, m caller, hops []entity) {
	problems, _ := gatherProblems(ctx, m, false)
	for _, hop := range hops {
		state := problem.HopState(hopWord(hop))
		hop["state"] = string(state)
		for _, p := range problems.Widest() {
			word := problem.StateWord(p.Type, p.State)
			switch {
			case state == problem.HopIdle && word == problem.StateDown && p.Name == hop.text("name"):
				hop["state"] = word
			case state == problem.HopConnected && word == string(problem.HopFailing) && leadsTo(p.Address, hop):
				hop["state"] = word
				hop["failing"] = true
				hop["reason"] = cmp.Or(hop.text("reason"), "the route "+p.Name+" is failing")
			}
		}
	}
}

func leadsTo(address string, hop entity) bool {
	parsed, err := routetable.ParseHop(address)
	return err == nil && survey.HopName(parsed) == hop.text("name")
}

// isDegraded reports whether one of a hop's several addresses is down, although it should serve.
func isDegraded(hop entity) bool {
	addresses := plainList(hop["addresses"])
	return len(addresses) > 1 && slices.ContainsFunc(addresses, func(item any) bool {
		address, _ := item.(map[string]any)
		return address["state"] == "failing" || (address["expected"] == true && address["state"] == "down")
	})
}

// drawHopAddresses lists the addresses of the hops that have several.
func drawHopAddresses(p *printer, hops []entity) {
	hops = slices.DeleteFunc(slices.Clone(hops), func(hop entity) bool { return len(plainList(hop["addresses"])) < 2 })
	if len(hops) > 0 {
		p.line("")
		p.columns("ADDRESS", "STATE", "CONNECTIONS", "HOP", "REASON")
	}
	for _, hop := range hops {
		for _, item := range plainList(hop["addresses"]) {
			var a entity
			a, _ = item.(map[string]any)
			p.columns(a.text("address"), a.text("state"), a.text("connections"), hop.text("name"), a.text("reason"))
		}
	}
}

// drawAssumedQueues names the addresses of Artemis that the router has taken for queues.
func drawAssumedQueues(p *printer, hops []entity) {
	for _, hop := range hops {
		var names []string
		for _, name := range plainList(hop["assumedQueues"]) {
			names = append(names, fmt.Sprint(name))
		}
		if len(names) > 0 {
			p.line("")
			p.line("At " + cell(hop.text("name")) + ", these are taken for queues, because no route names their kind: " + listNames(names))
			p.line("If one is a topic, give its route capabilities=topic, and delete its queue at the broker.")
		}
	}
}
