package dataplane

import (
	"fmt"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// warnOfDrain returns warnings if starting or ending a drain will not do what the operator probably
// expects.
func (hs *hopSet) warnOfDrain(hop pick.Drained, drained bool) (warnings []string) {
	table := hs.node.table.Snapshot()
	if drained {
		warnings = hs.warnOfNames(table, hop)
		isNamed, mayBe := leadsTo(table, hop)
		if name, isName := hop.Name(); isName {
			mayBe = hasReceivers(table, name)
		}
		if !isNamed && !mayBe {
			warnings = append(warnings, "no route leads to "+hop.String()+": compare it with the addresses in routectl list")
		}
		return warnings
	}
	for _, d := range hs.drainStates() {
		name, isName := d.hop.Name()
		if d.hop != hop && (d.hop.Covers(hop) || hop.Covers(d.hop) || (isName && "amqp://"+name == hop.String())) {
			warnings = append(warnings, d.hop.String()+" is still drained")
		}
	}
	return warnings
}

// routeGroup identifies the routes of which a message takes one.
type routeGroup struct {
	pattern                string
	pick                   routetable.Pick
	isFallback, isOptional bool
	mode                   routetable.Mode
}

func groupOfRoute(r *routetable.Route) routeGroup {
	return routeGroup{r.Pattern, r.Pick, r.Fallback, r.Optional, r.Mode}
}

// warnOfNames names the patterns that a drain leaves without a route. If it pauses a name's receivers, the
// operator expects messages to wait, so it also names the groups whose messages do not.
func (hs *hopSet) warnOfNames(s *routetable.Snapshot, hop pick.Drained) (warnings []string) {
	var affected []*routetable.Route
	others := map[routeGroup][]string{}
	drains := pick.DrainsOf(s)
	for r := range s.Routes() {
		switch to, isHop := pick.ParseDrained(r.Address); {
		case isHop && hop.Covers(to):
			affected = append(affected, r)
		case r.Pick != routetable.PickAll && !(isHop && drains.Covers(to)):
			others[groupOfRoute(r)] = append(others[groupOfRoute(r)], routetable.MaskUserinfo(r.Address))
		}
	}
	isPulledTo := map[string]bool{} // A source's jobs wait in their queue.
	for _, source := range hs.node.Sources() {
		isPulledTo[source.To] = true
	}
	_, isName := hop.Name()
	var stranded []string
	exception := ""
	for _, r := range affected {
		name, _ := pattern.LiteralOf(r.Pattern)
		switch rest := others[groupOfRoute(r)]; {
		case rest != nil && isName:
			warnings = append(warnings, fmt.Sprintf("the messages of %s do not wait: the share of %s goes to %s", r.Pattern, hop, problem.ListSome(rest)))
		case rest == nil && !r.Optional && r.Mode == routetable.ModeMessage:
			stranded = append(stranded, r.Pattern)
			if name != "" && isPulledTo[name] {
				exception = "; a source's jobs wait without a limit"
			}
		}
	}
	if stranded != nil {
		warnings = append(warnings, fmt.Sprintf("the drain leaves %s without a route that can take its place: those messages wait, and fail after their route's timeout, by default %v%s",
			problem.ListSome(stranded), hs.node.options.DeliveryTimeout, exception))
	}
	return warnings
}
